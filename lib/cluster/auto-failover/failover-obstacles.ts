/** Tells an operator why no node could take over now. This module is pure. */
import type { CheckFailure } from '../../protocol/check-document.ts';
import type { FailoverObstacle, FailoverStatus } from '../../protocol/failover-document.ts';
import { namesOf } from '../membership/member-list.ts';
import type { LeaderRecord } from '../record/leader-record.ts';
import { isSuccessor } from '../record/failover-report.ts';
import { type Pause, forbidsTakeover } from '../record/pause.ts';
import { type Reading, describeReading } from '../record/reading.ts';
import type { ReplicaFacts } from './holder-plan.ts';

export type Obstacle = FailoverStatus['obstacles'][number];

export interface ObstacleFacts {
  readonly reading: Reading;
  readonly known: LeaderRecord | null;
  readonly pause: Pause;
  readonly swapFailure: string | undefined;
  readonly view: PrimaryView | UnprovenView | ReplicaView;
}

/** The view of a restarted primary that is not proven yet. */
export interface UnprovenView {
  readonly role: 'unproven';
  readonly reason: string;
}

export interface PrimaryView {
  readonly role: 'primary';
  readonly replicas: readonly ReplicaFacts[];
  /** The replicas that follow the primary, but have named another arbiter or none. */
  readonly dissenters: readonly ReplicaFacts[];
  /** Says why the primary may not make a swap that the leader record needs. */
  readonly waitReason: string | undefined;
  /** Says why the primary refuses writes. */
  readonly stallReason: string | undefined;
}

export interface ReplicaView {
  readonly role: 'replica';
  readonly nodeId: string;
  readonly isRecordIgnored: boolean;
  readonly isProven: boolean;
  readonly priority: number;
  /** The ids of the members that have lately said that they would not take over. */
  readonly unableIds: readonly string[];
  /** Says why this node does not take over although the primary is silent. */
  readonly barrier: string | undefined;
}

const READING_OBSTACLES = {
  down: 'arbiter-down',
  unfit: 'arbiter-unfit',
  absent: 'no-record',
  foreign: 'record-refused',
  outdated: 'record-refused',
} as const;

export function findObstacles(facts: ObstacleFacts): readonly Obstacle[] {
  const { reading, view } = facts;
  const obstacles = [pauseObstacle(facts), arbiterObstacle(facts)];
  if (view.role === 'primary') obstacles.push(...obstaclesOnPrimary(view, reading));
  else if (view.role === 'unproven') obstacles.push({ kind: 'no-successor', reason: view.reason });
  else if (reading.kind === 'current') obstacles.push(obstacleOnReplica(view, reading.record, facts.pause));
  return obstacles.filter((obstacle) => obstacle !== undefined);
}

function pauseObstacle({ pause, known }: ObstacleFacts): Obstacle | undefined {
  if (pause.isPaused) {
    return { kind: 'paused', reason: 'an operator has paused it; shiplog failover resume turns it on again' };
  }
  if (known === null || !forbidsTakeover(pause, known.pause)) return undefined;
  return {
    kind: 'paused',
    reason: 'the pause ends once a primary has written that to the arbiter; if there is none, promote a node',
  };
}

function arbiterObstacle({ reading, swapFailure, view }: ObstacleFacts): Obstacle | undefined {
  if (swapFailure !== undefined && 'version' in reading) {
    return { kind: 'arbiter-down', reason: `the arbiter answers reads, but stores nothing: ${swapFailure}` };
  }
  if (reading.kind === 'current') return undefined;
  const waitReason = view.role === 'primary' ? view.waitReason : undefined;
  return {
    kind: READING_OBSTACLES[reading.kind],
    reason: describeReading(reading) + (waitReason === undefined ? '' : `; ${waitReason}`),
  };
}

function obstaclesOnPrimary(view: PrimaryView, reading: Reading): readonly Obstacle[] {
  const { replicas, dissenters, stallReason } = view;
  if (stallReason !== undefined) {
    const remedy = "if that can't be repaired, promote a node with --force";
    return [{ kind: 'no-successor', reason: `writes are refused: ${stallReason}; ${remedy}` }];
  }
  const differing: Obstacle = {
    kind: 'arbiter-differs',
    reason: `start ${namesOf(dissenters)} with this release and the same --arbiter as the primary`,
  };
  if (reading.kind === 'absent' && dissenters.length > 0) return [differing];
  if (reading.kind !== 'current') return [];
  const successors = replicas.filter(
    ({ nodeId, hasLease, report }) =>
      reading.record.holders.includes(nodeId) && hasLease && isSuccessor(report),
  );
  const readers = successors.filter(({ report }) => report?.reading === 'current');
  if (readers.some(({ report }) => report?.isWriteRefused !== true)) return [];
  if (readers.length > 0) {
    return [{ kind: 'arbiter-down', reason: `${namesOf(readers)} can't write to the arbiter` }];
  }
  if (successors.length > 0) {
    return [{ kind: 'arbiter-down', reason: `${namesOf(successors)} can't read the record in the arbiter` }];
  }
  if (dissenters.length > 0) return [differing];
  const reasons = replicas.map((replica) => `${replica.name} ${whyNoSuccessor(replica)}`);
  return [{ kind: 'no-successor', reason: reasons.join('; ') || 'the primary has no replica' }];
}

function whyNoSuccessor({ neverTakesOver, hasLease, report }: ReplicaFacts): string {
  if (neverTakesOver) return 'never takes over';
  if (report?.priority === 0) return 'has a failoverPriority of 0';
  if (!hasLease) return 'is not in step: it is down, cut off or behind';
  if (report === undefined) return 'has not reported lately: check its load and its --arbiter';
  return !report.mayTakeOver
    ? 'is unfit to take over: see its status'
    : 'is not yet recorded as having every acknowledged write';
}

function obstacleOnReplica(view: ReplicaView, record: LeaderRecord, pause: Pause): Obstacle | undefined {
  if (view.isRecordIgnored) {
    return { kind: 'arbiter-differs', reason: 'the primary uses another arbiter, or none' };
  }
  const successors = record.holders.filter((nodeId) => nodeId !== record.primary);
  if (successors.length === 0) {
    return { kind: 'no-successor', reason: 'only the primary has every acknowledged write' };
  }
  const isOnlySuccessor = successors.every(
    (nodeId) => nodeId === view.nodeId || view.unableIds.includes(nodeId),
  );
  if (!isOnlySuccessor || forbidsTakeover(pause, record.pause)) return undefined;
  if (!successors.includes(view.nodeId)) {
    return { kind: 'no-successor', reason: 'no replica with every acknowledged write can take over' };
  }
  if (view.barrier !== undefined) return { kind: 'no-successor', reason: view.barrier };
  if (view.priority === 0) return { kind: 'no-successor', reason: 'this node has a failoverPriority of 0' };
  return view.isProven
    ? undefined
    : { kind: 'no-successor', reason: 'this node has not been in step since it started' };
}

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
