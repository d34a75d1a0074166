/** Shows the primary's job queues below the status of the nodes. */
import { counted } from '../../base/counted.ts';
import { readableDuration } from '../../base/readable-units.ts';
import { QUEUE_PATTERN_LENGTH_MAX, type Queue, type Stall, isStuck } from '../../protocol/queues-document.ts';
import type { NodeAnswer } from './status-survey.ts';

export const QUEUE_HEADING = [
  'queue',
  'length',
  'in/min',
  'out/min',
  'workers',
  'groups',
  'stalled',
  'label',
];
export const SEARCH_HINT = 'The primary is still looking for idle queues. Ask again for those.';
/** Without `--queues`, the status shows only this many. */
const SHOWN_MAX = 8;

function queuesIn(answers: readonly NodeAnswer[]): readonly Queue[] | undefined {
  return answers.find(({ queues }) => queues !== undefined)?.queues;
}

export function queueRow({
  key,
  type,
  length,
  groups = [],
  traffic,
  stall,
  label,
}: Queue): readonly string[] {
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
    stall === undefined ? '-' : durationOf(stall),
    label ?? '-',
  ];
}

/** Returns the rows of the most urgent queues, and a hint if there are more. */
export function summaryOfQueues(answers: readonly NodeAnswer[]): {
  readonly rows: readonly (readonly string[])[];
  readonly hints: readonly string[];
} {
  const keys = queuesIn(answers) ?? [];
  const shown = keys.filter(({ isQueue }) => isQueue !== false).slice(0, SHOWN_MAX);
  const restCount = shown.length === 0 ? 0 : keys.length - shown.length;
  return {
    rows: shown.map(queueRow),
    hints: [
      ...(restCount > 0 ? [`shiplog status --queues shows ${counted(restCount, 'more key')}.`] : []),
      ...(answers.some(({ isSearchingQueues }) => isSearchingQueues) ? [SEARCH_HINT] : []),
    ],
  };
}

export function remarksOnQueues(answers: readonly NodeAnswer[]): readonly string[] {
  return (queuesIn(answers) ?? []).filter(isStuck).flatMap(remarksOnStuck).slice(0, SHOWN_MAX);
}

export function verdictOnQueues(answers: readonly NodeAnswer[]): 'ok' | 'stuck' | 'unknown' {
  const queues = queuesIn(answers);
  if (queues?.some(isStuck) === true) return 'stuck';
  return queues === undefined || answers.some(({ isSearchingQueues }) => isSearchingQueues)
    ? 'unknown'
    : 'ok';
}

function remarksOnStuck({ key, stall, groups }: Queue): readonly string[] {
  if (stall === undefined) {
    return [`the queue ${key} grows, and nothing has left it in the last minute: check its workers`];
  }
  const exclusion = `If it is no job queue, add "!${patternFor(key)}" to the nodes' option queueKeys`;
  if (groups === undefined) {
    return [
      `the queue ${key} has jobs, and none was taken for ${durationOf(stall)}: check its workers. ${exclusion}`,
    ];
  }
  return groups
    .filter((group) => group.stall!.isStuck)
    .map(
      (group) =>
        `the group ${group.name} (${group.label}) of the stream ${key} is behind, and has read nothing for ` +
        `${durationOf(group.stall!)}: check its consumers. ${exclusion}`,
    );
}

/** Returns a pattern that matches the key, and that a flag or a JSON file takes as it is. */
function patternFor(key: string): string {
  const pattern = key.replaceAll(/[\s\p{Cc},"\\]+/gu, '*');
  return pattern.length < QUEUE_PATTERN_LENGTH_MAX
    ? pattern
    : `${pattern.slice(0, QUEUE_PATTERN_LENGTH_MAX - 2)}*`;
}

function durationOf({ durationMs }: Stall): string {
  return durationMs < 1_000 ? '0s' : readableDuration(durationMs);
}
