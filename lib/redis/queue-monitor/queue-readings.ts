/** Names the figures of job queues for Prometheus. */
import { type MetricReading, secondsOf } from '../../env/observe/metric-reading.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Queue, QueueGroup } from '../../protocol/queues-document.ts';

/**
 * Within an hour, this many different names of each kind get series. A site may have a list for each of its users, and
 * those must neither flood Prometheus nor keep a stuck queue out of it.
 */
const NAMES_MAX = { stuck: 200, queue: 200, group: 1_000, long: 100, other: 100 } as const;
const HOUR_MS = 3_600_000;
const LONG_LENGTH_MIN = 1_000;

type Kind = keyof typeof NAMES_MAX;

export class QueueReadings {
  readonly #clock: Clock;
  readonly #admitted = new Map<string, { readonly kind: Kind; readonly shownMs: number }>();
  readonly #counts: Record<Kind, number> = { stuck: 0, queue: 0, group: 0, long: 0, other: 0 };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  of(
    measured: readonly Queue[],
    { showsNames, stuckAfterMs }: { readonly showsNames: boolean; readonly stuckAfterMs: number },
  ): readonly MetricReading[] {
    this.#expireNames();
    const queues = measured.filter((queue) => this.#admit(queue.key, kindOf(queue)));
    const labelOf = ({ key, label }: Queue): string => (showsNames ? key : label!);
    const groups = queues.flatMap((queue) =>
      (queue.groups ?? [])
        .filter(({ label, stall }) =>
          this.#admit(`${label} ${queue.key}`, stall?.isStuck ? 'stuck' : 'group'),
        )
        .map((group) => ({ queue: labelOf(queue), group })),
    );
    const ofQueues = (figureOf: (queue: Queue) => number | undefined): MetricReading[2] =>
      queues.map((queue) => [{ queue: labelOf(queue), type: queue.type }, figureOf(queue)]);
    const ofGroups = (figureOf: (group: QueueGroup) => number | undefined): MetricReading[2] =>
      groups.map(({ queue, group }) => [
        { queue, group: showsNames ? group.name : group.label! },
        figureOf(group),
      ]);
    return [
      [
        'shiplog_job_queue_length',
        'Members of each list, sorted set and stream.',
        ofQueues(({ length }) => length),
      ],
      [
        'shiplog_job_queue_entered_total',
        'Members that have entered each queue.',
        ofQueues(({ traffic }) => traffic?.total.entered),
      ],
      [
        'shiplog_job_queue_left_total',
        'Members that have left each queue, or that a consumer group has delivered.',
        ofQueues(({ traffic }) => traffic?.total.left),
      ],
      [
        'shiplog_job_queue_popped_total',
        'Members that a pop or a move has taken from each queue.',
        ofQueues(({ traffic }) => traffic?.total.popped),
      ],
      [
        'shiplog_job_queue_waiting_workers',
        'Blocked commands that wait for each queue.',
        ofQueues(({ traffic }) => traffic?.waitingCount),
      ],
      [
        'shiplog_job_queue_group_lag',
        'Entries that each consumer group has yet to deliver.',
        ofGroups(({ lag }) => lag),
      ],
      [
        'shiplog_job_queue_group_pending',
        'Entries that each consumer group has delivered, and that no consumer has acknowledged.',
        ofGroups(({ pendingCount }) => pendingCount),
      ],
      [
        'shiplog_job_queue_stalled_seconds',
        'For how long each queue has had waiting jobs while none was taken.',
        ofQueues(stalledSecondsOf),
      ],
      [
        'shiplog_job_queue_group_stalled_seconds',
        'For how long each consumer group has had entries to deliver while it delivered none.',
        ofGroups(stalledSecondsOf),
      ],
      [
        'shiplog_job_queue_stuck_after_seconds',
        'A queue that has stalled for longer than this is stuck.',
        secondsOf(stuckAfterMs),
      ],
    ];
  }

  #expireNames(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [name, { kind, shownMs }] of this.#admitted) {
      if (nowMs - shownMs < HOUR_MS) continue;
      this.#admitted.delete(name);
      this.#counts[kind] -= 1;
    }
  }

  #admit(name: string, kind: Kind): boolean {
    const known = this.#admitted.get(name);
    if (known === undefined) {
      if (this.#counts[kind] >= NAMES_MAX[kind]) return false;
      this.#counts[kind] += 1;
    }
    this.#admitted.set(name, { kind: known?.kind ?? kind, shownMs: this.#clock.monotonicMs() });
    return true;
  }
}

function kindOf({ isQueue, stall, length }: Queue): Kind {
  if (isQueue === true) return stall?.isStuck === true ? 'stuck' : 'queue';
  return length >= LONG_LENGTH_MIN ? 'long' : 'other';
}

function stalledSecondsOf({ stall }: Queue | QueueGroup): number | undefined {
  return secondsOf(stall?.durationMs);
}
