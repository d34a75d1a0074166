import { readableBytes } from '../base/readable-units.ts';
import { undoCommand } from '../base/undo-command.ts';
import { PreconditionFailed } from '../client/index.ts';
import { isSequenceType, markedTypeOf } from '../protocol/collection-mark.ts';
import { collectionPreview } from '../redis/protocol/collection-preview.ts';
import type { Access } from './access.ts';
import { type DifferenceLine, differenceOf } from './difference.ts';
import { localTime } from './formats.ts';
import { KeyPast, type PastWrite } from './key-past.ts';
import type { NodeClock } from './node-clock.ts';
import { byId, code, download, element, rememberFocus, say, visible } from './page.ts';
import { ask } from './question.ts';
import { KeyGone, whileSameValue } from './same-value.ts';
import { type StoredValue, hasPages, sizeOf } from './stored-value.ts';
import { TaskDialog } from './task-dialog.ts';

const VERBS = { set: 'set', delete: 'deleted', expire: 'expired' } as const;
const LINE_TAGS = { same: 'div', skipped: 'small', removed: 'del', added: 'ins' } as const;
const QUEUE_WARNING =
  'If it is a job queue, stop the workers first: finished jobs run again, and newer ones vanish.';
const NO_MEMBERS = 'The history does not show the members of a large collection.';

/** Lists the writes of a key, compares two of them, and puts an old value back. */
export class HistoryView {
  readonly #access: Access;
  readonly #onWritten: (key: string) => void;
  readonly #dialog: TaskDialog;
  readonly #list = byId('ul', 'writes-list');
  /** The first option stands for the write before the chosen one. Each write has one further option. */
  readonly #base = byId('select', 'compared');
  #past: KeyPast | undefined;
  #chosen: PastWrite | undefined;

  constructor(access: Access, onWritten: (key: string) => void) {
    this.#access = access;
    this.#onWritten = onWritten;
    this.#dialog = new TaskDialog(access, 'history');
    this.#base.addEventListener('change', () => this.#compare());
    byId('button', 'older').addEventListener('click', () => void this.#readPage());
    byId('button', 'put-back').addEventListener(
      'click',
      () => void this.#putBack(this.#past!, this.#chosen!),
    );
    byId('button', 'download-old').addEventListener('click', () =>
      download(this.#past!.key, this.#chosen!.value!),
    );
  }

  open(key: string): void {
    this.#past = new KeyPast(this.#access, key);
    this.#chosen = undefined;
    this.#list.replaceChildren();
    this.#base.length = 1;
    byId('div', 'comparison').hidden = true;
    say(byId('p', 'put-back-note'), '');
    this.#dialog.open(`History of ${visible(key)}`);
    void this.#readPage();
  }

  async #readPage(): Promise<void> {
    const past = this.#past!;
    const older = byId('button', 'older');
    const restoreFocus = rememberFocus();
    older.hidden = true;
    await this.#dialog.run(async (signal) => {
      for await (const write of past.readPage(signal)) {
        if (write === 'gap') {
          this.#list.append(element('li', { className: 'bad' }, 'The log has a gap here.'));
        } else {
          this.#add(write);
        }
      }
      say(this.#dialog.note, past.isComplete ? this.#reachOf(past) : '');
    }, 'Searching the log …');
    if (past !== this.#past) return;
    older.hidden = past.isComplete || past.writes.length === 0;
    restoreFocus(this.#list.lastElementChild?.querySelector('button'));
  }

  #reachOf({ writes, since }: KeyPast): string {
    const reach = since === null ? '' : ` The known past begins at ${localTime(since)}.`;
    const advice = this.#access.lacksArchive
      ? ' This node has no archive, so it forgets writes when it removes old log.'
      : '';
    return `No ${writes.length === 0 ? '' : 'older '}write is known.${reach}${advice}`;
  }

  #add(write: PastWrite): void {
    const { writes, current } = this.#past!;
    const { type, value, position } = write;
    const summary =
      value === undefined
        ? VERBS[type]
        : `${write === current ? 'current, ' : ''}${readableBytes(sizeOf(value))}`;
    const button = element(
      'button',
      { title: `position ${position}`, onclick: () => this.#choose(write, button) },
      `${timeOf(write)} `,
      element('small', { className: type === 'set' ? '' : 'bad' }, summary),
    );
    this.#list.append(element('li', {}, button));
    this.#base.append(element('option', {}, `${timeOf(write)}, ${summary} (${position})`));
    if (this.#chosen === undefined) {
      if (type === 'set') this.#choose(write, button);
    } else if (this.#chosen === writes.at(-2)) {
      this.#compare();
    }
  }

  #choose(write: PastWrite, button: HTMLButtonElement): void {
    this.#chosen = write;
    this.#list.querySelector('[aria-current]')?.removeAttribute('aria-current');
    button.ariaCurrent = 'true';
    byId('div', 'comparison').hidden = false;
    const isWhole = write.type === 'set' && !hasPages(write.value);
    byId('button', 'download-old').hidden = !isWhole;
    byId('button', 'put-back').hidden = !isWhole || write === this.#past!.current;
    this.#compare();
  }

