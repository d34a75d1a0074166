/**
 * A primary resigns by asking a holder to begin a switchover. It does so before it stops, so that writes need
 * not wait for a timeout, and when it can't do its work.
 */
import { isShiplogError } from '../../base/coded-error.ts';
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import { sleep } from '../../env/time/clock.ts';
import { TICK_MS } from '../../env/time/ticks.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { PromoteEvent } from '../../protocol/promotion-document.ts';
import { Component } from '../component.ts';
import { PeerCalls, peerAnswer, readPeerCall } from '../peers/peer-calls.ts';
import { Promotion } from '../promotion/promotion.ts';
import type { Member } from '../membership/member-list.ts';
import { isSuccessor } from '../record/failover-report.ts';
import { HEALTH_FAULTS, type HealthFault, isClearlyFit } from '../record/fitness.ts';
import type { FailoverState } from './failover-state.ts';
import { type ResignationFacts, planResignation } from './resignation-plan.ts';
import { surveyReplicas } from './replica-survey.ts';

/** The primary asks a holder on this route to promote itself by a switchover. */
export const SUCCEED_ROUTE = '/peer/succeed';

/** A successor refuses if a busy primary has not answered it in time, so a stopping primary asks again. */
const STOP_ATTEMPTS_MAX = 3;
/**
 * After the switchover, the node waits at most this long to be in step with its successor. It can then give
 * up its lease as it stops, so that the successor's writes need not wait for that lease to expire.
 */
const IN_STEP_TIMEOUT_MS = 1_000;
/** An unhealthy primary may need several slow writes to end its epoch. */
const UNHEALTHY_SWITCHOVER_TIMEOUT_MS = 20_000;
const RETRY_MS = 5_000;
/** After a resignation because of a fault, neither of the two nodes begins another one for this long. */
const COOLDOWN_MS = 180_000;
/** A primary that can't end its epoch is silent for `failoverAfterMs` and this much more. */
const TAKEOVER_MS = 6_000;

export class Resignation extends Component<FailoverState> {
  readonly #failure = new LogOnce(this.shared.logger, 'the handover did not succeed');
  #cooldownEndMs = Number.NEGATIVE_INFINITY;
  #silence: { readonly epochId: string | null; readonly endMs: number } | undefined;

  /** True while this primary sends no sign of life, so that its successor takes over. */
  get isSilent(): boolean {
    const silence = this.#silence;
    return (
      silence !== undefined &&
      this.#nowMs() < silence.endMs &&
      silence.epochId === this.shared.facts.term.lastEpochId
    );
  }

  /** The node that an upgrade promotes. A pause does not count, because the operator has asked for the upgrade. */
  get successorId(): string | undefined {
    return this.#choose('stop', { isPaused: false })?.nodeId;
  }

  /** Gives the successor at most `timeoutMs` to take over. Never rejects. */
  async beforeStop(timeoutMs: number): Promise<void> {
    const { logger, step } = this.shared;
    const successor = this.#choose('stop');
    if (successor === undefined) return;
    logger.info('handing over before the stop', { successor: successor.name });
    try {
      await this.#askWithRetries(successor, timeoutMs);
    } catch (error) {
      return this.#failure.note(error, { successor: successor.name });
    }
    // A timeout only ends the wait. The node stops in any case.
    await step.untilSure(IN_STEP_TIMEOUT_MS).catch(() => {});
  }

