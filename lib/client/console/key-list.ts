import type { Access } from './access.ts';
import { byId, element, keyButton, say } from './page.ts';

const PAGE_ENTRIES = 100;

/** Shows one page of keys, and groups keys into folders at each `/`. */
export class KeyList {
  /**
   * The prefix whose keys are listed. The search field can't be the only place that holds the prefix, because
   * an input element drops line breaks, which a key may contain.
   */
  prefix = '';
  readonly #access: Access;
  readonly #open: (key: string) => void;
  readonly #input = byId('input', 'prefix');
  readonly #list = byId('ul', 'keys');
  /** The last key of each page that precedes the page being shown. The Previous button uses them. */
  #pageEnds: readonly string[] = [];
  #next: string | undefined;
  #asking = new AbortController();

  constructor(access: Access, open: (key: string) => void) {
    this.#access = access;
    this.#open = open;
    this.#input.addEventListener('input', () => void this.#goTo(this.#input.value));
    byId('button', 'up').addEventListener(
      'click',
      () => void this.#goTo(this.prefix.replace(/[^/]*\/?$/, '')),
    );
    byId('button', 'refresh').addEventListener('click', () => void this.refresh());
    byId('button', 'next').addEventListener(
      'click',
      () => void this.#enter(this.prefix, [...new Set([...this.#pageEnds, this.#next!])]),
    );
    byId('button', 'previous').addEventListener(
      'click',
      () => void this.#enter(this.prefix, this.#pageEnds.slice(0, -1)),
    );
    this.#list.addEventListener('keydown', (event) => this.#move(event));
  }

  async refresh(): Promise<void> {
    const note = byId('p', 'keys-note');
    this.#asking.abort();
    const { signal } = (this.#asking = new AbortController());
    try {
      const {
        keys,
        prefixes = [],
        next,
      } = await this.#access.db.page({
        prefix: this.prefix,
        delimiter: '/',
        limit: PAGE_ENTRIES,
        after: this.#pageEnds.at(-1),
        signal,
      });
      const buttons = [
        ...prefixes.map((prefix) => keyButton(prefix, () => void this.#enter(prefix), 'first')),
        ...keys.map(({ key }) => keyButton(key, () => this.#open(key))),
      ];
      for (const button of buttons.slice(1)) button.tabIndex = -1;
      this.#list.replaceChildren(...buttons.map((button) => element('li', {}, button)));
      this.#next = next;
      byId('button', 'next').hidden = next === undefined;
      byId('button', 'previous').hidden = this.#pageEnds.length === 0;
      const before = this.#pageEnds.length * PAGE_ENTRIES;
      say(
        note,
        buttons.length === 0 ? 'No keys here.' : `Entries ${before + 1} to ${before + buttons.length}`,
      );
    } catch (error) {
      if (!signal.aborted) this.#access.report(note, error);
    }
  }

  async #goTo(prefix: string, pageEnds: readonly string[] = []): Promise<void> {
    this.prefix = this.#input.value = prefix;
    this.#pageEnds = pageEnds;
    await this.refresh();
    this.#list.scrollTop = 0;
  }

  /**
   * Opens a folder or a page of keys, and focuses its first entry. The focus would otherwise be lost, because
   * the new list replaces the button that the user pressed.
   */
  async #enter(prefix: string, pageEnds?: readonly string[]): Promise<void> {
    await this.#goTo(prefix, pageEnds);
    (this.#list.querySelector('button') ?? this.#input).focus();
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
    neighbour.querySelector('button')!.focus();
  }
}
