import type { KeyRange } from '../protocol/key-range.ts';
import {
  type LastChanges,
  type RangeChange,
  type UndoDone,
  type UndoLine,
  changedCount,
} from '../protocol/undo-document.ts';
import { queryOf } from '../client/calls/calls.ts';
import type { Access, ShownStatus } from './access.ts';
import { formatAddress } from './address.ts';
import { amount, digits, localTime, momentOf, withLocalTimes } from './formats.ts';
import { memberRows } from './members.ts';
import { byId, code, element, fillTable, keysUnder, say, visible } from './page.ts';
import type { RedisSites } from './redis-sites.ts';
import { TaskDialog } from './task-dialog.ts';
import { type Place, findPlaces } from './undo-places.ts';
import { clearUndoReport, showUndoReport } from './undo-report.ts';

/** An undo takes back the writes after `to`, through `until`. */
interface Span {
  readonly to: string;
  readonly until: string | undefined;
}

interface SendOptions {
  /** The default is the chosen place. */
  readonly range?: KeyRange;
  readonly isDryRun: boolean;
  readonly listsEarlier?: boolean;
  readonly signal?: AbortSignal;
}

const WIDER_WARNING =
  'Only the text before the first wildcard counts, so this undo also covers keys that do not match your pattern.';

/** Takes the keys of a search back to an earlier moment, always after a preview. */
export class UndoView {
  readonly #access: Access;
  readonly #sites: RedisSites;
  readonly #onWritten: () => void;
  readonly #dialog: TaskDialog;
  readonly #form = byId('form', 'undo-form');
  readonly #to = byId('input', 'undo-to');
  readonly #until = byId('input', 'undo-until');
  readonly #action = byId('button', 'undo-action');
  readonly #place = byId('select', 'undo-place');
  /** An undo covers one prefix, so the user chooses among those that the search means. */
  #places: readonly Place[] = [];
  #prefix = '';
  #listed: LastChanges = {};
  #isWriting = false;

