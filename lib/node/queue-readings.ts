/** Names the figures of job queues for Prometheus. */
import type { MetricReading } from '../env/observe/metric-reading.ts';
import type { Queue, QueueGroup } from '../protocol/queues-document.ts';

export class QueueReadings {
  /** A monitor's token may see no key, so each queue has a number while it stays in the readings. */
  #numbers = new Map<string, number>();
  #lastNumber = 0;

  of(queues: readonly Queue[], showsNames: boolean): readonly MetricReading[] {
    this.#numbers = new Map(
      queues.map(({ key }) => [key, this.#numbers.get(key) ?? (this.#lastNumber += 1)]),
    );
    const labelOf = ({ key }: Queue): string => (showsNames ? key : `#${this.#numbers.get(key)}`);
    const ofQueues = (figureOf: (queue: Queue) => number | undefined): MetricReading[2] =>
      queues.map((queue) => [{ queue: labelOf(queue), type: queue.type }, figureOf(queue)]);
    const ofGroups = (figureOf: (group: QueueGroup) => number): MetricReading[2] =>
      queues.flatMap((queue) =>
        (queue.groups ?? []).map(
          (group, index) =>
            [
              { queue: labelOf(queue), group: showsNames ? group.name : `#${index + 1}` },
              figureOf(group),
            ] as const,
        ),
      );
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
    ];
  }
}
