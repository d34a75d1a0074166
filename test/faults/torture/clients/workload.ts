/**
 * The load under which faults happen. Each writer writes keys of its own once, and overwrites keys that all
 * writers share. No value is ever written twice.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { MutationRecord } from '../../histories/history-record.ts';
import type { History, Request } from './history.ts';
import { LOCK_PREFIX } from '../checks/lock-check.ts';
import { Load } from './load.ts';
import { WriteClient } from './write-client.ts';

const WRITERS = 32;
const SHARED_KEYS = 100;
/** The shares of deletes and of new keys, by the option `deletes`. The other writes go to shared keys. */
const MIXES = {
  own: { deleteShare: 0.1, ownShare: 0.45 },
  'nearly-all-own': { deleteShare: 0.35, ownShare: 0.2 },
  shared: { deleteShare: 0.15, ownShare: 0.5 },
} as const;
const LOCK_RACE_INTERVAL_MS = 50;
const SHOWN_TIMEOUT_MS = 30_000;
const POLL_INTERVAL_MS = 5;

export interface WorkloadOptions {
  /** The writers are spread evenly over these URLs. */
  readonly urls: readonly string[];
  /** Keeps each writer at its URL. By default, it goes on with the next when a write fails. */
  readonly isPinned?: boolean;
  /**
   * Says which keys the writers delete. By default they delete their own, once each, so that every write can
   * be told from all others in a log. With `nearly-all-own`, they delete so many that the table stays small.
   * Shared keys are deleted and written again and again.
   */
  readonly deletes?: keyof typeof MIXES;
  /** Each write asks for this level, or else gets the node's default, which is `local` without an arbiter. */
  readonly ack?: 1 | 'local' | 'step';
  /**
   * Faults may cut the primary off from all replicas. What it answers then promises nothing, and counts as
   * unknown.
   */
  readonly mayBeAlone?: boolean;
  readonly history: History;
  readonly random: SeededRandom;
  /** After each put that was acknowledged; the writer waits for it. */
  readonly onAcknowledged?: (write: MutationRecord) => Promise<void>;
}

export class Workload {
  readonly #options: WorkloadOptions;
  readonly #counters = new Map<string, number>();

  constructor(options: WorkloadOptions) {
    this.#options = options;
  }

  static get sharedKeys(): readonly string[] {
    return Array.from({ length: SHARED_KEYS }, (_, index) => `shared-${index}`);
  }

