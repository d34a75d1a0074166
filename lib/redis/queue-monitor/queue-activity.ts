/**
 * Collects statistics for queue monitoring: how many elements enter and leave each queue, and how many
 * clients are blocked on it. It sees the Redis commands that this node evaluates as the primary.
 */
import type { Clock } from '../../env/time/clock.ts';
import type { MemberFlow, QueueTraffic, QueueType } from '../../protocol/queues-document.ts';

/** How many elements one transaction has added to and removed from a list, sorted set or stream. */
export interface KeyFlow extends MemberFlow {
  readonly key: string;
  readonly isByWorker: boolean;
  /** False if the elements that left were only discarded. */
  readonly takesJob: boolean;
  /**
   * The length of the list or sorted set before the transaction. If several transactions on the key were
   * committed together, only the first one's `KeyFlow` has this field.
   */
  readonly foundLength?: number | undefined;
  /**
   * How far each consumer group had read the stream before the commit (`found`) and after it (`written`). A
   * commit may include several transactions on the stream. This field is then set only for the first.
   */
  readonly groups?: { readonly found: readonly GroupProgress[]; readonly written: readonly GroupProgress[] };
}

interface GroupProgress {
  readonly name: string;
  readonly lastId: string;
  readonly entriesRead: number | null;
}

interface WaitQueue {
  readonly type: QueueType;
  readonly waiters: readonly { readonly waiterCount: number }[];
}

interface Slot {
  readonly number: number;
  entered: number;
  left: number;
}

interface Tally {
  readonly type: QueueType;
  readonly total: { entered: number; left: number; popped: number };
  /**
   * The counts of the last minute in time buckets of `SLOT_MS`, oldest first. Buckets without traffic are
   * omitted.
   */
  slots: Slot[];
  hasSender: boolean;
  /**
   * The queue's length after the last command that the primary evaluated. Other writes may have changed it
   * since.
   */
  expectedLength: number;
  /**
   * How far each of the stream's consumer groups had read after the last command that the primary ran. If a
   * group is further ahead at the next command, it has received entries that the primary has yet to count.
   */
  expectedGroups: readonly GroupProgress[];
  unservedSinceMs?: number | undefined;
  lastTakenMs?: number;
}

const SLOT_MS = 5_000;
const SLOTS_PER_MINUTE = 60_000 / SLOT_MS;
/**
 * An application may have a list for each user, so keeping statistics for every queue could take too much
 * memory. When twice this many queues have statistics, only this many of the most active keep theirs.
 */
const KEPT_COUNT = 1_000;
const AWAITED_LISTS_MAX = 10_000;

export class QueueActivity {
  /** Reports that the commit which includes `lsn` has taken no job from the key, even if it removed some. */
  readonly onDiscard: (key: string, lsn: number) => void;
  readonly #clock: Clock;
  #tallies = new Map<string, Tally>();
  readonly #waitQueues = new Map<string, WaitQueue>();
  /** The lists on which a client has blocked, for example with BLPOP. The most recent comes last. */
  readonly #awaitedLists = new Set<string>();

  constructor(clock: Clock, onDiscard: QueueActivity['onDiscard'] = () => {}) {
    this.onDiscard = onDiscard;
    this.#clock = clock;
  }

