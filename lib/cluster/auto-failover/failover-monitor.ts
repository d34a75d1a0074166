/** Reports whether a failover could happen now, and logs each lasting change of that. */
import { LIMITS } from '../../base/limits.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import { type FailoverStatus, NO_FAILOVER } from '../../protocol/failover-document.ts';
import { Component } from '../component.ts';
import { isSuccessor } from '../record/failover-report.ts';
import { HEALTH_FAULTS, type HealthFault } from '../record/fitness.ts';
import { commitsWrites } from '../role-machine.ts';
import type { ArbiterCheck } from './arbiter-check.ts';
import {
  type PrimaryView,
  type ReplicaView,
  findObstacles,
  type ObstacleFacts,
} from './failover-obstacles.ts';
import type { LeaderRecordKeeper } from './leader-record-keeper.ts';
import type { ProofState } from './proof/proof.ts';
import { surveyReplicas } from './replica-survey.ts';
import type { Takeover } from './takeover.ts';

/** A change is logged once it has lasted this long, so that each step of a start or a failover is not. */
const LASTING_MS = 3_000;

interface FailoverMonitorDependencies extends ProofState {
  readonly successorId: () => string | undefined;
  readonly arbiterCheck: Pick<ArbiterCheck, 'writeFailure' | 'passedMs'>;
  readonly keeper: Pick<LeaderRecordKeeper, 'waitReason'>;
  readonly takeover: Pick<Takeover, 'barrier'>;
  readonly fault: () => HealthFault | undefined;
}

export class FailoverMonitor extends Component<FailoverMonitorDependencies> {
  /** The kinds of the current obstacles, and the time since which they have been the same. */
  #seen: { readonly kinds: string; readonly sinceMs: number } | undefined;
  #loggedKinds: string | undefined;
  readonly #faultLog = new LogOnce(this.shared.logger, 'this node is sick');

  status(): FailoverStatus {
    const { arbiter, file, register, arbiterCheck } = this.shared;
    const { reading, known } = register;
    const view = this.#view();
    // A replica never repeats a failed swap once its primary is back, so only a probe write can show that the
    // arbiter has recovered.
    const sinceMs = view.role === 'replica' ? arbiterCheck.passedMs : Number.NEGATIVE_INFINITY;
    const swapFailure = register.swapFailureSince(sinceMs) ?? arbiterCheck.writeFailure;
    const fault = this.shared.fault();
    const successorId = this.shared.successorId();
    const obstacles = findObstacles({ reading, known, swapFailure, pause: file.pause, view });
    return {
      arbiter: arbiter.url,
      isPossible: obstacles.length === 0,
      obstacles,
      isPaused: file.pause.isPaused,
      ...(successorId !== undefined && { successorId }),
      ...(fault !== undefined && { sickness: { kind: fault, reason: HEALTH_FAULTS[fault] } }),
      record: known && {
        sequence: known.sequence,
        epochNumber: known.epoch.number,
        primaryNodeId: known.primary,
        holders: known.holders,
      },
    };
  }

  logChange(): void {
    const { clock, logger } = this.shared;
    // A node does not read the leader record before it has data, and so has nothing to say about it.
    if (this.shared.facts.clusterId === null) return;
    const nowMs = clock.monotonicMs();
    const { obstacles, sickness } = this.status();
    if (sickness === undefined) this.#faultLog.end();
    else this.#faultLog.note(sickness.reason);
    const kinds = obstacles.map(({ kind }) => kind).join(', ');
    if (this.#seen?.kinds !== kinds) this.#seen = { kinds, sinceMs: nowMs };
    if (kinds === this.#loggedKinds || nowMs - this.#seen.sinceMs < LASTING_MS) return;
    this.#loggedKinds = kinds;
    if (obstacles.length === 0) return logger.info('automatic failover is possible');
    logger.warn(NO_FAILOVER, {
      obstacles: kinds,
      reason: obstacles.map(({ reason }) => reason).join('; '),
    });
  }

  #view(): ObstacleFacts['view'] {
    const { facts, proof } = this.shared;
    if (facts.state !== 'proving' && !commitsWrites(facts.state)) return this.#replicaView();
    if (proof.isProven) return this.#primaryView();
    const reason = `the primary has restarted, and can't rule out yet that its disk is a clone or was rolled back`;
    return { role: 'unproven', reason: `${reason}: ${proof.reason ?? 'it asks the members'}` };
  }

  #primaryView(): PrimaryView {
    const { facts, keeper, stall } = this.shared;
    const replicas = surveyReplicas(this.shared);
    return {
      role: 'primary',
      replicas,
      dissenters: replicas.filter(
        ({ hasLease, nodeId, hasOtherArbiter, neverTakesOver }) =>
          hasLease && facts.isStreamingTo(nodeId) && hasOtherArbiter && !neverTakesOver,
      ),
      waitReason: keeper.waitReason,
      stallReason: stall.reason,
    };
  }

  #replicaView(): ReplicaView {
    const { node, facts, register, reports, takeover, proof } = this.shared;
    const { known } = register;
    return {
      role: 'replica',
      nodeId: facts.nodeId,
      isRecordIgnored: known !== null && reports.differs(known.primary),
      isProven: proof.isProven,
      priority: node.failoverPriority ?? LIMITS.failoverPriority,
      unableIds: (known?.holders ?? []).filter((nodeId) => {
        const report = reports.recent(nodeId);
        return report !== undefined && !isSuccessor(report);
      }),
      barrier: takeover.barrier,
    };
  }
}
