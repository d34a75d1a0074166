/**
 * Lets a node without data wait for its cluster, if the option `firstPrimary` is set. All nodes can then
 * share one configuration, and start in any order and before their names resolve.
 *
 * The node's port is open while it waits, because the first primary needs an answer from every other node.
 */
import { ShiplogError } from '../../base/errors.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import { SILENT_LOGGER } from '../../env/observe/logger.ts';
import { sleep } from '../../env/time/clock.ts';
import type { ClusterOptions } from '../../cluster/cluster-options.ts';
import { type PeerAnswer, askPeers, askUpstreams } from './peer-search.ts';

const RETRY_MS = 500;

/**
 * Resolves with the URL of the primary to join, or with undefined if this node may found the cluster. It
 * never names a replica, because a node that follows a replica is no member. The wait has no time limit, and
 * each new reason for it is logged.
 * @throws ShiplogError `stopping` once `isStarting` returns false.
 */
export async function awaitCluster(
  node: ClusterOptions,
  isStarting: () => boolean,
): Promise<string | undefined> {
  const { environment, logger, advertiseUrl, firstPrimary, peers } = node;
  const quietly = { ...environment, logger: SILENT_LOGGER };
  const others = peers.filter((url) => url !== advertiseUrl);
  const waiting = new LogOnce(logger, 'this node has no data, and waits for its cluster');
  for (let attempt = 0; ; attempt += 1) {
    const answers = await askPeers(others, quietly);
    const primary = answers.find(isPrimary) ?? (await askUpstreams(answers, quietly)).find(isPrimary);
    if (!isStarting()) throw new ShiplogError('stopping', 'this node stopped before it found a cluster');
    if (primary !== undefined) return primary.url;
    if (firstPrimary === advertiseUrl && answers.every(({ isNew }) => isNew)) return undefined;
    waiting.note(reasonToWait(answers, firstPrimary!));
    if (attempt === 0) node.onWaitForCluster?.();
    await sleep(environment.clock, RETRY_MS);
  }
}

function isPrimary(answer: PeerAnswer): boolean {
  return answer.isPrimary;
}

function reasonToWait(answers: readonly PeerAnswer[], firstPrimary: string): string {
  const member = answers.find(({ failure, isNew }) => failure === undefined && !isNew);
  const reason =
    member === undefined
      ? `the node that advertises ${firstPrimary} founds a cluster once all peers say that they have none`
      : `${member.url} belongs to a cluster, but no primary answers`;
  const failures = answers
    .filter(({ failure }) => failure !== undefined)
    .map(({ url, failure }) => `${url} can't be asked: ${failure}`);
  return [reason, ...failures].join('; ');
}