  /** @param lsn an LSN of the commit that holds these flows. A fill has none yet, and changes no queue. */
  noteFlows(flows: readonly KeyFlow[], lsn?: number): void {
    for (const flow of flows) {
      const tally = this.#tallyFor(flow.key, flow.type);
      const { entered, popped, isByWorker, groups, foundLength = tally.expectedLength } = flow;
      // Estimate the pops that the primary has not counted. It misses a pop if a gateway runs the command
      // itself, and sends only the new value. For example, if a list had 10 jobs after the last counted
      // command and has 7 before this one, 3 were popped. For a stream, count how far its consumer groups
      // have advanced instead.
      const unseenCount =
        groups === undefined
          ? Math.max(0, tally.expectedLength - foundLength)
          : countDeliveries(tally.expectedGroups, groups.found);
      const left = flow.left + unseenCount;
      tally.expectedGroups = groups?.written ?? tally.expectedGroups;
      tally.expectedLength = foundLength + entered - flow.left;
      const slot = this.#currentSlotOf(tally);
      slot.entered += entered;
      slot.left += left;
      tally.total.entered += entered;
      tally.total.left += left;
      tally.total.popped += popped;
      tally.unservedSinceMs = left > 0 ? undefined : (tally.unservedSinceMs ?? this.#clock.monotonicMs());
      if (flow.takesJob) tally.lastTakenMs = this.#clock.monotonicMs();
      else if (flow.left > 0 && lsn !== undefined) this.onDiscard(flow.key, lsn);
      tally.hasSender ||= entered > 0 && !isByWorker;
    }
    if (this.#tallies.size >= 2 * KEPT_COUNT) this.#forgetQuietest();
  }

  /**
   * Records how many clients are blocked on a key, for example in BRPOP, for the queue statistics.
   * @param waiters the blocked commands. Each stands for `waiterCount` clients of one gateway. The array is
   *   not copied, so the statistics also see later changes to these counts.
   */
  noteWaitQueue(key: string, type: QueueType, waiters: WaitQueue['waiters']): void {
    if (waiters.length === 0) this.#waitQueues.delete(key);
    else this.#waitQueues.set(key, { type, waiters });
    if (type !== 'list') return;
    const awaited = this.#awaitedLists;
    awaited.delete(key);
    awaited.add(key);
    if (awaited.size > AWAITED_LISTS_MAX) awaited.delete(awaited.values().next().value!);
  }

  isAwaitedList(key: string): boolean {
    return this.#awaitedLists.has(key);
  }

  forgetAwaitedLists(): void {
    this.#awaitedLists.clear();
  }

  /** Returns the monotonic time at which a command last took a job from this queue. */
  lastTakenMsOf(key: string): number {
    return this.#tallies.get(key)?.lastTakenMs ?? -Infinity;
  }

  /**
   * Returns the keys under a prefix that have blocked clients, or had traffic in the last minute, busiest
   * first.
   */
  busiestUnder(prefix: string): { readonly key: string; readonly type: QueueType }[] {
    return [...new Map<string, { readonly type: QueueType }>([...this.#waitQueues, ...this.#tallies])]
      .filter(([key]) => key.startsWith(prefix))
      .map(([key, { type }]) => ({ key, type, weight: this.#weightOf(key) }))
      .filter(({ weight }) => weight > 0)
      .sort((one, other) => other.weight - one.weight);
  }

  trafficOf(key: string): QueueTraffic {
    const tally = this.#tallies.get(key);
    const slots = this.#recent(tally?.slots ?? []);
    const nowMs = this.#clock.monotonicMs();
    return {
      total: { entered: 0, left: 0, popped: 0, ...tally?.total },
      lastMinute: {
        entered: slots.reduce((sum, { entered }) => sum + entered, 0),
        left: slots.reduce((sum, { left }) => sum + left, 0),
      },
      unservedMs: Math.round(nowMs - (tally?.unservedSinceMs ?? nowMs)),
      waitingCount:
        this.#waitQueues.get(key)?.waiters.reduce((sum, { waiterCount }) => sum + waiterCount, 0) ?? 0,
      isFilledByWorkers: tally !== undefined && tally.total.entered > 0 && !tally.hasSender,
    };
  }

  get #slotNumber(): number {
    return Math.floor(this.#clock.monotonicMs() / SLOT_MS);
  }

  #tallyFor(key: string, type: QueueType): Tally {
    let tally = this.#tallies.get(key);
    if (tally?.type !== type) {
      tally = {
        type,
        total: { entered: 0, left: 0, popped: 0 },
        slots: [],
        hasSender: false,
        expectedLength: 0,
        expectedGroups: [],
      };
      this.#tallies.set(key, tally);
    }
    return tally;
  }

  #currentSlotOf(tally: Tally): Slot {
    const number = this.#slotNumber;
    if (tally.slots.at(-1)?.number !== number) {
      tally.slots = [...this.#recent(tally.slots), { number, entered: 0, left: 0 }];
    }
    return tally.slots.at(-1)!;
  }

  #recent(slots: readonly Slot[]): Slot[] {
    const oldestNumber = this.#slotNumber - SLOTS_PER_MINUTE + 1;
    return slots.filter(({ number }) => number >= oldestNumber);
  }

  #weightOf(key: string): number {
    const { lastMinute, waitingCount } = this.trafficOf(key);
    return lastMinute.entered + lastMinute.left + waitingCount;
  }

  /**
   * Drops the statistics of the least active keys. A key's activity includes its all-time traffic, not just
   * the last minute's. Otherwise a flood of keys with one write each could displace a long-lived queue that
   * gets only a few jobs a minute.
   */
  #forgetQuietest(): void {
    const weighed = Array.from(this.#tallies, ([key, tally]) => {
      const { entered, left } = tally.total;
      return { key, tally, weight: Math.log2(1 + entered + left) + this.#weightOf(key) };
    });
    weighed.sort((one, other) => other.weight - one.weight);
    this.#tallies = new Map(weighed.slice(0, KEPT_COUNT).map(({ key, tally }) => [key, tally]));
  }
}

/**
 * Returns how many entries a stream's consumer groups have read between `before` and `after`, by comparing
 * each group's `entriesRead` counter. The counter may be unknown (null). Such a group is assumed to have read
 * one entry if its last delivered id has changed.
 */
function countDeliveries(before: readonly GroupProgress[], after: readonly GroupProgress[]): number {
  const byName = new Map(before.map((group) => [group.name, group]));
  let count = 0;
  for (const { name, lastId, entriesRead } of after) {
    const earlier = byName.get(name);
    if (earlier === undefined || earlier.lastId === lastId) continue;
    if (entriesRead === null || earlier.entriesRead === null) count += 1;
    else count += Math.max(0, entriesRead - earlier.entriesRead);
  }
  return count;
}