  start(round: number): Load {
    const load = new Load();
    for (let writer = 0; writer < WRITERS; writer += 1) load.add(this.#runWriter(load, round, writer));
    return load;
  }

  /**
   * Asks all nodes at once for a new lock, at a fixed interval, until the load stops. Two primaries would both
   * grant it. No race waits for an earlier one, so the races also show when the cluster takes writes again
   * while all other writers wait for a node that hangs.
   */
  startLockRaces(load: Load, round: number): void {
    load.add(this.#runLockRaces(load, round));
  }

  /**
   * One more write, through one node. Resolves when that node shows it; whoever waits for its answer is
   * `load`.
   * @throws Error when that takes too long.
   */
  async writeThrough(url: string, load: Load, round: number): Promise<void> {
    const { random } = this.#options;
    const key = `through-${round}`;
    const record = this.#begin(round, { clientId: key, nodeId: url, key, value: padded(`${key}:`, random) });
    load.add(this.#write(this.#clientOf(url), record, load));
    const reader = new WriteClient(url, 1);
    const deadlineMs = performance.now() + SHOWN_TIMEOUT_MS;
    try {
      while ((await reader.read(key)).value === null) {
        if (performance.now() > deadlineMs) {
          throw new Error(`${url} does not show a write after ${SHOWN_TIMEOUT_MS} ms`);
        }
        await sleep(POLL_INTERVAL_MS);
      }
    } finally {
      reader.close();
    }
  }

  async #runLockRaces(load: Load, round: number): Promise<void> {
    const attempts: Promise<void>[] = [];
    for (let race = 0; !load.isStopping; race += 1) {
      const key = `${LOCK_PREFIX}${round}-${race}`;
      attempts.push(...this.#options.urls.map((url) => this.#askForLock(url, key, round)));
      await sleep(LOCK_RACE_INTERVAL_MS);
    }
    await Promise.all(attempts);
  }

  async #askForLock(url: string, key: string, round: number): Promise<void> {
    const { history, onAcknowledged } = this.#options;
    const client = this.#clientOf(url);
    const value = `${key}:${url}`;
    const record = this.#begin(round, { clientId: value, nodeId: url, key, value });
    history.end(record, await client.create(key, value));
    client.close();
    if (record.outcome === 'ok') await onAcknowledged?.(record);
  }

  async #write(client: WriteClient, record: MutationRecord, load: Load): Promise<void> {
    const answer = await client.write(record.key, record.value);
    this.#options.history.end(record, answer);
    load.count(answer);
    client.close();
  }

  async #runWriter(load: Load, round: number, writer: number): Promise<void> {
    const { urls, isPinned = false, mayBeAlone = false, history, random, onAcknowledged } = this.#options;
    const clients = urls.map((url) => this.#clientOf(url));
    const clientId = `writer ${writer} of round ${round}`;
    const ownKeys: string[] = [];
    let home = writer % clients.length;
    for (let count = 0; !load.isStopping; count += 1) {
      const { key, value } = this.#nextWrite(`own-${round}-${writer}-${count}`, ownKeys);
      const record = this.#begin(round, { clientId, nodeId: urls[home]!, key, value });
      const said = await clients[home]!.write(key, value);
      const answer =
        mayBeAlone && (said.isAlone === true || said.outcome === 'position-lost')
          ? { ...said, outcome: 'unknown' as const, position: null }
          : said;
      history.end(record, answer);
      load.count(answer);
      if (answer.outcome !== 'ok' && answer.outcome !== 'not-found') {
        if (!isPinned) home = (home + 1) % clients.length;
        await sleep(load.refusedPauseMs);
        continue;
      }
      if (answer.outcome === 'ok' && record.value !== null) {
        if (record.key.startsWith('own-')) ownKeys.push(record.key);
        await onAcknowledged?.(record);
      }
      await load.pause(random);
    }
    for (const client of clients) client.close();
  }

  #begin(round: number, request: Omit<Request, 'ackAsked'>): MutationRecord {
    const { history, ack = 'local' } = this.#options;
    return history.begin(round, { ...request, ackAsked: ack });
  }

  #clientOf(url: string): WriteClient {
    const { ack } = this.#options;
    return new WriteClient(url, 1, ack === undefined ? '' : `?ack=${ack}`);
  }

  #nextWrite(ownKey: string, ownKeys: string[]): { readonly key: string; readonly value: string | null } {
    const { random, deletes = 'own' } = this.#options;
    const { deleteShare, ownShare } = MIXES[deletes];
    const sharedKey = (): string => `shared-${random.below(SHARED_KEYS)}`;
    const draw = random.uniform();
    if (draw < deleteShare && deletes === 'shared') return { key: sharedKey(), value: null };
    if (draw < deleteShare && ownKeys.length > 0) {
      // Taken from the list at once: whatever comes of the delete, there is no second one.
      const [key] = ownKeys.splice(random.below(ownKeys.length), 1);
      return { key: key!, value: null };
    }
    if (draw < deleteShare + ownShare) return { key: ownKey, value: padded(`${ownKey}:`, random) };
    const key = sharedKey();
    const counter = (this.#counters.get(key) ?? 0) + 1;
    this.#counters.set(key, counter);
    return { key, value: padded(`${key}:${counter}:`, random) };
  }
}

/** Mostly small, now and then larger than a page of SQLite, seldom larger than a whole segment. */
function padded(start: string, random: SeededRandom): string {
  const draw = random.uniform();
  const length = draw < 0.002 ? 70_000 : draw < 0.02 ? 6_000 : random.below(200);
  return start + 'x'.repeat(length);
}
