/**
 * Delays writes before they enter the write queue. A write of a key that gateways have cached waits here
 * until no gateway can serve the old value. Later writes of the same keys wait behind it, to keep their
 * order.
 *
 * Writes also wait for the locks of a large transaction, and behind a write barrier, which stands in for a
 * write that is still being computed.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import { type CommitRequest, type KeyLocks, callbacksOf } from '../commit-request.ts';
import type { GroupCommit } from '../group-commit.ts';
import { bytesOf, detached, firstKeyOf, keysOf } from './held-write.ts';

/**
 * An unconfirmed invalidation. The gateway may serve the old value until it confirms, or until the monotonic
 * time `untilMs`.
 */
export interface PendingInvalidation {
  readonly gatewayName: string;
  readonly untilMs: number;
}

/** How long a write has waited for a cache invalidation, and for which gateway. */
export interface InvalidationWait {
  readonly gatewayName: string;
  readonly waitedMs: number;
}

export interface InvalidationGateOptions {
  readonly clock: Clock;
  readonly metrics: Pick<Metrics, 'recallWaits'>;
  readonly groupCommit: Pick<GroupCommit, 'execute' | 'whenFlushed' | 'queueOperations'>;
  /**
   * Returns the size limit of the write queue. The writes that wait in this gate, before they enter that
   * queue, may take the same number of bytes again.
   */
  readonly queueBytesMax: () => number;
  /**
   * Returns false if no gateway can have any key in its cache. There is then nothing to invalidate, which
   * saves extracting the keys from each write.
   */
  readonly hasLeasedKeys: () => boolean;
  /**
   * Asks all gateways to drop these keys from their caches. Returns undefined if no gateway has yet to
   * confirm that. Otherwise returns the pending invalidation with the latest deadline.
   */
  readonly invalidate: (keys: readonly string[]) => PendingInvalidation | undefined;
}

export interface WriteBarrier {
  /** Resolves when all earlier writes of the barrier's keys are visible to reads. */
  readonly ready: Promise<void>;
  /**
   * Removes the write barrier. If `write` is given, it goes ahead of the writes that waited behind the
   * barrier. Only the first call has an effect.
   */
  end(write?: CommitRequest): void;
}

interface HeldWrite {
  /**
   * The waiting write. It is undefined for a write barrier, which blocks keys for a write that is still being
   * computed.
   */
  write: CommitRequest | undefined;
  /**
   * Set only for a write barrier (see `addBarrier`). It is called once, when the barrier's keys are no longer
   * cached by a gateway, locked, or used by an earlier write that is waiting here.
   */
  onFree?: (() => void) | undefined;
  readonly ownLocks: KeyLocks | undefined;
  keys: readonly string[];
  bytes: number;
  readonly sinceMs: number;
  /** The gateway whose cache invalidation this write has most recently waited for. */
  gatewayName: string;
}

interface PastWait extends InvalidationWait, Pick<HeldWrite, 'sinceMs'> {
  readonly firstKey: string | undefined;
}

const PAST_WAITS_MAX = 256;
/**
 * The `gatewayName` of a write that is not waiting for any gateway to invalidate its cache, but only for
 * another request's lock or write barrier.
 */
const NO_GATEWAY = '';

export class InvalidationGate {
  readonly #options: InvalidationGateOptions;
  #held: HeldWrite[] = [];
  #heldBytes = 0;
  /** For each key with waiting writes, the most recent of those writes. */
  readonly #heldKeys = new Map<string, HeldWrite>();
  readonly #locks = new Set<KeyLocks>();
  #timer: Timer | undefined;
  #timerDueMs = Infinity;
  /** The callbacks of `whenFlushed`, each with the time of its call. */
  #flushWaiters: { readonly sinceMs: number; readonly callback: () => void }[] = [];
  readonly #pastWaits: PastWait[] = [];

  constructor(options: InvalidationGateOptions) {
    this.#options = options;
  }

  get holdsWrites(): boolean {
    return this.#held.length > 0;
  }

  /** The number of operations that are in the write queue, or are waiting to enter it. */
  get queueOperations(): number {
    return this.#options.groupCommit.queueOperations + this.#heldKeys.size;
  }

