/**
 * Keeps a queue of waiters (blocked commands) for each key, and decides which to try again when a key is
 * written. lib/redis/gateway/blocking/README.md explains the design.
 */
import type { Gauge } from '../../../../env/observe/metrics.ts';
import type { Clock } from '../../../../env/time/clock.ts';
import type { Bytes } from '../../../evaluator/resp/reply.ts';
import { OperationCursor } from '../../../../protocol/operation-codec.ts';
import type { Batch } from '../../../../protocol/operation.ts';
import type { Engine } from '../../../../storage/engine.ts';
import type { QueueActivity } from '../../../queue-monitor/queue-activity.ts';
import { REDIS_LIMITS } from '../limits.ts';
import type { RedisCall } from '../redis-call.ts';
import type { BatchScheduler } from '../batch-scheduler.ts';
import { RegisteredWaiter } from './registered-waiter.ts';

/** The delay before a waiter whose evaluation failed is tried again. */
const RETRY_MS = 250;

export class WaitQueues {
  readonly #clock: Clock;
  readonly #scheduler: Pick<BatchScheduler<RedisCall>, 'add' | 'addFirst'>;
  readonly #registrationCount: Gauge;
  readonly #activity: QueueActivity;
  /** The wait queue of each stored key, oldest waiter first. */
  readonly #waitQueues = new Map<string, RegisteredWaiter[]>();

  constructor(
    clock: Clock,
    scheduler: Pick<BatchScheduler<RedisCall>, 'add' | 'addFirst'>,
    registrationCount: Gauge,
    activity: QueueActivity,
  ) {
    this.#activity = activity;
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#registrationCount = registrationCount;
  }

  /**
   * Queues a waiter under each of its keys until it is answered. Schedules it at once if one of its keys may
   * exist, if an earlier attempt may have committed, or if it is an XREADGROUP.
   */
  enter(waiter: RegisteredWaiter, engine: Engine): void {
    this.#registrationCount.add(1);
    for (const key of waiter.waitQueueKeys) {
      const waitQueue = this.#waitQueues.get(key) ?? [];
      waitQueue.splice(waitQueue.findLastIndex(({ sinceMs }) => sinceMs <= waiter.sinceMs) + 1, 0, waiter);
      this.#waitQueues.set(key, waitQueue);
      this.#activity.noteWaitQueue(key, waiter.blocking.type, waitQueue);
    }
    waiter.onAnswered = () => this.#leave(waiter);
    const mayHaveReply = waiter.mayHaveRecord || waiter.blocking.delivers === true;
    if (!mayHaveReply && areMissing(waiter.waitQueueKeys, engine)) return waiter.noteWaiting();
    if (waiter.wake()) this.#scheduler.add(waiter);
  }

  /** Resumes a suspended waiter, and retries it in case elements have arrived meanwhile. */
  resume(waiter: RegisteredWaiter): void {
    if (!waiter.isSuspended) return;
    waiter.resume();
    this.#makeDue(waiter);
  }

