/**
 * Lets a primary that is about to stop hand its role to a holder, so that writes need not wait for a timeout.
 */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import type { PromoteEvent } from '../../protocol/promotion-document.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import type { NodeFacts } from '../failover/node-facts.ts';
import { PeerCalls, peerAnswer, readPeerCall } from '../failover/peer-calls.ts';
import { Promotion, type PromotionParts } from '../failover/promotion.ts';
import type { StepReadsApi } from '../step/step-reads-api.ts';
import type { FailoverFile } from '../record/failover-file.ts';
import { type ReplicaSurveyParts, surveyReplicas } from './replica-survey.ts';
import type { Takeover } from './takeover.ts';

/** The primary asks a holder on this route to promote itself by a switchover. */
export const SUCCEED_ROUTE = '/peer/succeed';

const SWITCHOVER_TIMEOUT_MS = 4_000;
/**
 * After the switchover, the node waits at most this long to be in step with its successor. It can then give
 * up its lease as it stops, so that the successor's writes need not wait for that lease to expire.
 */
const IN_STEP_TIMEOUT_MS = 1_000;

export interface HandOverParts extends ReplicaSurveyParts {
  readonly node: Pick<ClusterOptions, 'environment' | 'logger'>;
  readonly facts: NodeFacts;
  readonly step: Pick<StepReadsApi, 'untilSure'>;
  readonly file: Pick<FailoverFile, 'pause'>;
}

/** Asks the holder with the longest log to take over. Never rejects. */
export async function handOver(parts: HandOverParts): Promise<void> {
  const { node, facts, members, step, file } = parts;
  const { environment, logger } = node;
  if (facts.state !== 'primary' || file.pause.isPaused) return;
  const lsnOf = (nodeId: string): number => facts.confirmedLsn(nodeId) ?? 0;
  const [best] = surveyReplicas(parts)
    .filter(({ hasLease, report }) => hasLease && report?.mayTakeOver === true)
    .toSorted((one, other) => lsnOf(other.nodeId) - lsnOf(one.nodeId));
  const successor = members.all.find(({ nodeId }) => nodeId === best?.nodeId);
  if (successor === undefined) return;

  logger.info('handing over before the stop', { successor: successor.name });
  try {
    const content = { clusterId: facts.clusterId, nodeId: successor.nodeId };
    await new PeerCalls(environment).ask(successor.url, SUCCEED_ROUTE, content, SWITCHOVER_TIMEOUT_MS);
  } catch (error) {
    return logger.warn('the handover did not succeed', {
      successor: successor.name,
      reason: messageOf(error),
    });
  }
  // A timeout only ends the wait. The node stops in any case.
  await step.untilSure(IN_STEP_TIMEOUT_MS).catch(() => {});
}

export interface SucceedParts extends Omit<PromotionParts, 'environment' | 'logger'> {
  readonly node: Pick<ClusterOptions, 'environment' | 'logger' | 'name'>;
  readonly takeover: Pick<Takeover, 'isAble'>;
}

/**
 * Serves the request that `handOver` sends: promotes this node by a switchover.
 * @throws ShiplogError `promotion-refused`.
 */
export async function serveSucceed(
  parts: SucceedParts,
  request: TransportRequest,
): Promise<TransportResponse> {
  const { node, facts, takeover } = parts;
  const { clusterId, nodeId } = await readPeerCall(request);
  if (clusterId !== facts.clusterId || nodeId !== facts.nodeId || !takeover.isAble) {
    throw new ShiplogError('promotion-refused', `${node.name} is not the node asked for, or can't take over`);
  }
  const events: PromoteEvent[] = [];
  await new Promotion(
    { ...parts, environment: node.environment, logger: node.logger },
    { force: false, acceptLoss: null, isDryRun: false, expectKind: 'switchover' },
    (event) => events.push(event),
  ).run();
  const outcome = events.at(-1)!;
  if (outcome.type === 'refused') throw new ShiplogError('promotion-refused', outcome.message);
  return peerAnswer({});
}