  constructor(access: Access, sites: RedisSites, onWritten: () => void) {
    this.#access = access;
    this.#sites = sites;
    this.#onWritten = onWritten;
    this.#dialog = new TaskDialog(access, 'undo', withLocalTimes);
    this.#place.addEventListener('change', () => {
      this.#clear();
      this.#showPlace();
    });
    byId('button', 'undo-more').addEventListener('click', () => void this.#listEarlier());
    this.#form.addEventListener('submit', (event) => {
      event.preventDefault();
      void this.#preview();
    });
    // A preview holds only for the moments that it was made for.
    this.#form.addEventListener('input', () => this.#clear());
    addEventListener('beforeunload', (event) => this.#isWriting && event.preventDefault());
  }

  async open(search: string, isTyped: boolean): Promise<void> {
    if (this.#isWriting) return this.#dialog.open();
    this.#prefix = search;
    this.#clear();
    this.#form.reset();
    this.#form.hidden = byId('div', 'undo-where').hidden = true;
    say(byId('p', 'undo-wider'), '');
    this.#list({});
    this.#dialog.open(`Undo changes of ${keysUnder(search)}`);
    await this.#dialog.run(async (signal) => {
      const status = await this.#access.status();
      signal.throwIfAborted();
      if (status.role !== 'primary') return this.#referToPrimary(status);
      const position = status.positions.visible;
      const { places, isWider } = await findPlaces(search, isTyped, {
        access: this.#access,
        sites: this.#sites,
        read: (prefix, entriesMax) => this.#access.readFolder({ prefix, entriesMax }, signal),
        // A node names the last changes if an undo has nothing to do, so this previews an empty span.
        changesIn: (range) =>
          this.#send({ to: position, until: position }, { range, isDryRun: true, signal }),
      });
      signal.throwIfAborted();
      if (places.length === 0) {
        return say(
          this.#dialog.note,
          'This token is limited to prefixes. Open one of its folders, and undo there.',
        );
      }
      this.#places = places;
      this.#place.replaceChildren(...places.map((place) => element('option', {}, labelOf(place))));
      byId('div', 'undo-where').hidden = places.length === 1;
      say(byId('p', 'undo-wider'), isWider ? WIDER_WARNING : '', 'bad');
      this.#form.hidden = false;
      this.#showPlace();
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

  #showPlace(): void {
    const { prefix, changes } = this.#places[this.#place.selectedIndex]!;
    this.#prefix = prefix;
    this.#dialog.setTitle(`Undo changes of ${keysUnder(prefix)}`);
    this.#list(changes);
    const advice = this.#access.lacksArchive
      ? ' This node has no archive, so an undo works only until it first removes old log.'
      : '';
    say(this.#dialog.note, `Nothing is written before you have seen a preview.${advice}`);
  }

  #listEarlier(): Promise<void> {
    const { lastChanges: shown = [], earlierChanges } = this.#listed;
    const { position } = earlierChanges!;
    this.#clear();
    return this.#dialog.run(async (signal) => {
      const span = { to: position, until: position };
      const earlier = await this.#send(span, { isDryRun: true, listsEarlier: true, signal });
      const { lastChanges = [] } = earlier;
      this.#list({ ...earlier, lastChanges: [...shown, ...lastChanges] });
      say(
        this.#dialog.note,
        lastChanges.length > 0 ? '' : 'That part of the log has no change of these keys.',
      );
    }, 'Reading the log …');
  }

  #list(changes: LastChanges): void {
    const { lastChanges = [], earlierChanges } = (this.#listed = changes);
    fillTable(
      'undo-changes',
      lastChanges.map((change) => this.#rowOf(change)),
    );
    byId('div', 'undo-earlier').hidden = earlierChanges === undefined;
    const count = earlierChanges?.count ?? 0;
    say(
      byId('p', 'undo-earlier-note'),
      count > 0
        ? `Not listed: at least ${amount(count, 'earlier change')}.`
        : 'Older log may have more changes.',
    );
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
    const [to = '', until] = [this.#to, this.#until].map(({ value }) =>
      momentOf(value.trim(), this.#access.clock.now()),
    );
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
      this.#action.scrollIntoView({ block: 'nearest' });
    }, 'Reading the log …');
  }

  /** The undo goes on if the user closes the dialog, which opens again to show the result. */
  async #carryOut(span: Span): Promise<void> {
    const { note } = this.#dialog;
    this.#clear();
    this.#list({});
    this.#isWriting = this.#form.inert = this.#place.disabled = true;
    say(note, 'Writing …');
    try {
      const done = await this.#send(span, { isDryRun: false });
      showUndoReport(done);
      say(note, `Changed ${amount(changedCount(done.counts), 'key')}.`, 'good');
      this.#offer('Take this undo back', '', () =>
        this.#previewSpan({ to: done.positionBefore, until: done.position }),
      );
    } catch (error) {
      this.#access.report(note, error, withLocalTimes);
      note.append(
        ` The undo to ${span.to}, until ${span.until}, did not finish. It may have changed some keys.`,
      );
      this.#offer('Finish the undo', 'main', () => this.#carryOut(span));
    }
    this.#isWriting = this.#form.inert = this.#place.disabled = false;
    this.#dialog.open();
    this.#action.focus();
    this.#onWritten();
  }

  async #send(
    { to, until }: Span,
    { range = { prefix: this.#prefix }, isDryRun, listsEarlier, signal }: SendOptions,
  ): Promise<UndoDone> {
    const keys = range.prefix === '' ? { all: 'yes' } : range;
    const flags = { 'dry-run': isDryRun, 'earlier-changes': listsEarlier };
    const target = `/undo${queryOf({ ...keys, to, until, ...flags, bytes: 'base64' })}`;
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

function labelOf({ prefix, changes }: Place): string {
  return `${visible(prefix)}*${changes.lastChanges === undefined ? ' (no recent change)' : ''}`;
}
