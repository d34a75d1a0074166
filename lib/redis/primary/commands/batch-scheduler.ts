/**
 * Schedules the Redis calls on the primary. Calls that wait for the same keys form an *evaluation batch*:
 * they are evaluated together, and share one log frame and one disk sync. A key is in one batch at a time,
 * and the calls on a key run in order.
 */
import type { Clock } from '../../../env/time/clock.ts';
import { REDIS_LIMITS } from './limits.ts';

export interface BatchMember {
  readonly queueKeys: readonly string[];
  readonly scriptCount: number;
  /** The scheduler drops a call that was answered, for example cancelled, while it was queued. */
  readonly isAnswered?: boolean;
  mayShareWith(other: this): boolean;
}

export interface BatchHost<Call> {
  /** Returns the keys that the call's batch needs exclusively. */
  keysOf(call: Call): readonly string[];
  /** Runs a batch, and resolves when its writes are visible to reads. Never rejects. */
  run(calls: readonly Call[], keys: ReadonlySet<string>): Promise<void>;
}

export class BatchScheduler<Call extends BatchMember> {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #host: BatchHost<Call>;
  readonly #busyKeys = new Set<string>();
  #urgent: Call[] = [];
  #waiting: Call[] = [];
  #isDue = false;

  constructor(clock: Pick<Clock, 'defer'>, host: BatchHost<Call>) {
    this.#clock = clock;
    this.#host = host;
  }

  add(call: Call): void {
    this.#waiting.push(call);
    this.#schedule();
  }

  /** Queues a call ahead of those from `add`, so that a waiting BLPOP is served before a new LPOP. */
  addFirst(call: Call): void {
    this.#urgent.push(call);
    this.#schedule();
  }

  /**
   * Starts batches at the end of this event loop turn, so that calls that arrive together can share a batch.
   */
  #schedule(): void {
    if (this.#isDue || this.#urgent.length + this.#waiting.length === 0) return;
    this.#isDue = true;
    this.#clock.defer(() => {
      this.#isDue = false;
      const calls = [...this.#urgent, ...this.#waiting].filter(({ isAnswered }) => !isAnswered);
      const keys = new Map(calls.map((call) => [call, this.#host.keysOf(call)]));
      const { batches, waiting } = planBatches(calls, this.#busyKeys, (call) => keys.get(call)!);
      const urgent = new Set(this.#urgent);
      this.#urgent = waiting.filter((call) => urgent.has(call));
      this.#waiting = waiting.slice(this.#urgent.length);
      for (const batch of batches) void this.#start(batch, new Set(batch.flatMap((call) => keys.get(call)!)));
    });
  }

  async #start(calls: readonly Call[], keys: ReadonlySet<string>): Promise<void> {
    for (const key of keys) this.#busyKeys.add(key);
    await this.#host.run(calls, keys);
    for (const key of keys) this.#busyKeys.delete(key);
    this.#schedule();
  }
}

/**
 * Groups the calls that can start now into batches, by shared keys. A call keeps waiting if one of its keys
 * is busy, or if it would overtake an earlier call on a key.
 */
export function planBatches<Call extends BatchMember>(
  calls: readonly Call[],
  busyKeys: ReadonlySet<string>,
  keysOf = (call: Call): readonly string[] => call.queueKeys,
): { readonly batches: Call[][]; readonly waiting: Call[] } {
  const batches: Call[][] = [];
  const waiting: Call[] = [];
  /** Where the latest call on each key went. The next one must follow it there, or wait. */
  const lists = new Map<string, Call[]>();
  const listFor = (call: Call): Call[] => {
    if (keysOf(call).some((key) => busyKeys.has(key))) return waiting;
    const [earlier, ...others] = new Set(
      keysOf(call)
        .map((key) => lists.get(key))
        .filter((list) => list !== undefined),
    );
    if (earlier === undefined) return batches[batches.push([]) - 1]!;
    return others.length === 0 && earlier !== waiting && mayJoin(call, earlier) ? earlier : waiting;
  };
  for (const call of calls) {
    const list = listFor(call);
    list.push(call);
    for (const key of keysOf(call)) lists.set(key, list);
  }
  return { batches, waiting };
}

function mayJoin<Call extends BatchMember>(call: Call, batch: readonly Call[]): boolean {
  const scriptCount = batch.reduce((count, each) => count + each.scriptCount, call.scriptCount);
  const hasRoom = batch.length < REDIS_LIMITS.callsMax && scriptCount <= REDIS_LIMITS.scriptsMax;
  return hasRoom && batch.every((each) => each.mayShareWith(call));
}