  /** Like `GroupCommit.execute`, but first waits until the write's keys are neither cached nor locked. */
  execute(write: CommitRequest): void {
    const { groupCommit, hasLeasedKeys, clock, queueBytesMax } = this.#options;
    if (!this.holdsWrites && this.#locks.size === 0 && !hasLeasedKeys()) return groupCommit.execute(write);
    const keys = keysOf(write);
    const ownLocks = write.kind === 'plain-set' ? undefined : write.ownLocks;
    const gatewayName = this.#obstacleOf(keys, ownLocks);
    if (gatewayName === undefined) return groupCommit.execute(write);
    const bytes = bytesOf(write);
    if (this.holdsWrites && this.#heldBytes + bytes > queueBytesMax()) {
      const message = `${this.#held.length} writes are waiting for gateways to drop their keys already`;
      return callbacksOf(write).onFailed(new ShiplogError('overloaded', message));
    }
    this.#hold({ write: detached(write), ownLocks, keys, bytes, sinceMs: clock.monotonicMs(), gatewayName });
  }

  /**
   * Sets a write barrier: later writes of these keys wait, while the caller reads the keys and computes its
   * own write.
   */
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
      gatewayName: NO_GATEWAY,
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

  /** Registers a transaction's locks. From now on, other clients' writes of the locked keys wait. */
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

  /**
   * Calls back once every write submitted so far has succeeded or failed. This includes the writes that are
   * still waiting here for a cache invalidation or a lock.
   */
  whenFlushed(callback: () => void): void {
    const { groupCommit, clock } = this.#options;
    if (this.holdsWrites) this.#flushWaiters.push({ sinceMs: clock.monotonicMs(), callback });
    else groupCommit.whenFlushed(callback);
  }

  /**
   * Checks all waiting writes again, and moves those that are no longer blocked to the write queue. The check
   * repeats the invalidation of their keys, in case a gateway has since asked to cache one of them.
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
      const gatewayName = this.#obstacleOf(held.keys, held.ownLocks);
      if (gatewayName !== undefined) this.#hold(Object.assign(held, { gatewayName }));
      else if (held.write !== undefined) this.#release(held.write, held);
      else {
        held.onFree?.();
        this.#hold(Object.assign(held, { gatewayName: NO_GATEWAY, onFree: undefined }));
      }
    }
    const oldestMs = this.#held[0]?.sinceMs ?? Infinity;
    for (const waiter of this.#flushWaiters.splice(0)) {
      if (waiter.sinceMs >= oldestMs) this.#flushWaiters.push(waiter);
      else this.#options.groupCommit.whenFlushed(waiter.callback);
    }
  }

  /**
   * Looks up how long a recent write waited for a cache invalidation. The write is identified by its first
   * key, and by its arrival at or after the monotonic time `sinceMs`.
   */
  waitOf(firstKey: string, sinceMs: number): InvalidationWait | undefined {
    return this.#pastWaits.find((wait) => wait.firstKey === firstKey && wait.sinceMs >= sinceMs);
  }

  /**
   * Asks the gateways to drop these keys from their caches, and returns what a write of the keys must wait
   * for:
   * - a gateway's name, if this write or an earlier one needs that gateway to confirm an invalidation;
   * - `NO_GATEWAY`, if another request has blocked a key with a lock or a write barrier;
   * - undefined, if the write can proceed.
   */
  #obstacleOf(keys: readonly string[], ownLocks: KeyLocks | undefined): string | undefined {
    const open = this.#options.invalidate(keys);
    if (open !== undefined) {
      this.#reviewAt(open.untilMs);
      return open.gatewayName;
    }
    for (const locks of this.#locks) {
      if (locks !== ownLocks && keys.some((key) => locks.isLocked(key))) return NO_GATEWAY;
    }
    // A write normally waits behind earlier writes of its keys. A transaction that holds locks skips them:
    // they may be waiting for its locks, so waiting behind them would deadlock.
    if (ownLocks !== undefined) return undefined;
    const heldKey = this.holdsWrites ? keys.find((key) => this.#heldKeys.has(key)) : undefined;
    return heldKey === undefined ? undefined : this.#heldKeys.get(heldKey)!.gatewayName;
  }

  #hold(held: HeldWrite): void {
    this.#held.push(held);
    this.#heldBytes += held.bytes;
    for (const key of held.keys) this.#heldKeys.set(key, held);
  }

  #release(write: CommitRequest, { keys, sinceMs, gatewayName }: HeldWrite): void {
    const { clock, metrics, groupCommit } = this.#options;
    if (gatewayName === NO_GATEWAY) return groupCommit.execute(write);
    metrics.recallWaits.increment();
    const waitedMs = clock.monotonicMs() - sinceMs;
    this.#pastWaits.push({ firstKey: firstKeyOf(write, keys), sinceMs, waitedMs, gatewayName });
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
}
