/** Counts the keys of all databases for INFO. Many clients send INFO at each connect, so it must be cheap. */
import { type Clock, sleep } from '../../../env/time/clock.ts';
import type { Database } from './database.ts';
import type { Databases } from './databases.ts';

export interface KeyspaceCount {
  readonly keyCount: number;
  /** The number of keys with a TTL. Like `meanTtlMs`, it is estimated from the first page of keys. */
  readonly expiringCount: number;
  readonly meanTtlMs: number;
}

const SAMPLE_KEYS = 1_000;
const PAUSE_MS_MIN = 1_000;
/** The pause after a count, as a multiple of its duration. It limits the load on the nodes. */
const PAUSE_FACTOR = 50;
const WAIT_MS_MAX = 250;
const OVERDUE_MS_MAX = 30_000;

export class KeyspaceCensus {
  readonly #clock: Clock;
  readonly #databases: Databases;
  #counts: ReadonlyMap<number, KeyspaceCount> = new Map();
  #dueMs = -Infinity;

  constructor(clock: Clock, databases: Databases) {
    this.#clock = clock;
    this.#databases = databases;
  }

  /**
   * Returns the cached key counts by database number, and starts a refresh if one is due. It waits briefly
   * for the refresh if `mayWait` is true, or if the cached counts are very old.
   */
  async counts({ mayWait }: { readonly mayWait: boolean }): Promise<ReadonlyMap<number, KeyspaceCount>> {
    const overdueMs = this.#clock.monotonicMs() - this.#dueMs;
    if (overdueMs < 0) return this.#counts;
    const refreshing = this.#refresh();
    if (mayWait || overdueMs > OVERDUE_MS_MAX) {
      await Promise.race([refreshing, sleep(this.#clock, WAIT_MS_MAX)]);
    }
    return this.#counts;
  }

  async #refresh(): Promise<void> {
    const startMs = this.#clock.monotonicMs();
    this.#dueMs = Infinity;
    // INFO must work during an outage and with a restricted token, so a failure keeps the previous result.
    const indexes = await this.#databases.usedIndexes({}).catch(() => [...this.#counts.keys()]);
    const counts = new Map<number, KeyspaceCount>();
    let hasCounted = false;
    // Count one database at a time, so that the connections to the nodes stay free for commands.
    for (const index of indexes) {
      const count = await countKeys(this.#databases.get(index)).catch(() => undefined);
      counts.set(index, count ?? this.#counts.get(index) ?? NO_KEYS);
      hasCounted ||= count !== undefined;
    }
    this.#counts = counts;
    const endMs = this.#clock.monotonicMs();
    this.#dueMs = endMs + Math.max(PAUSE_MS_MIN, hasCounted ? PAUSE_FACTOR * (endMs - startMs) : 0);
  }
}

const NO_KEYS: KeyspaceCount = { keyCount: 0, expiringCount: 0, meanTtlMs: 0 };

async function countKeys(database: Database): Promise<KeyspaceCount> {
  const { keys, next } = await database.page({ limit: SAMPLE_KEYS });
  if (keys.length === 0) return NO_KEYS;
  const keyCount = next === undefined ? keys.length : await database.count({});
  const nowMs = await database.cluster.nowMs();
  const ttlsMs = keys.flatMap(({ expires }) => (expires === undefined ? [] : Date.parse(expires) - nowMs));
  const totalTtlMs = ttlsMs.reduce((sum, ttlMs) => sum + Math.max(0, ttlMs), 0);
  return {
    keyCount,
    expiringCount: Math.round((keyCount * ttlsMs.length) / keys.length),
    meanTtlMs: Math.round(totalTtlMs / Math.max(1, ttlsMs.length)),
  };
}
