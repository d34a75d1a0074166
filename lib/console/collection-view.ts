import type { CollectionPage, MemberOrder } from '../redis/protocol/collection-document.ts';
import type { Access } from './access.ts';
import { digits } from './formats.ts';
import { groupTable } from './group-table.ts';
import { LOOKS, cellsOf, nameOf } from './member-cells.ts';
import { type MemberChange, type MemberRow, changeMember } from './member-change.ts';
import { MemberDialog } from './member-dialog.ts';
import { byId, element, rememberFocus, say, visible } from './page.ts';
import { ask } from './question.ts';

/** Where a page of the table begins. */
interface Start {
  readonly cursor: string | undefined;
  /** The number of rows on the pages before. */
  readonly passedCount: number;
}

const PAGE_ROWS = 50;
const TYPING_PAUSE_MS = 250;
const FIRST_START: Start = { cursor: undefined, passedCount: 0 };
const SUCCESSES = { add: 'Added.', replace: 'Saved.', remove: 'Removed.' } as const;

/** Shows the members of a Redis collection as a table, a page at a time, and lets the user change them. */
export class CollectionView {
  readonly #access: Access;
  readonly #onChanged: (key: string, success: string) => void;
  readonly #box = byId('div', 'collection');
  readonly #title = element('h3', {});
  readonly #search = element('input', {
    type: 'search',
    ariaLabel: 'Find members',
    placeholder: 'Find',
    autocapitalize: 'off',
    spellcheck: false,
  });
  readonly #order = element('select', { ariaLabel: 'Order' });
  readonly #add = button('Add', () => this.#dialog.add(this.#page!.type));
  readonly #table = element('table', {});
  readonly #scroller = element('div', { className: 'members' }, this.#table);
  readonly #groups = element('div', { className: 'groups', tabIndex: 0 });
  readonly #note = element('p', { role: 'status' });
  readonly #previous = button('Previous', () => void this.#turnTo(this.#starts.slice(0, -1)));
  readonly #next = button('Next', () => void this.#turnTo([...this.#starts, this.#nextStart!]));
  readonly #dialog: MemberDialog;
  #key: string | undefined;
  /** The latest response of the node for this key. */
  #page: CollectionPage | undefined;
  /** The starts of the shown page, and of those before it. */
  #starts: readonly Start[] = [FIRST_START];
  #nextStart: Start | undefined;
  #reading = new AbortController();
  #typingTimer: ReturnType<typeof setTimeout> | undefined;

  /** @param onChanged is called after each change, and has to call `show` or `hide`. */
  constructor(access: Access, onChanged: (key: string, success: string) => void) {
    this.#access = access;
    this.#onChanged = onChanged;
    this.#dialog = new MemberDialog(access, (change) => this.#apply(change));
    this.#add.className = 'writes';
    this.#previous.ariaLabel = 'Previous members';
    this.#next.ariaLabel = 'Next members';
    this.#box.append(
      element('div', { className: 'row' }, this.#title, this.#search, this.#order, this.#add),
      this.#scroller,
      element('div', { className: 'row' }, this.#note, this.#previous, this.#next),
      this.#groups,
    );
    this.#order.addEventListener('change', () => void this.#turnTo([FIRST_START]));
    this.#search.addEventListener('input', () => {
      clearTimeout(this.#typingTimer);
      this.#typingTimer = setTimeout(() => void this.#turnTo([FIRST_START]), TYPING_PAUSE_MS);
    });
    // Enter would submit the editor's form, in which this view lies.
    this.#search.addEventListener('keydown', (event) => event.key === 'Enter' && event.preventDefault());
  }

  /**
   * Shows a key's members. The key that is shown already keeps its page, its order and its search.
   * @returns false if the key holds no collection.
   * @throws ShiplogError `damages-collection` if the collection is damaged, or the errors of the client.
   */
  async show(key: string): Promise<boolean> {
    const page = await this.#access.db.readMembers(key, { order: 'stored', limit: 1 });
    if (page === undefined) return false;
    if (key !== this.#key || page.type !== this.#page?.type) {
      this.#dialog.close();
      const orders = Object.entries(LOOKS[page.type].orders);
      this.#order.replaceChildren(...orders.map(([value, label]) => element('option', { value }, label)));
      this.#order.hidden = orders.length === 1;
      this.#search.value = '';
      this.#starts = [FIRST_START];
      this.#table.replaceChildren();
    }
    this.#key = key;
    this.#page = page;
    this.#box.hidden = false;
    this.#groups.hidden = page.groups === undefined;
    this.#groups.replaceChildren(...(page.groups ? [groupTable(page.groups)] : []));
    const reading = this.#turnTo(this.#starts, { keepsScroll: true });
    // A search may take long, and must not hold up the editor.
    if (this.#search.value === '') await reading;
    return true;
  }

  hide(): void {
    this.#reading.abort();
    clearTimeout(this.#typingTimer);
    this.#dialog.close();
    this.#key = undefined;
    this.#box.hidden = true;
  }

  async #turnTo(starts: readonly Start[], { keepsScroll = false } = {}): Promise<void> {
    this.#reading.abort();
    const { signal } = (this.#reading = new AbortController());
    const restoreFocus = rememberFocus();
    this.#previous.disabled = this.#next.disabled = true;
    try {
      await this.#read(starts, signal);
      if (!keepsScroll) this.#scroller.scrollTo(0, 0);
    } catch (error) {
      if (signal.aborted) return;
      this.#access.report(this.#note, error);
    }
    this.#previous.disabled = this.#starts.length === 1;
    this.#next.disabled = this.#nextStart === undefined;
    this.#previous.hidden = this.#next.hidden = this.#previous.disabled && this.#next.disabled;
    restoreFocus(this.#previous, this.#next, this.#search);
  }

  /** A node searches only a part of a large collection for each request, so a search may take several. */
  async #read(starts: readonly Start[], signal: AbortSignal): Promise<void> {
    const order = this.#order.value as MemberOrder;
    const match = this.#search.value || undefined;
    const rows: MemberRow[] = [];
    let { cursor } = starts.at(-1)!;
    for (;;) {
      const request = { order, match, cursor, limit: PAGE_ROWS - rows.length };
      const page = await this.#access.db.readMembers(this.#key!, request, signal);
      signal.throwIfAborted();
      if (page?.type !== this.#page!.type) {
        return say(this.#note, 'The key was deleted or replaced. Reload it.', 'bad');
      }
      if (page.order !== order) return this.#readUnsorted(signal);
      this.#page = page;
      const isFirst = cursor === starts.at(-1)!.cursor;
      rows.push(
        ...page.members.map((member, offset) => ({ member, index: page.indexes?.[offset], page, request })),
      );
      if (isFirst || page.members.length > 0) this.#fill(rows);
      cursor = page.next;
      if (cursor === undefined || match === undefined || rows.length >= PAGE_ROWS) break;
      say(this.#note, 'Searching …');
    }
    if (rows.length === 0 && starts.length > 1 && match === undefined) {
      return this.#read(starts.slice(0, -1), signal);
    }
    const { passedCount } = starts.at(-1)!;
    this.#starts = starts;
    this.#nextStart = cursor === undefined ? undefined : { cursor, passedCount: passedCount + rows.length };
    const isWhole = rows.length > 0 && rows.length === this.#page.count;
    say(this.#note, isWhole ? '' : summaryOf(passedCount, rows.length, match));
  }

  async #readUnsorted(signal: AbortSignal): Promise<void> {
    this.#order.value = 'stored';
    await this.#read([FIRST_START], signal);
    this.#note.append(' This set is too large to sort that far, so it is shown unsorted.');
  }

  #fill(rows: readonly MemberRow[]): void {
    const { type, count, redisKey } = this.#page!;
    const { title, noun, columns } = LOOKS[type];
    const plural = type === 'stream' ? 'entries' : `${noun}s`;
    this.#title.replaceChildren(
      title,
      ' ',
      element('small', {}, `${digits(count)} ${count === 1 ? noun : plural}`),
    );
    this.#add.hidden = redisKey === undefined;
    this.#table.className = `of-${type}`;
    this.#table.ariaLabel = `The ${plural} of ${visible(this.#key!)}`;
    const headings = [
      ...columns.map((name) => element('th', {}, name)),
      element('th', {}, element('span', {}, 'Actions')),
    ];
    const buttons = (): HTMLElement[] => [...this.#table.querySelectorAll('button')];
    const focusedIndex = buttons().indexOf(document.activeElement as HTMLElement);
    const restoreFocus = rememberFocus();
    this.#table.replaceChildren(
      element('thead', {}, element('tr', {}, ...headings)),
      element('tbody', {}, ...rows.map((row) => this.#elementOf(row))),
    );
    // The button in the same place takes the focus over, or else the last one.
    restoreFocus(buttons()[focusedIndex], buttons().at(-1), this.#search);
  }

  #elementOf(row: MemberRow): HTMLElement {
    const open = button('Open', () => this.#dialog.open(row));
    const remove = button('×', () => void this.#remove(row));
    open.ariaLabel = `Open ${nameOf(row)}`;
    remove.ariaLabel = remove.title = `Remove ${nameOf(row)}`;
    remove.className = 'bad writes';
    remove.hidden = row.page.redisKey === undefined;
    // A click that ends a selection of text does not open the row.
    const onclick = (): unknown => getSelection()?.isCollapsed !== false && open.click();
    const cells = cellsOf(row).map((nodes) => element('td', { onclick }, ...nodes));
    return element('tr', {}, ...cells, element('td', {}, open, remove));
  }

  async #remove(row: MemberRow): Promise<void> {
    const isLast = row.page.count === 1 && row.page.type !== 'stream';
    const remark = isLast ? ' It is the last one, so the key is deleted too.' : '';
    const key = this.#key;
    // The browser's Back button can open another key during the question.
    if (!(await ask(`Remove ${nameOf(row)}?${remark}`, 'Remove')) || key !== this.#key) return;
    await this.#apply({ kind: 'remove', row }).catch((error: unknown) =>
      this.#access.report(this.#note, error),
    );
  }

  async #apply(change: MemberChange): Promise<void> {
    const key = this.#key!;
    await changeMember(this.#access.db, key, this.#page!, change);
    this.#onChanged(key, SUCCESSES[change.kind]);
  }
}

function button(label: string, onclick: () => void): HTMLButtonElement {
  return element('button', { type: 'button', onclick }, label);
}

function summaryOf(passedCount: number, count: number, match: string | undefined): string {
  if (count > 0) {
    return `${match === undefined ? 'Rows' : 'Matches'} ${digits(passedCount + 1)} to ${digits(passedCount + count)}.`;
  }
  if (match === undefined) return 'The stream is empty.';
  return passedCount > 0 ? 'Nothing else matches.' : 'Nothing matches.';
}
