/**
 * Orders the primary's writes by key. It holds a write back, before the group commit, while one of its keys is:
 * - leased: a remote cache may serve its value, until the cache confirms an invalidation or its lease ends;
 * - locked by a transaction that spans several requests;
 * - behind a barrier, whose owner is reading the key to compute its own write;
 * - awaited by an earlier write, so that the two keep their order.
 *
 * Writes of other keys pass. A fifth kind of lock, the *reservation*, is advisory: it waits only for earlier
 * reservations, and holds no write back. README.md has the invariants.
 */
import { ShiplogError, expectedError } from '../../base/errors.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import { type CommitRequest, type KeyLocks, callbacksOf } from '../commit-request.ts';
import type { GroupCommit } from '../group-commit.ts';
import { bytesOf, detached, firstKeyOf, keysOf } from './held-write.ts';

export interface LockTableOptions {
  readonly clock: Clock;
  readonly metrics: Pick<Metrics, 'recallWaits'>;
  readonly groupCommit: Pick<GroupCommit, 'execute' | 'whenFlushed' | 'queueOperations'>;
  /** Limits the held writes. Those in the group commit's queue don't count. */
  readonly queueBytesMax: () => number;
}

/** The leases of remote caches. Their granter calls `review` when a cache has dropped keys. */
export interface KeyLeases {
  readonly hasLeasedKeys: boolean;
  /** Tells the caches to drop these keys. Returns the unconfirmed invalidation whose lease ends last. */
  invalidate(keys: readonly string[]): PendingInvalidation | undefined;
}

export interface PendingInvalidation {
  readonly cacheName: string;
  /** The monotonic time at which the cache's lease ends. */
  readonly untilMs: number;
}

export interface InvalidationWait {
  readonly cacheName: string;
  readonly waitedMs: number;
}

export interface WriteBarrier {
  /** Resolves when the writes from before the barrier are visible. */
  readonly ready: Promise<void>;
  /**
   * Releases the writes behind the barrier. Only the first call has an effect.
   * @param write the owner's write, which is queued ahead of them.
   */
  end(write?: CommitRequest): void;
}

export interface KeyReservation {
  /** The time of the first renewal, which marks the reservation of a long transaction. */
  renewedMs?: number;
  /**
   * Adds keys. If another client holds or awaits one of them, it ends the reservation and returns false,
   * because waiting while holding keys could deadlock.
   */
  extend(keys: readonly string[]): boolean;
  /** Passes the keys to the next waiting clients. Only the first call has an effect. */
  end(): void;
}

interface QueuedReservation extends KeyReservation {
  readonly keys: Set<string>;
  /** Set only while the client waits. */
  onFree?: (() => void) | undefined;
}

/** What a write waits for. A barrier counts as a lock. */
type Obstacle = PendingInvalidation | 'lock';

interface HeldWrite {
  /** Undefined for a barrier whose owner has no write yet. */
  write: CommitRequest | undefined;
  /** A barrier's callback. It is called once, when nothing is ahead of the barrier. */
  onFree?: (() => void) | undefined;
  readonly ownLocks: KeyLocks | undefined;
  keys: readonly string[];
  bytes: number;
  readonly sinceMs: number;
  obstacle: Obstacle;
}

interface PastWait extends InvalidationWait, Pick<HeldWrite, 'sinceMs'> {
  readonly firstKey: string | undefined;
}

const PAST_WAITS_MAX = 256;
const RESERVATIONS_MAX = 4_096;
/** Stays below the 2 s after which a client considers a node unresponsive. */
const RESERVATION_WAIT_MS_MAX = 1_500;

export class LockTable {
  readonly #options: LockTableOptions;
  #held: HeldWrite[] = [];
  #heldBytes = 0;
  /** The last held write of each key. */
  readonly #heldKeys = new Map<string, HeldWrite>();
  readonly #reservations = new Set<QueuedReservation>();
  /** Each key's reservations, oldest first. One is granted while it is the first of all its keys. */
  readonly #reservedKeys = new Map<string, QueuedReservation[]>();
  readonly #locks = new Set<KeyLocks>();
  #leases: KeyLeases | undefined;
  #timer: Timer | undefined;
  #timerDueMs = Infinity;
  /** Each waits for the held writes that had arrived by `sinceMs`. */
  #flushWaiters: { readonly sinceMs: number; readonly callback: () => void }[] = [];
  readonly #pastWaits: PastWait[] = [];

  constructor(options: LockTableOptions) {
    this.#options = options;
  }

  get holdsWrites(): boolean {
    return this.#held.length > 0;
  }