  /** Wakes the waiters on the keys that a commit has changed, whether through Redis or the HTTP API. */
  noteCommit(batches: readonly Batch[]): void {
    if (this.#waitQueues.size === 0) return;
    for (const { payload } of batches) {
      for (const operation = new OperationCursor(payload); operation.next();) {
        if (!operation.isData) continue;
        const isDelete = !operation.isPut && !operation.isRenewal;
        const key = payload.toString('utf8', operation.keyStart, operation.valueStart);
        for (const waiter of this.#waitQueues.get(key) ?? []) {
          if (!isDelete || waiter.blocking.delivers) this.#makeDue(waiter);
        }
      }
    }
  }

  /** Returns a call's keys and those of the waiters that it may unblock, such as a BLMOVE's destination. */
  keysOf({ queueKeys }: RedisCall): readonly string[] {
    if (!queueKeys.some((key) => this.#waitQueues.has(key))) return queueKeys;
    const keys = new Set(queueKeys);
    const waiters = new Set<RegisteredWaiter>();
    for (const key of keys) {
      for (const waiter of this.#waitQueues.get(key) ?? []) {
        if (waiters.add(waiter).size > REDIS_LIMITS.batchedWaitersMax) return [...keys];
        for (const each of waiter.queueKeys) keys.add(each);
      }
    }
    return [...keys];
  }

  /**
   * Runs `members` together with the waiters on their keys, so that a push and its pop share a commit.
   * @param run receives the ordinary calls first, and then the waiters, oldest first.
   */
  async runBatch(
    members: readonly RedisCall[],
    keys: ReadonlySet<string>,
    run: (calls: readonly RedisCall[]) => Promise<void>,
  ): Promise<void> {
    const servedKeys = this.#waitersFor(members, keys);
    if (servedKeys.size === 0) return run(members);
    const waiters = [...servedKeys.keys()].sort((one, other) => one.sinceMs - other.sinceMs);
    for (const waiter of waiters) waiter.enterBatch(servedKeys.get(waiter)!);
    await run([...members.filter((call) => !(call instanceof RegisteredWaiter)), ...waiters]);
    for (const waiter of waiters) this.#leaveBatch(waiter);
  }

  /**
   * Selects the waiters that join a batch, each with the keys from which it may pop. In each queue, selection
   * stops at the first waiter that can't join, so that newer ones don't overtake it.
   */
  #waitersFor(
    members: readonly RedisCall[],
    keys: ReadonlySet<string>,
  ): Map<RegisteredWaiter, readonly Bytes[]> {
    const due = members.filter((call) => call instanceof RegisteredWaiter);
    const batchedWaiters = new Map<RegisteredWaiter, Set<string>>();
    const mayJoin = (waiter: RegisteredWaiter): boolean =>
      !waiter.isScheduled &&
      batchedWaiters.size < REDIS_LIMITS.batchedWaitersMax &&
      waiter.mayShareWith(members[0]!) &&
      waiter.queueKeys.every((key) => keys.has(key));
    for (const key of keys) {
      for (const waiter of this.#waitQueues.get(key) ?? []) {
        if (waiter.isSuspended || due.includes(waiter)) continue;
        if (!batchedWaiters.has(waiter) && !mayJoin(waiter)) break;
        batchedWaiters.set(waiter, (batchedWaiters.get(waiter) ?? new Set()).add(key));
      }
    }
    const servedKeys = new Map<RegisteredWaiter, readonly Bytes[]>(
      due.map((waiter) => [waiter, waiter.blocking.keys]),
    );
    for (const [waiter, storedKeys] of batchedWaiters) {
      const isAtFront = (key: Bytes): boolean => storedKeys.has(waiter.layout.storedKey(key));
      servedKeys.set(waiter, waiter.blocking.keys.filter(isAtFront));
    }
    return servedKeys;
  }

  #leaveBatch(waiter: RegisteredWaiter): void {
    waiter.leaveBatch();
    if (waiter.needsRetry) this.#clock.setTimer(RETRY_MS, () => this.#makeDue(waiter));
  }

  #makeDue(waiter: RegisteredWaiter): void {
    if (waiter.wake()) this.#scheduler.addFirst(waiter);
  }

  #leave(waiter: RegisteredWaiter): void {
    this.#registrationCount.add(-1);
    for (const key of waiter.waitQueueKeys) {
      const waitQueue = this.#waitQueues.get(key)!;
      waitQueue.splice(waitQueue.indexOf(waiter), 1);
      if (waitQueue.length === 0) this.#waitQueues.delete(key);
      this.#activity.noteWaitQueue(key, waiter.blocking.type, waitQueue);
    }
  }
}

/** Returns true if none of the keys exists. Returns false if finding out would need a disk read. */
function areMissing(keys: readonly string[], engine: Engine): boolean {
  const prefetching = engine.prefetchFromDisk(keys);
  prefetching?.catch(() => {});
  return prefetching === undefined && keys.every((key) => engine.table.get(key) === undefined);
}
