/** Judges the history of one queue, by the rules of blocked commands. These functions are pure. */
import type { Finding } from '../../checks/history-check.ts';
import type { Outcome } from '../key-check.ts';

export interface Push {
  readonly job: string;
  readonly producer: string;
  readonly sentMs: number;
  readonly answeredMs: number;
  readonly outcome: Outcome;
}

/** A blocking call that has received a job. */
export interface Dequeue {
  readonly job: string;
  readonly gateway: string;
  readonly sentMs: number;
  readonly answeredMs: number;
  /** True if the reply came after the gateway had certainly seen the consumer leave. */
  readonly isAfterLeaving: boolean;
}

/** A blocking call that has ended without a job. The gateway may have taken one for it, and returned that. */
export interface Miss {
  readonly sentMs: number;
  /** Set if the consumer hung up without reading to the end. The gateway had seen it leave by this time. */
  readonly goneMs?: number;
  /** Pops that this gateway gets after this time wait for the return. */
  readonly barrier?: { readonly gateway: string; readonly sinceMs: number };
}

export interface QueueHistory {
  readonly key: string;
  /** The pushes of each producer are in their order. */
  readonly pushes: readonly Push[];
  readonly dequeues: readonly Dequeue[];
  readonly misses: readonly Miss[];
}

export interface QueueContent {
  readonly waiting: readonly string[];
  /** Set if the consumers move their jobs to a second list, from which nothing removes them. */
  readonly moved?: readonly string[];
}

export function checkQueue(history: QueueHistory, content: QueueContent): Finding[] {
  const { key, pushes, dequeues } = history;
  const { waiting, moved } = content;
  const taken = dequeues.map(({ job }) => job);
  const found = [...waiting, ...(moved ?? taken)];
  const possible = new Set(pushes.filter(({ outcome }) => outcome !== 'refused').map(({ job }) => job));
  const findings = (kind: Finding['kind'], jobs: readonly string[], what: string): Finding[] =>
    jobs.length === 0 ? [] : [{ kind, key, detail: `${what}: ${[...new Set(jobs)].join(', ')}` }];
  return [
    ...findings('lost', lostJobs(history, content), 'acknowledged, but gone'),
    ...findings('lost', unreportedMoves(history, content), 'moved, but no consumer was told'),
    ...findings(
      'lost',
      taken.filter((job) => moved?.includes(job) === false),
      'received, but not in the second list',
    ),
    ...findings(
      'lost',
      dequeues.filter(({ isAfterLeaving }) => isAfterLeaving && moved === undefined).map(({ job }) => job),
      'sent to a consumer that had left',
    ),
    ...findings('phantom', [...repeated(taken), ...repeated(found)], 'there twice'),
    ...findings(
      'phantom',
      found.filter((job) => !possible.has(job)),
      'refused or never pushed',
    ),
    ...findings('misplaced', overdequeuedJobs(history), 'taken after a later job of the same producer'),
  ];
}

/** Returns true if the consumers have received each job that they must receive. */
export function isDelivered(history: QueueHistory, { moved }: QueueContent): boolean {
  const content = { waiting: [], ...(moved && { moved }) };
  return lostJobs(history, content).length + unreportedMoves(history, content).length === 0;
}

/** Returns the acknowledged pushes whose jobs are nowhere, whether a hang-up explains that or not. */
export function vanishedPushes({ pushes, dequeues }: QueueHistory, { waiting, moved }: QueueContent): Push[] {
  const found = new Set([...waiting, ...(moved ?? dequeues.map(({ job }) => job))]);
  return pushes.filter(({ job, outcome }) => outcome === 'acknowledged' && !found.has(job));
}

/** A reply that crosses a hang-up is lost, as in Redis. So each such call explains one popped job that existed by then. */
function lostJobs(history: QueueHistory, content: QueueContent): string[] {
  const latestFirst = vanishedPushes(history, content).toSorted((one, other) => other.sentMs - one.sentMs);
  const misses = content.moved === undefined ? history.misses : [];
  return unexplained(latestFirst, misses, ({ sentMs }, { goneMs = -Infinity }) => sentMs <= goneMs);
}

/** A move may take effect although its call has ended without a job. */
function unreportedMoves({ dequeues, misses }: QueueHistory, { moved = [] }: QueueContent): string[] {
  return moved.filter((job) => !dequeues.some((dequeue) => dequeue.job === job)).slice(misses.length);
}

/**
 * A returned job may come late. So each call that has ended without a job explains one job that it could have held,
 * unless a later pop of its own gateway has overtaken that job.
 */
function overdequeuedJobs({ pushes, dequeues, misses }: QueueHistory): string[] {
  const overtaken = [...Map.groupBy(pushes, ({ producer }) => producer).values()].flatMap((ownPushes) => {
    const ownDequeues = ownPushes.flatMap(({ job }) => dequeues.find((dequeue) => dequeue.job === job) ?? []);
    return ownDequeues.flatMap(({ job, sentMs }, index) => {
      const overtakers = ownDequeues.slice(index + 1).filter(({ answeredMs }) => answeredMs < sentMs);
      const overtakenMs = Math.min(...overtakers.map(({ answeredMs }) => answeredMs));
      return overtakers.length > 0 ? [{ job, overtakers, overtakenMs }] : [];
    });
  });
  return unexplained(
    overtaken,
    misses,
    ({ overtakers, overtakenMs }, miss) =>
      miss.sentMs <= overtakenMs && !overtakers.every((dequeue) => isBehind(dequeue, miss)),
  );
}

function isBehind({ gateway, sentMs }: Dequeue, { barrier }: Miss): boolean {
  return gateway === barrier?.gateway && sentMs > barrier.sinceMs;
}

/** Uses each miss for at most one job, and explains as many jobs as possible. The first jobs are preferred. */
function unexplained<Suspect extends { readonly job: string }>(
  suspects: readonly Suspect[],
  misses: readonly Miss[],
  explains: (suspect: Suspect, miss: Miss) => boolean,
): string[] {
  const explained = new Map<Miss, Suspect>();
  // A job may take the miss of another job, if that one finds a further miss.
  const assign = (suspect: Suspect, tried: Set<Miss>): boolean =>
    misses.some((miss) => {
      if (tried.has(miss) || !explains(suspect, miss)) return false;
      tried.add(miss);
      if (explained.has(miss) && !assign(explained.get(miss)!, tried)) return false;
      explained.set(miss, suspect);
      return true;
    });
  return suspects.filter((suspect) => !assign(suspect, new Set())).map(({ job }) => job);
}

function repeated(jobs: readonly string[]): string[] {
  return jobs.filter((job, index) => jobs.indexOf(job) < index);
}
