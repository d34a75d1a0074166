/**
 * Keeps a node that has lost its data from founding a second cluster. If the arbiter holds a leader record, a
 * cluster exists, and the node joins it.
 */
import type { Arbiter, StoredText } from '../../arbiter/arbiter.ts';
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { sleep } from '../../env/time/clock.ts';
import { findUpstream } from './peer-search.ts';
import type { ClusterOptions } from '../../cluster/cluster-options.ts';
import { CALL_TIMEOUT_MS, callArbiter } from '../../cluster/record/call-arbiter.ts';
import { type LeaderRecord, parseLeaderRecord } from '../../cluster/record/leader-record.ts';

/** The arbiter may be starting together with the nodes, so a node waits this long for it. */
const WAIT_MS = 15_000;
const RETRY_MS = 500;

/**
 * Returns the URL of a node to follow, or undefined if this node may found a cluster.
 * @param adviceAfterLoss tells the operator what to do if all nodes of the cluster are lost.
 * @throws ShiplogError `no-primary` if the arbiter does not answer, if this node can't read its entry, or if
 * no node of its cluster answers.
 */
export async function findCluster(
  node: ClusterOptions,
  arbiter: Arbiter,
  adviceAfterLoss: string,
): Promise<string | undefined> {
  const record = (await readLeaderRecord(node, arbiter))?.record;
  if (record === undefined) return undefined;
  const urls = record.urls.filter((url) => url !== node.advertiseUrl);
  try {
    return await findUpstream(urls, { ...node.environment, logger: node.logger });
  } catch (error) {
    if (!isShiplogError(error, 'no-primary')) throw error;
    throw new ShiplogError(
      'no-primary',
      `this node has no data, and the arbiter ${arbiter.url} holds the record of cluster ${record.clusterId}, ` +
        `whose nodes (${record.urls.join(', ')}) do not answer: start one that has its data. ` +
        adviceAfterLoss,
      { cause: error },
    );
  }
}

/**
 * Finds the cluster for a member that has lost its data, and whose configuration leads to no node. The nodes
 * that it names may have moved or died. Returns undefined if the leader record does not list this node, or
 * leads nowhere either.
 */
export async function findFormerCluster(node: ClusterOptions): Promise<string | undefined> {
  const { arbiter, advertiseUrl, environment, logger } = node;
  if (arbiter === undefined) return undefined;
  try {
    const stored = await callArbiter(environment.clock, CALL_TIMEOUT_MS, (signal) => arbiter.read(signal));
    const record = stored === null ? undefined : parseLeaderRecord(stored.text);
    if (typeof record !== 'object' || !record.urls.includes(advertiseUrl)) return undefined;
    return await findUpstream(
      record.urls.filter((url) => url !== advertiseUrl),
      { ...environment, logger },
    );
  } catch (error) {
    logger.warn("the arbiter's record leads to no node either", { reason: messageOf(error) });
    return undefined;
  }
}

/**
 * Reads the leader record for a node without data. Returns undefined if there is none.
 * @throws ShiplogError `no-primary` if the arbiter does not answer, or holds some other text.
 */
export async function readLeaderRecord(
  node: ClusterOptions,
  arbiter: Arbiter,
): Promise<{ readonly record: LeaderRecord; readonly version: string } | undefined> {
  const stored = await readWithRetries(node, arbiter);
  if (stored === null) return undefined;
  const record = parseLeaderRecord(stored.text);
  if (typeof record === 'string') {
    throw new ShiplogError(
      'no-primary',
      `this node has no data, and can't tell whether its cluster exists: the arbiter ${arbiter.url} holds ` +
        `${record}; run the release that wrote it, give this cluster a place of its own there, ` +
        'or delete the entry if no cluster uses it',
    );
  }
  return { record, version: stored.version };
}

async function readWithRetries(
  { environment }: ClusterOptions,
  arbiter: Arbiter,
): Promise<StoredText | null> {
  const { clock } = environment;
  for (const endMs = clock.monotonicMs() + WAIT_MS; ; await sleep(clock, RETRY_MS)) {
    try {
      return await callArbiter(clock, CALL_TIMEOUT_MS, (signal) => arbiter.read(signal));
    } catch (error) {
      if (clock.monotonicMs() < endMs) continue;
      throw new ShiplogError(
        'no-primary',
        `this node has no data, and can't ask the arbiter ${arbiter.url} whether its cluster exists: ` +
          `${messageOf(error)}; repair that, or found a cluster with --new-cluster`,
        { cause: error },
      );
    }
  }
}
