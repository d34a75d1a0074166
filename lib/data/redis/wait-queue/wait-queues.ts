/**
 * Keeps a queue of registered waiters (blocked commands) for each key, and decides which waiters an
 * evaluation batch serves. lib/redis/blocking/README.md explains the design.
 */
import type { Gauge } from '../../../env/observe/metrics.ts';
import type { Clock } from '../../../env/time/clock.ts';
import type { Bytes } from '../../../evaluator/resp/reply.ts';
import { OperationCursor } from '../../../protocol/operation-codec.ts';
import type { Batch } from '../../../protocol/operation.ts';
import type { Engine } from '../../../storage/engine.ts';
import type { QueueActivity } from '../../queues/queue-activity.ts';
import { REDIS_LIMITS } from '../limits.ts';
import type { RedisCall } from '../redis-call.ts';
import type { Rounds } from '../rounds.ts';
import { Place } from './place.ts';

/** If a waiter's evaluation batch fails, the waiter is evaluated again after this delay. */
const RETRY_MS = 250;

export class WaitQueues {
  readonly #clock: Clock;
  readonly #rounds: Pick<Rounds<RedisCall>, 'add' | 'addFirst'>;
  readonly #placeCount: Gauge;
  readonly #activity: QueueActivity;
  /** The wait queue of each stored key, oldest waiter first. */
  readonly #waitQueues = new Map<string, Place[]>();

  constructor(
    clock: Clock,
    rounds: Pick<Rounds<RedisCall>, 'add' | 'addFirst'>,
    placeCount: Gauge,
    activity: QueueActivity,
  ) {
    this.#activity = activity;
    this.#clock = clock;
    this.#rounds = rounds;
    this.#placeCount = placeCount;
  }

  /**
   * Adds a waiter to the queues of its keys, where it stays until it has an outcome. Its command is tried
   * once right away, unless all its keys are known to be missing.
   */
  enter(place: Place, engine: Engine): void {
    this.#placeCount.add(1);
    for (const key of place.waitQueueKeys) {
      const waitQueue = this.#waitQueues.get(key) ?? [];
      waitQueue.splice(waitQueue.findLastIndex(({ sinceMs }) => sinceMs <= place.sinceMs) + 1, 0, place);
      this.#waitQueues.set(key, waitQueue);
      this.#activity.noteWaitQueue(key, place.blocking.type, waitQueue);
    }
    place.onAnswered = () => this.#leave(place);
    const mayHaveReply = place.mayHaveRecord || place.blocking.delivers === true;
    if (!mayHaveReply && areMissing(place.waitQueueKeys, engine)) return place.noteWaiting();
    if (place.wake()) this.#rounds.add(place);
  }

  /** Reactivates a suspended waiter, and retries its command in case elements have arrived meanwhile. */
  resume(place: Place): void {
    if (!place.isSuspended) return;
    place.resume();
    this.#makeDue(place);
  }

  /**
   * Retries the waiters of every key that these committed writes change, including writes made over plain
   * HTTP.
   */
  noteCommit(batches: readonly Batch[]): void {
    if (this.#waitQueues.size === 0) return;
    for (const { payload } of batches) {
      for (const operation = new OperationCursor(payload); operation.next();) {
        if (!operation.isData) continue;
        const isDelete = !operation.isPut && !operation.isRenewal;
        const key = payload.toString('utf8', operation.keyStart, operation.valueStart);
        for (const place of this.#waitQueues.get(key) ?? []) {
          if (!isDelete || place.blocking.delivers) this.#makeDue(place);
        }
      }
    }
  }

  /**
   * Returns the keys that a batch must lock for this call: the call's keys, and those of waiters it may wake.
   */
  keysOf({ queueKeys }: RedisCall): readonly string[] {
    if (!queueKeys.some((key) => this.#waitQueues.has(key))) return queueKeys;
    const keys = new Set(queueKeys);
    const places = new Set<Place>();
    for (const key of keys) {
      for (const place of this.#waitQueues.get(key) ?? []) {
        if (places.add(place).size > REDIS_LIMITS.companionsMax) return [...keys];
        for (const each of place.queueKeys) keys.add(each);
      }
    }
    return [...keys];
  }

  /**
   * Runs an evaluation batch with these calls and the oldest waiters on their keys.
   * @param run receives the ordinary calls first, and then the waiters, oldest first.
   */
  async runRound(
    members: readonly RedisCall[],
    keys: ReadonlySet<string>,
    run: (calls: readonly RedisCall[]) => Promise<void>,
  ): Promise<void> {
    const servedKeys = this.#placesFor(members, keys);
    if (servedKeys.size === 0) return run(members);
    const places = [...servedKeys.keys()].sort((one, other) => one.sinceMs - other.sinceMs);
    for (const place of places) place.enterRound(servedKeys.get(place)!);
    await run([...members.filter((call) => !(call instanceof Place)), ...places]);
    for (const place of places) this.#leaveRound(place);
  }

  /**
   * Selects the waiters that join a batch, each with the keys from which it may pop. No waiter overtakes an
   * older waiter on the same key.
   */
  #placesFor(members: readonly RedisCall[], keys: ReadonlySet<string>): Map<Place, readonly Bytes[]> {
    const due = members.filter((call) => call instanceof Place);
    const companions = new Map<Place, Set<string>>();
    const mayJoin = (place: Place): boolean =>
      !place.isScheduled &&
      companions.size < REDIS_LIMITS.companionsMax &&
      place.mayShareWith(members[0]!) &&
      place.queueKeys.every((key) => keys.has(key));
    for (const key of keys) {
      for (const place of this.#waitQueues.get(key) ?? []) {
        if (place.isSuspended || due.includes(place)) continue;
        if (!companions.has(place) && !mayJoin(place)) break;
        companions.set(place, (companions.get(place) ?? new Set()).add(key));
      }
    }
    const servedKeys = new Map<Place, readonly Bytes[]>(due.map((place) => [place, place.blocking.keys]));
    for (const [place, storedKeys] of companions) {
      const isAtFront = (key: Bytes): boolean => storedKeys.has(place.layout.storedKey(key));
      servedKeys.set(place, place.blocking.keys.filter(isAtFront));
    }
    return servedKeys;
  }

  #leaveRound(place: Place): void {
    place.leaveRound();
    if (place.needsRetry) this.#clock.setTimer(RETRY_MS, () => this.#makeDue(place));
  }

  #makeDue(place: Place): void {
    if (place.wake()) this.#rounds.addFirst(place);
  }

  #leave(place: Place): void {
    this.#placeCount.add(-1);
    for (const key of place.waitQueueKeys) {
      const waitQueue = this.#waitQueues.get(key)!;
      waitQueue.splice(waitQueue.indexOf(place), 1);
      if (waitQueue.length === 0) this.#waitQueues.delete(key);
      this.#activity.noteWaitQueue(key, place.blocking.type, waitQueue);
    }
  }
}

/** Returns true if none of the keys exists. Returns false if finding out would need a disk read. */
function areMissing(keys: readonly string[], engine: Engine): boolean {
  const prefetching = engine.prefetchFromDisk(keys);
  prefetching?.catch(() => {});
  return prefetching === undefined && keys.every((key) => engine.table.get(key) === undefined);
}
