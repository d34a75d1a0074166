import { countPauseMs } from '../base/count-pause.ts';
import { readableBytes, readableDuration } from '../base/readable-units.ts';
import type { Access, ShownStatus } from './access.ts';
import { byId, say } from './page.ts';

/** An older count shows its age. */
const FRESH_MS_MAX = 5_000;

/** Shows the number of keys and the disk use. A limited token gets only the number of its own keys. */
export class UsageView {
  readonly #access: Access;
  /** The position that the node showed before the last count of the token's own keys. */
  #countedPosition: string | undefined;
  #countDueMs = 0;
  /** The last time at which the shown number was known to be right. */
  #rightMs = 0;

  constructor(access: Access) {
    this.#access = access;
  }

  show(status: ShownStatus): void {
    byId('p', 'disk').hidden = 'token' in status;
    if ('token' in status) return void this.#countOwnKeys(status.positions.visible);
    const { usedBytes, freeBytes } = status.disk;
    this.#showKeyCount(status.keyCount ?? null, Date.now() - (status.keyCountAgeMs ?? 0));
    say(byId('strong', 'disk-used'), readableBytes(usedBytes));
    say(byId('span', 'disk-free'), freeBytes === null ? '' : `, ${readableBytes(freeBytes)} free`);
  }

  /** The count also ages while the node does not answer. */
  showAge(): void {
    const ageMs = Date.now() - this.#rightMs;
    const age = ageMs > FRESH_MS_MAX ? ` (${readableDuration(ageMs)} ago)` : '';
    say(byId('span', 'key-age'), this.#access.isStale ? ' (may be old)' : age);
  }

  async #countOwnKeys(position: string): Promise<void> {
    const beganMs = Date.now();
    if (position === this.#countedPosition) {
      this.#rightMs = beganMs;
      return this.showAge();
    }
    if (beganMs < this.#countDueMs) return;
    // No other count begins while this one runs.
    this.#countDueMs = Infinity;
    const prefixes = this.#access.allowedPrefixes('');
    // After a failure the page shows no number. The list of keys reports the cause.
    const total = await Promise.all(prefixes.map((prefix) => this.#access.db.count({ prefix }))).then(
      (counts) => counts.reduce((sum, count) => sum + count),
      () => null,
    );
    this.#countedPosition = total === null ? undefined : position;
    this.#countDueMs = beganMs + countPauseMs(Date.now() - beganMs, total);
    this.#showKeyCount(total, beganMs, ' for this token');
  }

  #showKeyCount(count: number | null, rightMs: number, remark = ''): void {
    byId('p', 'key-total').hidden = count === null;
    if (count === null) return;
    this.#rightMs = rightMs;
    say(byId('strong', 'key-count'), count.toLocaleString('en'));
    say(byId('span', 'key-unit'), `${count === 1 ? 'key' : 'keys'}${remark}`);
    this.showAge();
  }
}
