/**
 * Delays a write on the primary until it may enter the write queue. A write waits here while:
 * - a gateway could still serve the key's old value from its cache;
 * - a large transaction has locked the key;
 * - the key is reserved for another write that is still being computed, such as a script's (`WriteBarrier`);
 * - an earlier write of the same key is waiting here, so that the two keep their order.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import { type CommitRequest, type KeyLocks, callbacksOf } from '../commit-request.ts';
import type { GroupCommit } from '../group-commit.ts';
import { bytesOf, detached, firstKeyOf, keysOf } from './held-write.ts';

/**
 * The primary has asked a gateway to drop a key from its cache, and the gateway has not yet confirmed that.
 * It may therefore still serve the cached value, at most until `untilMs` on the primary's monotonic clock.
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
   * Returns how many bytes of writes may wait to enter the write queue, for example until gateways have
   * dropped their keys from their caches. Beyond that, a write fails with `overloaded` instead of waiting.
   * Writes that are already in the queue don't count.
   */
  readonly queueBytesMax: () => number;
  /**
   * Returns false if no gateway can have any key in its cache. There is then nothing to invalidate, which
   * saves extracting the keys from each write.
   */
  readonly hasLeasedKeys: () => boolean;
  /**
   * Asks the gateways to drop these keys from their caches before a write. Returns the name and deadline of
   * the gateway that the write may have to wait for longest, or undefined if the write need not wait.
   */
  readonly invalidate: (keys: readonly string[]) => PendingInvalidation | undefined;
}

export interface WriteBarrier {
  /**
   * A barrier holds back new writes to some keys. This promise resolves once the writes from before the
   * barrier have finished, so that the caller can read the keys' latest values.
   */
  readonly ready: Promise<void>;
  /**
   * Lets the writes that this barrier has held back continue. Only the first call has an effect.
   * @param write the caller's own write, which is queued ahead of them.
   */
  end(write?: CommitRequest): void;
}

interface HeldWrite {
  /**
   * The write that is waiting. Undefined if a request is still computing its write, and has added this entry
   * only to make other writes of the same keys wait (see `addBarrier`).
   */
  write: CommitRequest | undefined;
  /**
   * A caller of `addBarrier` blocks other writes of `keys`, so that it can read the keys and then compute its
   * own write. Only such entries have this callback. It is called once, when the keys are no longer cached by
   * a gateway, locked by another transaction, or awaited by an earlier write.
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
 * The `gatewayName` of a write that waits only because another request has locked its key, and not because a
 * gateway must first drop the key from its cache.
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
  /**
   * The callbacks passed to `whenFlushed`, each with the time of that call (`sinceMs`). A callback stays here
   * until all writes that had arrived by that time have entered the write queue.
   */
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
   * Lets the caller read, modify and write these keys without a conflict. Later writes of the keys wait until
   * the caller calls `end` on the returned barrier.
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
   * A write must wait while a gateway caches one of its keys, or while another request blocks one. This
   * method checks all waiting writes, and queues for commit those that no longer have to wait.
   *
   * The check also invalidates each write's keys again, because a gateway may have asked to cache one of them
   * during the wait.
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
   * Returns how long a recent write waited for gateways to drop its keys from their caches. The log of slow
   * requests uses this to explain the delay.
   * @param firstKey the write's first key.
   * @param sinceMs the monotonic time at which the request began. Waits that began earlier are ignored.
   */
  waitOf(firstKey: string, sinceMs: number): InvalidationWait | undefined {
    return this.#pastWaits.find((wait) => wait.firstKey === firstKey && wait.sinceMs >= sinceMs);
  }

  /**
   * Asks the gateways to drop these keys from their caches. Returns what a write of the keys must wait for:
   * - A gateway's name, if that gateway has yet to confirm that it has dropped a key.
   * - `NO_GATEWAY`, if another request has locked one of the keys, or is still computing its new value.
   * - undefined, if the write need not wait.
   *
   * A write that only waits behind an earlier write of the same key inherits its reason for waiting.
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