  /** Resigns if a holder is clearly fitter. Returns the time until the next call is due. */
  async becauseOf(fault: HealthFault): Promise<number> {
    const { node, logger, facts } = this.shared;
    // The roles can't swap back and forth over this fault, because a node with a damaged table is no successor.
    if (fault === 'table-damaged') this.#cooldownEndMs = Number.NEGATIVE_INFINITY;
    const successor = this.#choose('sickness');
    if (successor === undefined) return TICK_MS;
    logger.warn('handing over to a fitter node', { successor: successor.name, reason: HEALTH_FAULTS[fault] });
    try {
      await this.#ask(successor, 'sickness', UNHEALTHY_SWITCHOVER_TIMEOUT_MS);
      this.#failure.end();
    } catch (error) {
      this.#failure.note(error, { successor: successor.name });
      if (fault !== 'disk-full' || !isShiplogError(error, 'disk-full')) return RETRY_MS;
      logger.warn("this node can't end its epoch: it falls silent, so that a holder takes over");
      const silentMs = (node.failoverAfterMs ?? LIMITS.failoverAfterMs) + TAKEOVER_MS;
      this.#silence = { epochId: facts.term.lastEpochId, endMs: this.#nowMs() + silentMs };
    }
    this.#beginCooldown();
    return TICK_MS;
  }

  /**
   * Serves the primary's request: promotes this node by a switchover.
   * @throws ShiplogError `disk-full` if the switchover has failed for want of space, else `promotion-refused`.
   */
  async serve(request: TransportRequest): Promise<TransportResponse> {
    const { node, facts } = this.shared;
    const { clusterId, nodeId, cause } = await readPeerCall(request);
    const report = facts.peerState().failover;
    const isAble = isSuccessor(report) && (cause !== 'sickness' || isClearlyFit(report?.fitness));
    if (clusterId !== facts.clusterId || nodeId !== facts.nodeId || !isAble) {
      throw new ShiplogError(
        'promotion-refused',
        `${node.name} is not the node asked for, or can't take over`,
      );
    }
    if (cause === 'sickness') this.#beginCooldown();
    const events: PromoteEvent[] = [];
    await new Promotion(
      this.shared,
      { force: false, acceptLoss: null, isDryRun: false, expectKind: 'switchover' },
      (event) => events.push(event),
    ).run();
    const outcome = events.at(-1)!;
    if (outcome.type !== 'refused') return peerAnswer({});
    throw new ShiplogError(outcome.code === 'disk-full' ? 'disk-full' : 'promotion-refused', outcome.message);
  }

  #choose(
    cause: ResignationFacts['cause'],
    { isPaused }: Pick<ResignationFacts, 'isPaused'> = this.shared.file.pause,
  ): Member | undefined {
    const { facts, members, assertRule } = this.shared;
    if (facts.state !== 'primary') return undefined;
    const chosen = planResignation({
      cause,
      isPaused,
      isCoolingDown: this.#nowMs() < this.#cooldownEndMs,
      replicas: surveyReplicas(this.shared).map((replica) => ({
        ...replica,
        confirmedLsn: facts.confirmedLsn(replica.nodeId) ?? 0,
      })),
    });
    if (chosen !== undefined && cause === 'sickness') {
      assertRule('unhealthy-primary', isClearlyFit(chosen.report?.fitness));
    }
    return members.all.find(({ nodeId }) => nodeId === chosen?.nodeId);
  }

  async #askWithRetries(successor: Member, timeoutMs: number): Promise<void> {
    const { clock, facts } = this.shared;
    const endMs = this.#nowMs() + timeoutMs;
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.#ask(successor, 'stop', endMs - this.#nowMs());
      } catch (error) {
        const mayRetry = attempt < STOP_ATTEMPTS_MAX && this.#nowMs() + TICK_MS < endMs;
        if (!mayRetry || !isShiplogError(error, 'promotion-refused')) throw error;
        await sleep(clock, TICK_MS);
        // If another node has taken over meanwhile, a further request would take the role from that node.
        if (facts.state !== 'primary') throw error;
      }
    }
  }

  async #ask({ nodeId, url }: Member, cause: ResignationFacts['cause'], timeoutMs: number): Promise<void> {
    const { environment, facts } = this.shared;
    const content = { clusterId: facts.clusterId, nodeId, cause };
    await new PeerCalls(environment).ask(url, SUCCEED_ROUTE, content, timeoutMs);
  }

  #beginCooldown(): void {
    this.#cooldownEndMs = this.#nowMs() + COOLDOWN_MS;
  }

  #nowMs(): number {
    return this.shared.clock.monotonicMs();
  }
}
