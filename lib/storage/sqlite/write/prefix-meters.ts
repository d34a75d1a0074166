/**
 * Keeps the bytes under some prefixes, for quotas and eviction. It runs in the writer's thread, and stores nothing.
 *
 * A prefix is counted once, in key order, in slices between transactions. A transaction adds its changes to
 * the keys that the count has passed; the count will find the others. So the sums are exact without a long read.
 */
import type { Database } from 'better-sqlite3';
import { type KeyBounds, boundsOf } from '../../../protocol/key-range.ts';
import type { PrefixSizes } from '../../table/store.ts';
import { BYTES_FIELD } from '../format/row-columns.ts';

interface Meter {
  bytes: number;
  /** What the open transaction adds to `bytes` if it commits. */
  pendingBytes: number;
  /** The keys that the count has yet to read, or undefined once it has ended. */
  uncounted: KeyBounds | undefined;
}

interface CountedSlice {
  readonly rowCount: number;
  readonly bytes: number;
  readonly lastKey: string | null;
}

const SLICE_ROWS = 4_096;
const COUNT_SLICE = `SELECT count(*) AS rowCount, total(bytes) AS bytes, max(key) AS lastKey FROM (
  SELECT key, ${BYTES_FIELD} AS bytes FROM kv
  WHERE key >= CAST(? AS TEXT) AND key < CAST(? AS TEXT) ORDER BY key LIMIT ?)`;

export class PrefixMeters {
  #meters: ReadonlyMap<string, Meter> = new Map();
  /** The distinct lengths of the prefixes. A key takes one look-up for each, however many prefixes there are. */
  #lengths: readonly number[] = [];

  get isEmpty(): boolean {
    return this.#meters.size === 0;
  }

  get sizes(): PrefixSizes {
    return new Map(
      Array.from(this.#meters, ([prefix, { bytes, uncounted }]) => [
        prefix,
        { bytes, isCounting: uncounted !== undefined },
      ]),
    );
  }

  /** Sets the prefixes. Those that were there before keep their count. */
  choose(prefixes: readonly string[]): void {
    const meterOf = (prefix: string): Meter =>
      this.#meters.get(prefix) ?? { bytes: 0, pendingBytes: 0, uncounted: boundsOf({ prefix }) };
    this.#meters = new Map(prefixes.map((prefix) => [prefix, meterOf(prefix)]));
    this.#lengths = [...new Set(prefixes.map(({ length }) => length))];
  }

  /** Counts about `rowCount` more rows. The prefixes share them, so that a small one waits for no large one. */
  count(database: Database, rowCount = SLICE_ROWS): void {
    const counting = [...this.#meters].filter(([, { uncounted }]) => uncounted !== undefined);
    if (counting.length === 0) return;
    const statement = database.prepare<unknown[], CountedSlice>(COUNT_SLICE);
    const limit = Math.ceil(rowCount / counting.length);
    for (const [prefix, meter] of counting) {
      const slice = statement.get(meter.uncounted!.low, meter.uncounted!.high, limit)!;
      meter.bytes += slice.bytes;
      meter.uncounted = slice.rowCount < limit ? undefined : boundsOf({ prefix, after: slice.lastKey! });
    }
  }

  /** Notes a row's change in the open transaction. `growthBytes` is only called for a key that is counted. */
  note(key: string, growthBytes: () => number): void {
    for (const length of this.#lengths) {
      const meter = length <= key.length ? this.#meters.get(key.slice(0, length)) : undefined;
      if (meter !== undefined && hasCounted(meter, key)) meter.pendingBytes += growthBytes();
    }
  }

  noteCommit(): void {
    for (const meter of this.#meters.values()) {
      meter.bytes += meter.pendingBytes;
      meter.pendingBytes = 0;
    }
  }

  noteRollback(): void {
    for (const meter of this.#meters.values()) meter.pendingBytes = 0;
  }
}

/** SQLite orders keys by their bytes, which JavaScript's order of strings does not. */
function hasCounted({ uncounted }: Meter, key: string): boolean {
  return uncounted === undefined || Buffer.compare(Buffer.from(key), uncounted.low) < 0;
}
