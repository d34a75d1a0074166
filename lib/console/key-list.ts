import { isShiplogError } from '../client/index.ts';
import type { Access } from './access.ts';
import { type FolderPage, PAGE_ENTRIES, folderOf, parentOf } from './folders.ts';
import { type ListEntry, createRow, paintRow } from './key-row.ts';
import { type Finding, NOTHING_FOUND, type SearchResult, readingsOf, searchKeys } from './key-search.ts';
import { byId, placeRows, rememberFocus, say } from './page.ts';
import type { RedisSites } from './redis-sites.ts';

export interface KeyListListener {
  onOpen(key: string): void;
  /** The user has chosen another prefix, by typing or by a click. */
  onPrefix(cause: 'typed' | 'clicked'): void;
}

interface Row {
  readonly entry: ListEntry;
  readonly row: HTMLLIElement;
}

const EMPTY_PAGE: FolderPage = { folders: [], keys: [], next: undefined };
const SEARCH_HINT =
  "A search matches the beginning of a name, with any prefix that the application adds. A Redis key is stored under its gateway's prefix and its database, as in redis/0/user:7.";
const WIDER_HINT =
  'Only the text before the first wildcard counts. For whole patterns, use redis-cli --scan.';

/** Shows one page of folders and keys, and below it what the search finds in Redis databases. */
export class KeyList {
  /**
   * The prefix whose keys are listed. The search field can't be the only place that holds the prefix, because
   * an input element drops line breaks, which a key may contain.
   */
  prefix = '';
  /** False if the user has reached the prefix by a click or a link. */
  isTyped = false;
  /** False if the token's scope allows no reads at all. */
  mayRead = true;
  readonly #access: Access;
  readonly #sites: RedisSites;
  readonly #listener: KeyListListener;
  readonly #input = byId('input', 'prefix');
  readonly #list = byId('ul', 'keys');
  #rows = new Map<string, Row>();
  #page = EMPTY_PAGE;
  #found = NOTHING_FOUND;
  /** The last entry of each page that precedes the page being shown. The Previous button uses them. */
  #pageEnds: readonly string[] = [];
  #openKey: string | undefined;
  /** The position that the node showed before the latest listing. */
  #position: string | undefined;
  /** The listing that is under way. */
  #asking: AbortController | undefined;
  #listed: Promise<void> = Promise.resolve();

