import { isShiplogError } from '../client/index.ts';
import type { Access } from './access.ts';
import { addressOfKey } from './address.ts';
import { type FolderPage, PAGE_ENTRIES, parentOf, readFolderPage } from './folders.ts';
import { byId, element, link, say, timeLeft } from './page.ts';

export interface KeyListListener {
  onOpen(key: string): void;
  /** The user has chosen another prefix, by typing or by a click. */
  onPrefix(cause: 'typed' | 'clicked'): void;
}

/** Shows one page of folders and keys. */
export class KeyList {
  /**
   * The prefix whose keys are listed. The search field can't be the only place that holds the prefix, because
   * an input element drops line breaks, which a key may contain.
   */
  prefix = '';
  readonly #access: Access;
  readonly #listener: KeyListListener;
  readonly #input = byId('input', 'prefix');
  readonly #list = byId('ul', 'keys');
  /** The rows on the page, by their folder or key. */
  #rows = new Map<string, HTMLLIElement>();
  #page: FolderPage | undefined;
  /** The last entry of each page that precedes the page being shown. The Previous button uses them. */
  #pageEnds: readonly string[] = [];
  #openKey: string | undefined;
  /** The position that the node showed before the latest listing. */
  #position: string | undefined;
  /** The listing that is under way. */
  #asking: AbortController | undefined;

  constructor(access: Access, listener: KeyListListener) {
    this.#access = access;
    this.#listener = listener;
    this.#input.addEventListener('input', () => {
      void this.goTo(this.#input.value);
      listener.onPrefix('typed');
    });
    byId('button', 'up').addEventListener('click', () => {
      void this.goTo(parentOf(this.prefix));
      listener.onPrefix('clicked');
    });
    byId('button', 'next').addEventListener('click', () => {
      void this.#enter(this.prefix, [...new Set([...this.#pageEnds, this.#page!.next!])]);
    });
    byId('button', 'previous').addEventListener('click', () => {
      void this.#enter(this.prefix, this.#pageEnds.slice(0, -1));
    });
    this.#list.addEventListener('keydown', (event) => this.#move(event));
  }

  async goTo(prefix: string, pageEnds: readonly string[] = []): Promise<void> {
    this.prefix = this.#input.value = prefix;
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

  async refresh(): Promise<void> {
    const note = byId('p', 'keys-note');
    this.#asking?.abort();
    const { signal } = (this.#asking = new AbortController());
    try {
      const page = await this.#read(signal);
      signal.throwIfAborted();
      this.#show(page);
      say(note, this.#summary());
    } catch (error) {
      if (signal.aborted) return;
      this.#show({ folders: [], keys: [], next: undefined });
      this.#access.report(note, error);
      // Try again after the next status, even without a write, unless the token may not read at all.
      if (!isShiplogError(error, 'scope-required')) this.#position = undefined;
    } finally {
      if (!signal.aborted) this.#asking = undefined;
    }
  }

  async #read(signal: AbortSignal): Promise<FolderPage> {
    const { prefix } = this;
    const allowed = this.#access.allowedPrefixes(prefix);
    // A limited token can't list a range that is wider than its prefixes, so they stand in as the folders.
    if (allowed[0] !== prefix) return { folders: allowed, keys: [], next: undefined };
    const page = await readFolderPage(this.#access.db, { prefix, after: this.#pageEnds.at(-1), signal });
    if (page.folders.length + page.keys.length > 0 || this.#pageEnds.length === 0) return page;
    // All keys of this page have been deleted, so the list shows the page before it.
    signal.throwIfAborted();
    this.#pageEnds = this.#pageEnds.slice(0, -1);
    return this.#read(signal);
  }

  /** Shows a page. Rows that stay are not touched, so that they keep the focus and the scroll position. */
  #show(page: FolderPage): void {
    const hadFocus = this.#list.contains(document.activeElement);
    const rows = new Map([
      ...page.folders.map((folder) => this.#rowOf('folder', folder)),
      ...page.keys.map(({ key }) => this.#rowOf('key', key)),
    ]);
    for (const [id, row] of this.#rows) if (!rows.has(id)) row.remove();
    for (const [index, row] of [...rows.values()].entries()) {
      const present = this.#list.children[index] ?? null;
      if (present !== row) this.#list.insertBefore(row, present);
      row.querySelector('a')!.tabIndex = index === 0 ? 0 : -1;
    }
    this.#rows = rows;
    this.#page = page;
    this.#paint();
    if (hadFocus && !this.#list.contains(document.activeElement)) this.#focus();
    byId('button', 'next').hidden = page.next === undefined;
    byId('button', 'previous').hidden = this.#pageEnds.length === 0;
  }

  #summary(): string {
    const [allowed] = this.#access.allowedPrefixes(this.prefix);
    if (allowed === undefined) return 'This token has no access to these keys.';
    if (allowed !== this.prefix) return 'This token is limited to these prefixes.';
    const before = this.#pageEnds.length * PAGE_ENTRIES;
    return this.#rows.size === 0 ? 'No keys here.' : `Entries ${before + 1} to ${before + this.#rows.size}`;
  }

  #rowOf(kind: 'folder' | 'key', name: string): readonly [id: string, row: HTMLLIElement] {
    const id = `${kind} ${name}`;
    const known = this.#rows.get(id);
    if (known !== undefined) return [id, known];
    const anchor =
      kind === 'key'
        ? link(name, addressOfKey(name), () => this.#listener.onOpen(name))
        : link(name, { prefix: name }, () => {
            void this.#enter(name);
            this.#listener.onPrefix('clicked');
          });
    return [id, element('li', { className: kind }, anchor, element('small', {}))];
  }

  /** Updates what changes without a new listing: the mark of the open key, and the time that keys have left. */
  #paint(): void {
    for (const { key, expires } of this.#page?.keys ?? []) {
      const row = this.#rows.get(`key ${key}`)!;
      row.querySelector('a')!.ariaCurrent = key === this.#openKey ? 'true' : null;
      say(row.querySelector('small')!, expires === undefined ? '' : `${timeLeft(expires)} left`);
    }
  }

  /** Opens a folder or a page of keys, and focuses its first entry. */
  async #enter(prefix: string, pageEnds?: readonly string[]): Promise<void> {
    await this.goTo(prefix, pageEnds);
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
