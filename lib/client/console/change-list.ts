import type { Change } from '../index.ts';
import type { Access } from './access.ts';
import { byId, element, keyButton, say, visible } from './page.ts';

const SHOWN_MAX = 100;
const PAINT_INTERVAL_MS = 200;

/** Lists the latest changes, newest first. It does not request values, which can be megabytes long. */
export class ChangeList {
  readonly #access: Access;
  readonly #open: (key: string) => void;
  readonly #list = byId('ul', 'changes');
  readonly #unpainted: Change[] = [];
  #watching: AbortController | undefined;

  constructor(access: Access, open: (key: string) => void) {
    this.#access = access;
    this.#open = open;
  }

  async toggle(prefix: string): Promise<void> {
    if (this.#watching !== undefined) return this.#watching.abort();
    const [button, note] = [byId('button', 'watch'), byId('p', 'changes-note')];
    const { signal } = (this.#watching = new AbortController());
    const onPosition = (): void => say(note, `Watching ${prefix === '' ? 'all keys' : visible(prefix)}`);
    button.textContent = 'Stop';
    this.#list.replaceChildren();
    try {
      for await (const change of this.#access.db.watch({ prefix, values: false, signal, onPosition })) {
        this.#add(change);
      }
    } catch (error) {
      if (signal.aborted) say(note, 'Stopped.');
      else this.#access.report(note, error);
    }
    this.#watching = undefined;
    button.textContent = 'Watch';
  }

  #add(change: Change): void {
    if (this.#unpainted.length === 0) setTimeout(() => this.#paint(), PAINT_INTERVAL_MS);
    if (this.#unpainted.push(change) > SHOWN_MAX) this.#unpainted.shift();
  }

  #paint(): void {
    const time = new Date().toLocaleTimeString('en-GB');
    for (const { key, deleted } of this.#unpainted.splice(0)) {
      const verb = deleted === undefined ? 'set' : deleted === 'expired' ? 'expired' : 'deleted';
      this.#list.prepend(
        element(
          'li',
          {},
          element('time', {}, time),
          element('span', {}, verb),
          keyButton(key, () => this.#open(key)),
        ),
      );
    }
    while (this.#list.children.length > SHOWN_MAX) this.#list.lastChild!.remove();
  }
}
