import type { CheckFailure } from '../../protocol/check-document.ts';
import type { FailoverObstacle } from '../../protocol/failover-document.ts';
import type { Obstacle } from './failover-obstacles.ts';

const REMEDIES: Readonly<Record<FailoverObstacle, string>> = {
  paused: 'run shiplog failover resume',
  'arbiter-unfit': 'choose another arbiter',
  'arbiter-down': "repair the arbiter, or the nodes' access to it",
  'arbiter-differs': 'give all nodes the same arbiter',
  'no-record': 'start all members with this arbiter',
  'record-refused': 'start all members, and give each cluster a key of its own in the arbiter',
  'no-successor': 'start a replica that may take over, or let it catch up',
};

/** Returns the first obstacle as the failure of the check `failover`. */
export function failureAmong([first]: readonly Obstacle[]): CheckFailure | undefined {
  return first && { cause: first.reason, remedy: REMEDIES[first.kind] };
}