  /** The number of operations that are in the write queue, or are waiting to enter it. */
  get queueOperations(): number {
    return this.#options.groupCommit.queueOperations + this.#heldKeys.size;
  }

  /** Like `GroupCommit.execute`, but first waits until the keys are free. */
  execute(write: CommitRequest): void {
    const { groupCommit, clock, queueBytesMax } = this.#options;
    const areAllFree = !this.holdsWrites && this.#locks.size === 0 && this.#leases?.hasLeasedKeys !== true;
    if (areAllFree) return groupCommit.execute(write);
    const keys = keysOf(write);
    const ownLocks = write.kind === 'plain-set' ? undefined : write.ownLocks;
    const obstacle = this.#obstacleOf(keys, ownLocks);
    if (obstacle === undefined) return groupCommit.execute(write);
    const bytes = bytesOf(write);
    if (this.holdsWrites && this.#heldBytes + bytes > queueBytesMax()) {
      const cause =
        obstacle === 'lock'
          ? 'a transaction has locked the key'
          : `the key is in the cache of ${obstacle.cacheName}`;
      const message = `${cause}, and ${this.#held.length} writes are waiting for their keys already`;
      return callbacksOf(write).onFailed(new ShiplogError('overloaded', message));
    }
    this.#hold({ write: detached(write), ownLocks, keys, bytes, sinceMs: clock.monotonicMs(), obstacle });
  }

  /** Holds later writes of these keys back, for a read-modify-write without a conflict. */
  addBarrier(keys: readonly string[], ownLocks?: KeyLocks): WriteBarrier {
    const { clock, groupCommit } = this.#options;
    const { promise: ready, resolve } = Promise.withResolvers<void>();
    const onFree = (): void => groupCommit.whenFlushed(resolve);
    const sinceMs = clock.monotonicMs();
    const entry: HeldWrite = {
      write: undefined,
      onFree,
      ownLocks,
      keys,
      bytes: 0,
      sinceMs,
      obstacle: 'lock',
    };
    this.#held.push(entry);
    this.review();
    const end = (write?: CommitRequest): void => {
      if (entry.write !== undefined || !this.#held.includes(entry)) return;
      if (write === undefined) this.#held = this.#held.filter((held) => held !== entry);
      else Object.assign(entry, { write, keys: [...keys, ...keysOf(write)], bytes: bytesOf(write) });
      this.#reviewAll();
    };
    return { ready, end };
  }

  /**
   * Waits until all the keys can be reserved together. Resolves with undefined after a timeout, or if there
   * are too many reservations. The caller then proceeds without one.
   * @throws ShiplogError `overloaded` if the wait times out behind a renewed reservation, whose long
   * transaction would fail if the write went ahead.
   */
  async reserve(keys: readonly string[]): Promise<KeyReservation | undefined> {
    if (this.#reservations.size >= RESERVATIONS_MAX) return undefined;
    const reservation: QueuedReservation = {
      keys: new Set(),
      extend: (further) => {
        const isTaken = further.some((key) => !reservation.keys.has(key) && this.isReserved(key));
        if (isTaken) reservation.end();
        else this.#enqueue(reservation, further);
        return !isTaken;
      },
      end: () => this.#dequeue(reservation),
    };
    this.#enqueue(reservation, keys);
    if (this.#isFirst(reservation)) return reservation;
    return new Promise((resolve, reject) => {
      const timer = this.#options.clock.setTimer(RESERVATION_WAIT_MS_MAX, () => {
        const isBehindLongWork = keys.some((key) => this.#reservedKeys.get(key)![0]!.renewedMs !== undefined);
        reservation.end();
        if (!isBehindLongWork) return resolve(undefined);
        reject(expectedError('overloaded', 'nothing was written: a long transaction has the key; try again'));
      });
      reservation.onFree = () => {
        reservation.onFree = undefined;
        timer.cancel();
        resolve(reservation);
      };
    });
  }

  /** Returns true if a client holds or awaits a reservation of this key. */
  isReserved(key: string): boolean {
    return this.#reservedKeys.has(key);
  }

  setLeases(leases: KeyLeases): void {
    this.#leases = leases;
  }

  addLocks(locks: KeyLocks): void {
    this.#locks.add(locks);
  }

  removeLocks(locks: KeyLocks): void {
    this.#locks.delete(locks);
    this.review();
  }

  isLocked(key: string): boolean {
    return this.#locks.values().some((locks) => locks.isLocked(key));
  }

  /** Like `GroupCommit.whenFlushed`, but also waits for the held writes. */
  whenFlushed(callback: () => void): void {
    const { groupCommit, clock } = this.#options;
    if (this.holdsWrites) this.#flushWaiters.push({ sinceMs: clock.monotonicMs(), callback });
    else groupCommit.whenFlushed(callback);
  }

  /**
   * Releases the writes whose keys are free. It invalidates their keys again, because a cache may have asked
   * for one during the wait.
   */
  review(): void {
    if (this.holdsWrites) this.#reviewAll();
  }

  #reviewAll(): void {
    const reviewed = this.#held;
    this.#held = [];
    this.#heldBytes = 0;
    this.#heldKeys.clear();
    for (const held of reviewed) {
      const obstacle = this.#obstacleOf(held.keys, held.ownLocks);
      if (obstacle !== undefined) this.#hold(Object.assign(held, { obstacle }));
      else if (held.write !== undefined) this.#release(held.write, held);
      else {
        held.onFree?.();
        this.#hold(Object.assign(held, { obstacle: 'lock', onFree: undefined }));
      }
    }
    const oldestMs = this.#held[0]?.sinceMs ?? Infinity;
    for (const waiter of this.#flushWaiters.splice(0)) {
      if (waiter.sinceMs >= oldestMs) this.#flushWaiters.push(waiter);
      else this.#options.groupCommit.whenFlushed(waiter.callback);
    }
  }

  /** Explains a slow write, which arrived at the monotonic time `sinceMs`. */
  waitOf(firstKey: string, sinceMs: number): InvalidationWait | undefined {
    return this.#pastWaits.find((wait) => wait.firstKey === firstKey && wait.sinceMs >= sinceMs);
  }

  /** Invalidates the keys. A write that only waits behind an earlier one inherits that one's obstacle. */
  #obstacleOf(keys: readonly string[], ownLocks: KeyLocks | undefined): Obstacle | undefined {
    const open = this.#leases?.invalidate(keys);
    if (open !== undefined) {
      this.#reviewAt(open.untilMs);
      return open;
    }
    for (const locks of this.#locks) {
      if (locks !== ownLocks && keys.some((key) => locks.isLocked(key))) return 'lock';
    }
    // A transaction overtakes the held writes. They may be waiting for its locks, which would deadlock.
    if (ownLocks !== undefined) return undefined;
    const heldKey = this.holdsWrites ? keys.find((key) => this.#heldKeys.has(key)) : undefined;
    return heldKey === undefined ? undefined : this.#heldKeys.get(heldKey)!.obstacle;
  }

  #hold(held: HeldWrite): void {
    this.#held.push(held);
    this.#heldBytes += held.bytes;
    for (const key of held.keys) this.#heldKeys.set(key, held);
  }