  #compare(): void {
    const chosen = this.#chosen!;
    const { key, writes } = this.#past!;
    const { selectedIndex } = this.#base;
    const base = writes[selectedIndex === 0 ? writes.indexOf(chosen) + 1 : selectedIndex - 1];
    const { lines, remark } = differenceOf(comparedValueOf(base), comparedValueOf(chosen));
    say(
      byId('p', 'removed-legend'),
      `− ${base === undefined ? 'no earlier write is listed' : describe(base)}`,
      'bad',
    );
    say(byId('p', 'added-legend'), `+ ${describe(chosen)}`, 'good');
    const note = byId('p', 'difference-note');
    if (hasPages(chosen.value)) {
      say(note, NO_MEMBERS);
      const undo = undoCommand({ keys: { key }, to: chosen.position, until: 'now' });
      if (this.#access.mayWrite) note.append(' To go back, run ', code(undo));
    } else if (hasPages(base?.value)) say(note, NO_MEMBERS);
    else say(note, lines.length === 0 ? 'The value is empty.' : remark);
    const box = byId('div', 'difference');
    box.replaceChildren();
    for (const line of lines) box.append(lineElementOf(line));
  }

  /** Writes the old value, but only if the key still has the value that the list shows as current. */
  async #putBack({ key, current }: KeyPast, write: PastWrite): Promise<void> {
    const note = byId('p', 'put-back-note');
    const { options, explanation } = deadlineFor(write, current, this.#access.clock);
    const warning = isQueue(write) || isQueue(current) ? `${QUEUE_WARNING} ` : '';
    if (!(await ask(`Put this value of ${visible(key)} back? ${warning}${explanation}`, 'Put back'))) return;
    byId('button', 'put-back').hidden = true;
    say(note, 'Writing …');
    try {
      const { db } = this.#access;
      const put = (ifPosition: string | null): Promise<unknown> =>
        db.set(key, write.value!, { ...options, ifPosition });
      if (current === null) await put(null);
      else {
        const seen = { key, value: current.value!, position: current.position };
        await whileSameValue(db, seen, ({ position }) => put(position));
      }
      this.#dialog.close();
      this.#onWritten(key);
    } catch (error) {
      this.open(key);
      const hasChanged = error instanceof PreconditionFailed || error instanceof KeyGone;
      if (!hasChanged) return this.#access.report(note, error);
      say(
        note,
        'Nothing was written: the key has changed meanwhile. Look at its latest write, then choose again.',
        'bad',
      );
    }
  }
}

/** The root of a large collection has only the ids of its pages, so its size says more. */
function comparedValueOf(write: PastWrite | undefined): StoredValue {
  const value = write?.value ?? '';
  return (hasPages(value) ? collectionPreview(value as string) : undefined) ?? value;
}

function isQueue(write: PastWrite | null): boolean {
  return typeof write?.value === 'string' && isSequenceType(markedTypeOf(write.value));
}

/** An old deadline never goes onto a key that exists, because it could delete that key at once. */
function deadlineFor(
  { expires }: PastWrite,
  current: PastWrite | null,
  clock: NodeClock,
): { options: { ttl?: string; expires?: string }; explanation: string } {
  if (current?.expires !== undefined) {
    return { options: { ttl: 'keep' }, explanation: 'The key keeps its present deadline.' };
  }
  // The key may get a deadline before the write.
  const options = current === null ? {} : { ttl: 'keep' };
  if (expires === undefined) return { options, explanation: '' };
  if (current !== null || clock.hasPassed(expires)) {
    return { options, explanation: 'The key had a deadline then, but will not expire.' };
  }
  return { options: { expires }, explanation: `The key will expire at ${localTime(expires)}.` };
}

function timeOf({ time }: PastWrite): string {
  return time === null ? 'earlier' : localTime(time);
}

function describe(write: PastWrite): string {
  const deadline = write.expires === undefined ? '' : ` · deadline ${localTime(write.expires)}`;
  return `${VERBS[write.type]} ${timeOf(write)} · position ${write.position}${deadline}`;
}

function lineElementOf({ kind, parts }: DifferenceLine): HTMLElement {
  const [head = '', changed, tail = ''] = parts.map((part) => part?.split('\t').map(visible).join('\t'));
  return element(LINE_TAGS[kind], {}, head, changed ? element('mark', {}, changed) : '', tail);
}
