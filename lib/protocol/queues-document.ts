/**
 * The answer of `GET /queues`, from which the console, `shiplog status` and the metrics tell how job queues fare.
 * It takes either `prefix=…`, or `sites=true` for the prefixes of all gateways that report to the node.
 */

export type QueueType = 'list' | 'zset' | 'stream';

/** Counts members. An entry leaves a stream when a consumer group delivers it for the first time. */
export interface MemberFlow {
  readonly type: QueueType;
  readonly entered: number;
  readonly left: number;
  /** This is the part of `left` that a pop or a move has taken. */
  readonly popped: number;
}

/** What the primary has seen of a queue in the commands that it has run itself. */
export interface QueueTraffic {
  readonly total: Omit<MemberFlow, 'type'>;
  readonly lastMinute: Pick<MemberFlow, 'entered' | 'left'>;
  /** For how long members have been entering while none has left. This is 0 directly after one has left. */
  readonly unservedMs: number;
  /** The number of blocked commands that wait for this key. */
  readonly waitingCount: number;
  /** True if only workers have added members, as they do to a set of finished jobs. */
  readonly isFilledByWorkers: boolean;
}

export interface QueueGroup {
  readonly name: string;
  readonly lag: number;
  readonly pendingCount: number;
}

export interface Queue {
  readonly key: string;
  readonly type: QueueType;
  /** This is 0 for a queue that was in use lately, and is empty or gone now. */
  readonly length: number;
  /** A stream has its first consumer groups here. */
  readonly groups?: readonly QueueGroup[];
  /** Only a primary knows this. */
  readonly traffic?: QueueTraffic;
}

export interface QueuesDocument {
  /** The longest and the busiest lists, sorted sets and streams that have no deadline, in the order of `byUrgency`. */
  readonly queues: readonly Queue[];
  /** While this is true, a queue that no client writes may be missing. */
  readonly isSearching: boolean;
}

/** A worker that polls may need this long to notice a job. */
const UNSERVED_MS_MIN = 5_000;

/** Returns how many members wait for a worker, or undefined if the key only keeps events or results. */
export function backlogOf({ type, length, groups = [], traffic }: Queue): number | undefined {
  if (type === 'stream') return groups.length === 0 ? undefined : Math.max(...groups.map(({ lag }) => lag));
  return traffic?.isFilledByWorkers === true ? undefined : length;
}

/**
 * Returns true if members have entered in the last minute, and none has left. A sorted set counts only if workers
 * have popped from it, because a schedule or an index also grows like that.
 */
export function isStuck(queue: Queue): boolean {
  const { type, traffic } = queue;
  if (traffic === undefined || !backlogOf(queue) || (type === 'zset' && traffic.total.popped === 0)) {
    return false;
  }
  const { lastMinute, unservedMs } = traffic;
  // The primary counts the pops that a gateway runs itself only at the next push. A short queue shows them earlier.
  const hasLostMembers = lastMinute.left > 0 || backlogOf(queue)! < lastMinute.entered;
  return lastMinute.entered > 0 && !hasLostMembers && unservedMs >= UNSERVED_MS_MIN;
}

/** Puts stuck queues first, and then the longest backlogs. Keys without a backlog come last. */
export function byUrgency(one: Queue, other: Queue): number {
  return (
    Number(isStuck(other)) - Number(isStuck(one)) ||
    (backlogOf(other) ?? -1) - (backlogOf(one) ?? -1) ||
    (one.key < other.key ? -1 : 1)
  );
}