  constructor(access: Access, sites: RedisSites, listener: KeyListListener) {
    this.#access = access;
    this.#sites = sites;
    this.#listener = listener;
    this.#input.addEventListener('input', () => {
      void this.goTo(this.#input.value, { isTyped: true });
      listener.onPrefix('typed');
    });
    byId('button', 'up').addEventListener('click', () => {
      void this.goTo(parentOf(this.prefix));
      listener.onPrefix('clicked');
    });
    byId('button', 'next').addEventListener('click', () => {
      void this.#turnTo([...new Set([...this.#pageEnds, this.#page.next!])]);
    });
    byId('button', 'previous').addEventListener('click', () => {
      void this.#turnTo(this.#pageEnds.slice(0, -1));
    });
    this.#list.addEventListener('keydown', (event) => this.#move(event));
  }

  /** Returns the prefixes of all that the list shows for the search, for Sizes and Watch. */
  async scope(): Promise<readonly string[]> {
    while (this.#asking !== undefined) await this.#listed;
    const found = this.#found.findings.map(({ prefix }) => prefix);
    if (countOf(this.#page) > 0) return [this.prefix, ...found];
    if (found.length > 0) return found;
    // `session:*` means the keys under `session:`, also while there is none.
    return [readingsOf(this.prefix, []).findLast((each) => !each.isWider)?.text ?? this.prefix];
  }

  async goTo(
    prefix: string,
    { pageEnds = [], isTyped = false }: { pageEnds?: readonly string[]; isTyped?: boolean } = {},
  ): Promise<void> {
    this.prefix = this.#input.value = prefix;
    this.isTyped = isTyped;
    this.#found = NOTHING_FOUND;
    this.#pageEnds = pageEnds;
    await this.refresh();
    this.#list.scrollTop = 0;
  }

  /** Lists the keys again if the node has had writes since the last listing. */
  follow(position: string): void {
    this.#paint();
    if (position === this.#position || this.#asking !== undefined) return;
    this.#position = position;
    void this.refresh();
  }

  /** Marks the key whose value is open. */
  mark(key: string | undefined): void {
    this.#openKey = key;
    this.#paint();
  }

  refresh(): Promise<void> {
    return (this.#listed = this.#load());
  }

  async #load(): Promise<void> {
    const note = byId('p', 'keys-note');
    this.#asking?.abort();
    const { signal } = (this.#asking = new AbortController());
    try {
      const page = await this.#readPage(signal);
      const found = await this.#search(page, signal);
      signal.throwIfAborted();
      this.mayRead = true;
      this.#show(page, found);
      say(note, this.#summary());
    } catch (error) {
      if (signal.aborted) return;
      this.#show(EMPTY_PAGE, NOTHING_FOUND);
      this.#access.report(note, error);
      this.mayRead = !isShiplogError(error, 'scope-required');
      // Try again after the next status, even without a write.
      if (this.mayRead) this.#position = undefined;
    } finally {
      if (!signal.aborted) this.#asking = undefined;
    }
  }

  async #readPage(signal: AbortSignal): Promise<FolderPage> {
    const page = await this.#access.readFolder({ prefix: this.prefix, after: this.#pageEnds.at(-1) }, signal);
    if (countOf(page) > 0 || this.#pageEnds.length === 0) return page;
    // All keys of this page have been deleted, so the list shows the page before it.
    signal.throwIfAborted();
    this.#pageEnds = this.#pageEnds.slice(0, -1);
    return this.#readPage(signal);
  }

  /** A folder that the user has opened needs no search, unless it is empty. */
  async #search(page: FolderPage, signal: AbortSignal): Promise<SearchResult> {
    const hasOwnKeys = countOf(page) > 0;
    if (this.prefix === '' || (hasOwnKeys && !this.isTyped)) return NOTHING_FOUND;
    return searchKeys(this.prefix, {
      sites: this.#sites,
      read: (prefix, entriesMax) => this.#access.readFolder({ prefix, entriesMax }, signal),
      hasOwnKeys,
    });
  }

  /** Shows a page. Rows that stay are not touched, so that they keep the focus and the scroll position. */
  #show(page: FolderPage, found: SearchResult): void {
    const hadFocus = this.#list.contains(document.activeElement);
    const entries = [...entriesOf(page, folderOf(this.prefix)), ...found.findings.flatMap(entriesOfFinding)];
    this.#rows = new Map(entries.map((entry) => this.#rowOf(entry)));
    const rows = [...this.#rows.values()].map(({ row }) => row);
    placeRows(this.#list, rows);
    for (const [index, row] of rows.entries()) row.querySelector('a')!.tabIndex = index === 0 ? 0 : -1;
    this.#page = page;
    this.#found = found;
    this.#paint();
    if (hadFocus && !this.#list.contains(document.activeElement)) this.#focus();
    byId('div', 'key-columns').hidden = !entries.some(({ kind }) => kind === 'key');
    const restoreFocus = rememberFocus();
    const [next, previous] = [byId('button', 'next'), byId('button', 'previous')];
    next.hidden = page.next === undefined;
    previous.hidden = this.#pageEnds.length === 0;
    restoreFocus(previous, next, this.#input);
  }

  #summary(): string {
    const { findings, isWider } = this.#found;
    const count = countOf(this.#page);
    if (count === 0 && findings.length > 0) {
      const hasMore = findings.some(({ page }) => page.next !== undefined);
      return [isWider ? WIDER_HINT : '', hasMore ? 'Click a heading to see all its keys.' : '']
        .join(' ')
        .trim();
    }
    const [allowed] = this.#access.allowedPrefixes(this.prefix);
    if (allowed === undefined) return 'This token has no access to these keys.';
    if (allowed !== this.prefix) return 'This token is limited to these prefixes.';
    if (count === 0) return this.prefix === '' ? 'No keys here.' : `No keys here. ${SEARCH_HINT}`;
    const before = this.#pageEnds.length * PAGE_ENTRIES;
    return `Entries ${before + 1} to ${before + count}`;
  }

  #rowOf(entry: ListEntry): readonly [id: string, row: Row] {
    const { kind, name, label } = entry;
    const id = JSON.stringify([kind, name, label]);
    const follow = (): void => {
      if (kind === 'key') return this.#listener.onOpen(name);
      void this.#enter(name);
      this.#listener.onPrefix('clicked');
    };
    return [id, { entry, row: this.#rows.get(id)?.row ?? createRow(entry, follow) }];
  }

  /** Updates the rows. The mark of the open key, and the time that keys have left, change without a new listing. */
  #paint(): void {
    for (const { entry, row } of this.#rows.values()) {
      const isOpen = entry.kind === 'key' && entry.name === this.#openKey;
      row.querySelector('a')!.ariaCurrent = isOpen ? 'true' : null;
      paintRow(row, entry, this.#sites, this.#access.clock);
    }
  }

  #turnTo(pageEnds: readonly string[]): Promise<void> {
    return this.goTo(this.prefix, { pageEnds, isTyped: this.isTyped });
  }

  /** Opens a folder, and focuses its first entry. */
  async #enter(prefix: string): Promise<void> {
    await this.goTo(prefix);
    this.#focus();
  }

  #focus(): void {
    (this.#list.querySelector('a') ?? this.#input).focus({ preventScroll: true });
  }

  /** Moves the focus within the list on arrow keys. The Tab key skips the whole list. */
  #move(event: KeyboardEvent): void {
    const entry = (event.target as HTMLElement).closest('li');
    const neighbour =
      event.key === 'ArrowDown'
        ? entry?.nextElementSibling
        : event.key === 'ArrowUp'
          ? entry?.previousElementSibling
          : undefined;
    if (neighbour == null) return;
    event.preventDefault();
    neighbour.querySelector('a')!.focus();
  }
}

function countOf({ folders, keys }: FolderPage): number {
  return folders.length + keys.length;
}

/** The labels leave out `folder`, except for a key that has no further name. */
function entriesOf({ folders, keys }: FolderPage, folder: string): readonly ListEntry[] {
  const named = (name: string): Pick<ListEntry, 'name' | 'label'> => ({
    name,
    label: name.slice(folder.length) || name,
  });
  return [
    ...folders.map((name) => ({ kind: 'folder' as const, ...named(name) })),
    ...keys.map((listed) => ({ kind: 'key' as const, ...named(listed.key), listed })),
  ];
}

/** The keys of a database appear under their Redis names. */
function entriesOfFinding({ base, prefix, page }: Finding): readonly ListEntry[] {
  return [
    { kind: 'finding', name: prefix, label: `${prefix}*` },
    ...entriesOf(page, base || folderOf(prefix)),
  ];
}
