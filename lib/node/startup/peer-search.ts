/** Finds a cluster for a node that has no data, by asking the node's peers for their status. */
import * as v from 'valibot';
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import { type Clock, deadlineAfter } from '../../env/time/clock.ts';
import { isUnknownCa } from '../../env/network/tls-client.ts';
import { type Transport, TransportError, readBody } from '../../env/network/transport.ts';
import { type Logger, SILENT_LOGGER } from '../../env/observe/logger.ts';

const ANSWER_TIMEOUT_MS = 3_000;

/** The search needs these fields of a peer's status. A missing or invalid field counts as null. */
const PEER_STATUS = v.object({
  nodeId: v.fallback(v.nullable(v.string()), null),
  clusterId: v.fallback(v.nullable(v.string()), null),
  role: v.fallback(v.nullable(v.string()), null),
  members: v.fallback(v.nullable(v.array(v.unknown())), null),
  upstream: v.fallback(v.nullable(v.object({ url: v.string() })), null),
});

/**
 * Returns the URL of a node to follow. It requests the status of each peer and of the node at `knownUrl`, and
 * then chooses in this order:
 *
 * 1. the primary, if it is one of those nodes or if one of them follows it
 * 2. any other member of a cluster
 * 3. `knownUrl`
 *
 * @throws ShiplogError `no-primary` if there is no node to follow. The caller must not create a new cluster
 * instead, because this node's data may be on a disk that is just not mounted.
 */
export async function findUpstream(
  peers: readonly string[],
  env: SearchEnvironment,
  knownUrl?: string,
): Promise<string> {
  const answers = await askPeers([...peers, ...(knownUrl === undefined ? [] : [knownUrl])], env);
  const found = await upstreamAmong(answers, env);
  if (found !== undefined) return found;
  if (knownUrl !== undefined) return knownUrl;
  throw new ShiplogError(
    'no-primary',
    `none of the peers (${peers.join(', ')}) belongs to a cluster; start one of them first, ` +
      'or found a new cluster with --new-cluster',
  );
}

/**
 * Finds the upstream for a node that is configured as the first primary.
 * @returns undefined if this node may found the cluster, because no peer has ever belonged to one.
 * @throws ShiplogError `no-primary` if it can neither join nor found yet, as when a peer does not answer.
 */
export async function findUpstreamOfFirst(
  peers: readonly string[],
  env: SearchEnvironment,
  ownNodeId: string,
): Promise<string | undefined> {
  const answers = (await askPeers(peers, env)).filter(({ nodeId }) => nodeId !== ownNodeId);
  const found = await upstreamAmong(answers, env);
  if (found !== undefined) return found;
  if (answers.length > 0 && answers.every(({ isNew }) => isNew)) return undefined;
  throw new ShiplogError(
    'no-primary',
    `this node has no data, and founds a cluster once all others (${peers.join(', ')}) say that they ` +
      'belong to none: start them, or found one with --new-cluster',
  );
}

/** Returns undefined if the node does not answer. The snapshot download that follows logs the failure. */
export async function findNodeId(
  url: string,
  env: Omit<SearchEnvironment, 'logger'>,
): Promise<string | undefined> {
  return (await askPeer(url, { ...env, logger: SILENT_LOGGER })).nodeId;
}

async function upstreamAmong(
  all: readonly PeerAnswer[],
  env: SearchEnvironment,
): Promise<string | undefined> {
  const answers = all.filter(({ isMember }) => isMember);
  const primary = answers.find(({ isPrimary }) => isPrimary);
  if (primary !== undefined) return primary.url;
  const upstreams = await askUpstreams(answers, env);
  return (upstreams.find(({ isPrimary }) => isPrimary) ?? upstreams[0] ?? answers[0])?.url;
}

/**
 * Asks the nodes that the peers follow, and returns the answers of those that belong to a cluster. Such a
 * node may be gone, or may be this very node.
 */
export async function askUpstreams(
  peers: readonly PeerAnswer[],
  env: SearchEnvironment,
): Promise<readonly PeerAnswer[]> {
  const urls = peers.flatMap(({ upstreamUrl }) => (upstreamUrl === null ? [] : [upstreamUrl]));
  return (await askPeers(urls, env)).filter(({ isMember }) => isMember);
}

interface SearchEnvironment {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface PeerAnswer {
  readonly url: string;
  /** The peer's node id, or undefined if the peer did not answer. */
  readonly nodeId: string | undefined;
  /** Is true if the peer belongs to a cluster. */
  readonly isMember: boolean;
  /** Is true if the peer has never belonged to a cluster. */
  readonly isNew: boolean;
  readonly isPrimary: boolean;
  /** The URL of the node that the peer follows. Null if the peer is a primary or reports no such node. */
  readonly upstreamUrl: string | null;
  /** Says why the peer could not be asked. */
  readonly failure?: string;
  /** Is true if a server runs at the URL, but has another CA or other tokens than this node. */
  readonly hasOtherCredentials?: boolean;
  readonly clusterId?: string | null;
}

export function askPeers(urls: readonly string[], env: SearchEnvironment): Promise<readonly PeerAnswer[]> {
  return Promise.all([...new Set(urls)].map((url) => askPeer(url, env)));
}

async function askPeer(url: string, env: SearchEnvironment): Promise<PeerAnswer> {
  const deadline = deadlineAfter(
    env.clock,
    ANSWER_TIMEOUT_MS,
    () => new Error(`no answer within ${ANSWER_TIMEOUT_MS} ms`),
  );
  try {
    const response = await env.transport.request(url, {
      method: 'GET',
      target: '/status',
      headers: {},
      signal: deadline.signal,
    });
    const body = await readBody(response.body, LIMITS.controlPayloadBytesMax);
    if (response.status !== 200) throw errorFromProblem(response.status, body);
    const { nodeId, clusterId, role, members, upstream } = v.parse(
      PEER_STATUS,
      JSON.parse(body.toString('utf8')),
    );
    const isMember = clusterId !== null;
    const isPrimary = role === 'primary';
    return {
      url,
      nodeId: nodeId ?? undefined,
      clusterId,
      isMember,
      // A member has no cluster id either while it replaces its data with a snapshot.
      isNew: !isMember && members?.length === 0,
      isPrimary,
      upstreamUrl: isPrimary ? null : (upstream?.url ?? null),
    };
  } catch (error) {
    const failure = messageOf(error);
    env.logger.warn('a peer can not be asked', { peer: url, reason: failure });
    return {
      url,
      nodeId: undefined,
      isMember: false,
      isNew: false,
      isPrimary: false,
      upstreamUrl: null,
      failure,
      hasOtherCredentials:
        isShiplogError(error, 'token-required') ||
        (error instanceof TransportError && isUnknownCa(error.cause)),
    };
  } finally {
    deadline.cancel();
  }
}
