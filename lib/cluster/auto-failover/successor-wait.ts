/**
 * Keeps a primary that is told to stop at work until a replica can take over. A replica that has just started
 * is not a holder yet, so if the primary left at once, writes would fail until it is back.
 */
import { sleep } from '../../env/time/clock.ts';
import { TICK_MS } from '../../env/time/ticks.ts';
import { namesOf } from '../membership/member-list.ts';
import type { FailoverState } from './failover-state.ts';
import type { ReplicaFacts } from './holder-plan.ts';
import { surveyReplicas } from './replica-survey.ts';
import { mayBecomeSuccessor } from './resignation-plan.ts';

interface SuccessorWaitDependencies extends FailoverState {
  /** Returns the id of the node that the primary would hand over to now. */
  readonly successorId: () => string | undefined;
}

/**
 * Resolves when a holder can take over, when no replica is on its way to that, or after `waitMsMax`. A
 * replica that is down delays the stop only by the timeout of one request for its state.
 */
export async function untilSuccessor(shared: SuccessorWaitDependencies, waitMsMax: number): Promise<void> {
  const { clock, logger } = shared;
  const endMs = clock.monotonicMs() + waitMsMax;
  let isLogged = false;
  while (needsSuccessor(shared)) {
    const replicas = await findCandidates(shared);
    if (replicas === undefined) return;
    if (clock.monotonicMs() >= endMs) {
      logger.warn('no replica has caught up in time, so writes may fail until this node is back', {
        replicas,
      });
      return;
    }
    if (!isLogged) logger.info('waiting for a replica to catch up before the stop', { replicas, waitMsMax });
    isLogged = true;
    await sleep(clock, TICK_MS);
  }
}

/** During a pause, or while the arbiter fails, no handover is possible, so waiting would not help. */
function needsSuccessor({ facts, file, register, successorId }: SuccessorWaitDependencies): boolean {
  const { reading, swapFailure } = register;
  if (facts.state !== 'primary' || file.pause.isPaused) return false;
  if (reading.kind !== 'current' || swapFailure !== undefined) return false;
  const id = successorId();
  return id === undefined || !reading.record.holders.includes(id);
}

/**
 * Returns the names of the members that may become the successor, or undefined if there is none. The primary
 * asks them, because a node that has just started may not have connected yet.
 */
async function findCandidates(shared: SuccessorWaitDependencies): Promise<string | undefined> {
  const { facts, members, coordinator, arbiter, stall } = shared;
  // A holder that keeps all writes from succeeding is not worth more waiting. It can take over after the stop.
  const blocksWrites = ({ isAwaited, isGone }: ReplicaFacts): boolean =>
    isAwaited && isGone && stall.reason !== undefined;
  const replicas = surveyReplicas(shared).filter(
    (replica) => !replica.neverTakesOver && !blocksWrites(replica),
  );
  const asked = members.all.filter(({ nodeId }) => replicas.some((replica) => replica.nodeId === nodeId));
  const states = await coordinator.peers.askStates(asked.map(({ url }) => url));
  const candidates = replicas.filter(({ nodeId }) => {
    const peer = states.get(nodeId);
    // A replica that works through a backlog may answer late, but its stream shows that it is running.
    return peer === undefined ? facts.isStreamingTo(nodeId) : mayBecomeSuccessor(peer, arbiter.url);
  });
  return candidates.length === 0 ? undefined : namesOf(candidates);
}