  #release(write: CommitRequest, { keys, sinceMs, obstacle }: HeldWrite): void {
    const { clock, metrics, groupCommit } = this.#options;
    if (obstacle === 'lock') return groupCommit.execute(write);
    metrics.recallWaits.increment();
    const waitedMs = clock.monotonicMs() - sinceMs;
    this.#pastWaits.push({
      firstKey: firstKeyOf(write, keys),
      sinceMs,
      waitedMs,
      cacheName: obstacle.cacheName,
    });
    if (this.#pastWaits.length > PAST_WAITS_MAX) this.#pastWaits.shift();
    groupCommit.execute(write);
  }

  #reviewAt(dueMs: number): void {
    if (dueMs >= this.#timerDueMs) return;
    const { clock } = this.#options;
    this.#timer?.cancel();
    this.#timerDueMs = dueMs;
    this.#timer = clock.setTimer(Math.ceil(dueMs - clock.monotonicMs()), () => {
      this.#timerDueMs = Infinity;
      this.review();
    });
  }

  #enqueue(reservation: QueuedReservation, keys: readonly string[]): void {
    this.#reservations.add(reservation);
    for (const key of keys) {
      if (reservation.keys.has(key)) continue;
      reservation.keys.add(key);
      const queue = this.#reservedKeys.get(key);
      if (queue === undefined) this.#reservedKeys.set(key, [reservation]);
      else queue.push(reservation);
    }
  }

  #dequeue(reservation: QueuedReservation): void {
    if (!this.#reservations.delete(reservation)) return;
    for (const key of reservation.keys) {
      const queue = this.#reservedKeys.get(key)!;
      queue.splice(queue.indexOf(reservation), 1);
      const [next] = queue;
      if (next === undefined) this.#reservedKeys.delete(key);
      else if (next.onFree !== undefined && this.#isFirst(next)) next.onFree();
    }
  }

  #isFirst(reservation: QueuedReservation): boolean {
    return reservation.keys.values().every((key) => this.#reservedKeys.get(key)![0] === reservation);
  }
}
