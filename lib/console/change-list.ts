import { type Change, PositionCompacted } from '../client/index.ts';
import type { Access } from './access.ts';
import { addressOfKey } from './address.ts';
import { byId, element, link, say, untilUserReturns, visible } from './page.ts';
import { StreamPermit } from './stream-permit.ts';

const SHOWN_MAX = 100;
const PAINT_INTERVAL_MS = 200;
const VERB_COLORS = { set: 'good', expired: 'second', deleted: 'bad' } as const;

/** Lists the latest changes of keys, newest first, without their values, which can be megabytes long. */
export class ChangeList {
  readonly #access: Access;
  readonly #open: (key: string) => void;
  readonly #list = byId('ul', 'changes');
  readonly #note = byId('p', 'changes-note');
  readonly #permit = new StreamPermit();
  readonly #unpainted: Change[] = [];
  #watching: AbortController | undefined;

  constructor(access: Access, open: (key: string) => void) {
    this.#access = access;
    this.#open = open;
  }

  async toggle(scope: Promise<readonly string[]>): Promise<void> {
    if (this.#watching !== undefined) return this.#watching.abort();
    const button = byId('button', 'watch');
    const { signal } = (this.#watching = new AbortController());
    button.textContent = 'Stop';
    this.#list.replaceChildren();
    try {
      await this.#watch(await scope, signal);
    } catch (error) {
      if (signal.aborted) say(this.#note, 'Stopped.');
      else this.#access.report(this.#note, error);
    }
    this.#watching = undefined;
    button.textContent = 'Watch';
  }

  /**
   * Watches for changes until `stop` aborts. The watch pauses when this tab has to close its stream, and
   * later resumes from the last position that it saw.
   */
  async #watch(wanted: readonly string[], stop: AbortSignal): Promise<never> {
    const prefix = this.#access.prefixesToAsk(wanted);
    const subject = prefix[0] === '' ? 'all keys' : prefix.map(visible).join(', ');
    let after: string | undefined;
    let hasGap = false;
    const onPosition = (position: string): void => {
      after = position;
      say(this.#note, `Watching ${subject}${hasGap ? '. Some earlier changes are missing.' : ''}`);
    };
    for (;;) {
      const signal = AbortSignal.any([stop, this.#permit.take()]);
      try {
        for await (const change of this.#access.db.watch({
          prefix,
          after,
          values: false,
          signal,
          onPosition,
        })) {
          this.#add(change);
          if (change.position !== undefined) onPosition(change.position);
        }
      } catch (error) {
        stop.throwIfAborted();
        if (signal.aborted) {
          say(this.#note, 'Paused, to leave connections for other tabs. Click the page to continue.');
          await untilUserReturns(stop);
        } else if (error instanceof PositionCompacted && after !== undefined) {
          // The node's log no longer has the changes that this tab missed. Watch only new changes.
          after = undefined;
          hasGap = true;
        } else {
          throw error;
        }
      } finally {
        this.#permit.release();
      }
    }
  }

  #add(change: Change): void {
    if (this.#unpainted.length === 0) setTimeout(() => this.#paint(), PAINT_INTERVAL_MS);
    if (this.#unpainted.push(change) > SHOWN_MAX) this.#unpainted.shift();
  }

  #paint(): void {
    const time = this.#access.clock.now().toLocaleTimeString('en-GB');
    for (const { key, deleted } of this.#unpainted.splice(0)) {
      const verb = deleted === undefined ? 'set' : deleted === 'expired' ? 'expired' : 'deleted';
      this.#list.prepend(
        element(
          'li',
          {},
          element('time', {}, time),
          element('span', { className: VERB_COLORS[verb] }, verb),
          link(key, addressOfKey(key), () => this.#open(key)),
        ),
      );
    }
    while (this.#list.children.length > SHOWN_MAX) this.#list.lastChild!.remove();
  }
}
