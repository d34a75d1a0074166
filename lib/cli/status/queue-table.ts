/** Shows the primary's job queues below the status of the nodes. */
import { counted } from '../../base/counted.ts';
import { type Queue, isStuck } from '../../protocol/queues-document.ts';
import type { NodeAnswer } from './status-survey.ts';

export const QUEUE_HEADING = ['queue', 'length', 'in/min', 'out/min', 'workers', 'groups'];
/** Without `--queues`, the status shows only this many. */
const SHOWN_MAX = 8;

function queuesIn(answers: readonly NodeAnswer[]): readonly Queue[] | undefined {
  return answers.find(({ queues }) => queues !== undefined)?.queues;
}

export function queueRow({ key, type, length, groups = [], traffic }: Queue): readonly string[] {
  const isOnlyLog = type === 'stream' && groups.length === 0;
  const figures = [
    length,
    traffic?.lastMinute.entered,
    isOnlyLog ? undefined : traffic?.lastMinute.left,
    traffic?.waitingCount,
  ];
  return [
    key,
    ...figures.map((figure) => String(figure ?? '-')),
    groups.map(({ name, lag, pendingCount }) => `${name}: lag ${lag}, ${pendingCount} pending`).join('; ') ||
      '-',
  ];
}

/** Returns the rows of the most urgent queues, and a hint if there are more. */
export function summaryOfQueues(answers: readonly NodeAnswer[]): {
  readonly rows: readonly (readonly string[])[];
  readonly hints: readonly string[];
} {
  const queues = queuesIn(answers) ?? [];
  const restCount = queues.length - SHOWN_MAX;
  return {
    rows: queues.slice(0, SHOWN_MAX).map(queueRow),
    hints: restCount > 0 ? [`shiplog status --queues shows ${counted(restCount, 'more queue')}.`] : [],
  };
}

export function remarksOnQueues(answers: readonly NodeAnswer[]): readonly string[] {
  return (queuesIn(answers) ?? [])
    .filter(isStuck)
    .slice(0, SHOWN_MAX)
    .map(
      ({ key }) => `the queue ${key} grows, and nothing has left it in the last minute: check its workers`,
    );
}
