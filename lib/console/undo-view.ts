import { type RangeChange, type UndoDone, type UndoLine, changedCount } from '../protocol/undo-document.ts';
import { queryOf } from '../client/calls/calls.ts';
import type { Access, ShownStatus } from './access.ts';
import { formatAddress } from './address.ts';
import { amount, digits, localTime, momentOf } from './formats.ts';
import { memberRows } from './members.ts';
import { byId, code, element, fillTable, keysUnder, say } from './page.ts';
import { TaskDialog } from './task-dialog.ts';
import { clearUndoReport, showUndoReport } from './undo-report.ts';

/** An undo takes back the writes after `to`, through `until`. */
interface Span {
  readonly to: string;
  readonly until: string | undefined;
}

/** Takes the keys under a prefix back to an earlier moment, always after a preview. */
export class UndoView {
  readonly #access: Access;
  readonly #onWritten: () => void;
  readonly #dialog: TaskDialog;
  readonly #form = byId('form', 'undo-form');
  readonly #to = byId('input', 'undo-to');
  readonly #until = byId('input', 'undo-until');
  readonly #action = byId('button', 'undo-action');
  #prefix = '';
  #isWriting = false;

  constructor(access: Access, onWritten: () => void) {
    this.#access = access;
    this.#onWritten = onWritten;
    this.#dialog = new TaskDialog(access, 'undo');
    this.#form.addEventListener('submit', (event) => {
      event.preventDefault();
      void this.#preview();
    });
    // A preview holds only for the moments that it was made for.
    this.#form.addEventListener('input', () => this.#clear());
    addEventListener('beforeunload', (event) => this.#isWriting && event.preventDefault());
  }

  async open(prefix: string): Promise<void> {
    if (this.#isWriting) return this.#dialog.open();
    this.#prefix = prefix;
    this.#clear();
    this.#form.reset();
    this.#form.hidden = true;
    fillTable('undo-changes', []);
    this.#dialog.open(`Undo changes of ${keysUnder(prefix)}`);
    await this.#dialog.run(async (signal) => {
      const status = await this.#access.status();
      signal.throwIfAborted();
      if (status.role !== 'primary') return this.#referToPrimary(status);
      if (this.#access.allowedPrefixes(prefix)[0] !== prefix) {
        return say(
          this.#dialog.note,
          'This token is limited to prefixes. Open one of its folders, and undo there.',
        );
      }
      this.#form.hidden = false;
      await this.#listChanges(status.positions.visible, signal);
    }, 'Looking for the last changes …');
  }

  /** A replica may redirect an undo, and the page may not call another origin. */
  #referToPrimary(status: ShownStatus): void {
    const { note } = this.#dialog;
    const url = memberRows(status).find(({ role }) => role === 'primary')?.url ?? status.upstream?.url;
    say(note, 'Only the primary can undo many keys, and this node is not the primary. ');
    if (url == null) return;
    const href = `${url}/${formatAddress({ prefix: this.#prefix })}`;
    note.append(element('a', { href }, `Open these keys on ${url}`), ', and press Undo there.');
  }

  /** A node names the last changes if an undo has nothing to do, so this previews an empty span. */
  async #listChanges(position: string, signal: AbortSignal): Promise<void> {
    const { lastChanges = [] } = await this.#send(
      { to: position, until: position },
      { isDryRun: true, signal },
    );
    fillTable(
      'undo-changes',
      lastChanges.map((change) => this.#rowOf(change)),
    );
    const advice = this.#access.lacksArchive
      ? ' This node has no archive, so an undo works only until it first removes old log.'
      : '';
    say(this.#dialog.note, `Nothing is written before you have seen a preview.${advice}`);
  }

  #rowOf({ type, count, key, time, positionBefore, position }: RangeChange): readonly (Node | string)[] {
    const others = count > 1 ? ` and ${digits(count - 1)} more` : '';
    const onclick = (): void => void this.#previewSpan({ to: positionBefore, until: position });
    return [
      element('span', {}, type === 'set' ? 'set ' : 'deleted ', code(key), others),
      localTime(time),
      element('button', { onclick }, 'Choose'),
    ];
  }

  #previewSpan({ to, until = '' }: Span): Promise<void> {
    this.#to.value = to;
    this.#until.value = until;
    return this.#preview();
  }

  #preview(): Promise<void> {
    const [to = '', until] = [this.#to, this.#until].map(({ value }) => momentOf(value.trim(), new Date()));
    this.#clear();
    return this.#dialog.run(async (signal) => {
      const preview = await this.#send({ to, until: until || undefined }, { isDryRun: true, signal });
      const count = changedCount(preview.counts);
      const target = preview.toTime === null ? `position ${preview.to}` : localTime(preview.toTime);
      showUndoReport(preview);
      if (count === 0) return say(this.#dialog.note, `Nothing to change since ${target}.`);
      say(
        this.#dialog.note,
        `This goes back to ${target}. An undo can't tell good writes from wrong ones, so check the counts.`,
      );
      for (const warning of preview.warnings ?? []) {
        this.#dialog.note.append(' ', element('strong', { className: 'bad' }, `Warning: ${warning}.`));
      }
      // The preview's positions replace the typed moments, so a key that is written after the preview stays.
      this.#offer(`Change ${amount(count, 'key')}`, 'main', () => this.#carryOut(preview));
    }, 'Reading the log …');
  }

  /** The undo goes on if the user closes the dialog, which opens again to show the result. */
  async #carryOut(span: Span): Promise<void> {
    const { note } = this.#dialog;
    this.#clear();
    fillTable('undo-changes', []);
    this.#isWriting = this.#form.inert = true;
    say(note, 'Writing …');
    try {
      const done = await this.#send(span, { isDryRun: false });
      showUndoReport(done);
      say(note, `Changed ${amount(changedCount(done.counts), 'key')}.`, 'good');
      this.#offer('Take this undo back', '', () =>
        this.#previewSpan({ to: done.positionBefore, until: done.position }),
      );
    } catch (error) {
      this.#access.report(note, error);
      note.append(
        ` The undo to ${span.to}, until ${span.until}, did not finish. It may have changed some keys.`,
      );
      this.#offer('Finish the undo', 'main', () => this.#carryOut(span));
    }
    this.#isWriting = this.#form.inert = false;
    this.#dialog.open();
    this.#action.focus();
    this.#onWritten();
  }

  async #send(
    { to, until }: Span,
    { isDryRun, signal }: { readonly isDryRun: boolean; readonly signal?: AbortSignal },
  ): Promise<UndoDone> {
    const keys = this.#prefix === '' ? { all: 'yes' } : { prefix: this.#prefix };
    const target = `/undo${queryOf({ ...keys, to, until, 'dry-run': isDryRun, bytes: 'base64' })}`;
    let done: UndoDone | undefined;
    for await (const line of this.#access.lines<UndoLine>({ method: 'POST', target }, signal)) {
      if (line.type === 'done') done = line;
      else if (!isDryRun) {
        say(this.#dialog.note, `Writing … ${amount(changedCount(line.counts), 'key')} so far`);
      }
    }
    return done!;
  }

  #offer(label: string, className: string, act: () => Promise<void>): void {
    Object.assign(this.#action, { textContent: label, className, hidden: false, onclick: act });
  }

  #clear(): void {
    this.#dialog.stop();
    this.#action.hidden = true;
    clearUndoReport();
    say(this.#dialog.note, '');
  }
}
