import { readableBytes } from '../base/readable-units.ts';
import type { Access, ShownStatus } from './access.ts';
import { byId, say } from './page.ts';

/** The pause after a count, as a multiple of how long the count took. The node counts keys one by one. */
const PAUSE_FACTOR = 200;

/** Shows the number of keys and the disk use. A limited token gets only the number of its own keys. */
export class UsageView {
  readonly #access: Access;
  /** The prefixes that were counted last, and the position that the node showed at that time. */
  #counted: { readonly prefixes: string; readonly position: string } | undefined;
  #countDueMs = 0;

  constructor(access: Access) {
    this.#access = access;
  }

  show(status: ShownStatus): void {
    byId('p', 'disk').hidden = 'token' in status;
    if ('token' in status) return void this.#countOwnKeys(status.positions.visible);
    const { usedBytes, freeBytes } = status.disk;
    this.#counted = undefined;
    showKeyCount(status.keyCount ?? null);
    say(byId('strong', 'disk-used'), readableBytes(usedBytes));
    say(byId('span', 'disk-free'), freeBytes === null ? '' : `, ${readableBytes(freeBytes)} free`);
  }

  async #countOwnKeys(position: string): Promise<void> {
    const prefixes = this.#access.allowedPrefixes('');
    const counting = { prefixes: JSON.stringify(prefixes), position };
    const beganMs = Date.now();
    if (counting.prefixes !== this.#counted?.prefixes) showKeyCount(null);
    else if (position === this.#counted.position || beganMs < this.#countDueMs) return;
    this.#counted = counting;
    // No other count of these prefixes begins while this one runs.
    this.#countDueMs = Infinity;
    // After a failure the page shows no number. The list of keys reports the cause.
    const total = await Promise.all(prefixes.map((prefix) => this.#access.db.count({ prefix }))).then(
      (counts) => counts.reduce((sum, count) => sum + count),
      () => null,
    );
    // The user may have entered another token meanwhile.
    if (this.#counted !== counting) return;
    this.#countDueMs = beganMs + PAUSE_FACTOR * (Date.now() - beganMs);
    showKeyCount(total, ' for this token');
  }
}

function showKeyCount(count: number | null, remark = ''): void {
  byId('p', 'key-total').hidden = count === null;
  if (count === null) return;
  say(byId('strong', 'key-count'), count.toLocaleString('en'));
  say(byId('span', 'key-unit'), `${count === 1 ? 'key' : 'keys'}${remark}`);
}
