/** Asks peers for the cluster that a node without data can join. */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import { type Clock, deadlineAfter } from '../../env/time/clock.ts';
import { type Transport, readBody } from '../../env/network/transport.ts';
import { type Logger, SILENT_LOGGER } from '../../env/observe/logger.ts';

const ANSWER_TIMEOUT_MS = 3_000;

/**
 * URL to follow: the primary where one of the peers is it or knows it, else a peer, else `knownUrl`, which is
 * asked like them.
 * @throws ShiplogError `no-primary` where no peer belongs to a cluster: an unmounted disk must not
 * found a second one.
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
 * The same for the node that all others wait for. Undefined where each of them says that it belongs to no
 * cluster: then there is none.
 * @throws ShiplogError `no-primary` where one of them does not say.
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

/**
 * Who answers there; undefined where nobody does: whoever needs an answer asks again, and says why there is
 * none.
 */
export async function findNodeId(
  url: string,
  env: Omit<SearchEnvironment, 'logger'>,
): Promise<string | undefined> {
  return (await askPeer(url, { ...env, logger: SILENT_LOGGER })).nodeId;
}

async function upstreamAmong(
  said: readonly PeerAnswer[],
  env: SearchEnvironment,
): Promise<string | undefined> {
  const answers = said.filter(({ isMember }) => isMember);
  const primary = answers.find(({ isPrimary }) => isPrimary);
  if (primary !== undefined) return primary.url;
  // A replica's word may be old: its upstream may be gone, or be the very node that asks.
  const told = [
    ...new Set(answers.flatMap(({ upstreamUrl }) => (upstreamUrl === null ? [] : [upstreamUrl]))),
  ];
  const upstreams = (await askPeers(told, env)).filter(({ isMember }) => isMember);
  return (upstreams.find(({ isPrimary }) => isPrimary) ?? upstreams[0] ?? answers[0])?.url;
}

interface SearchEnvironment {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface PeerAnswer {
  readonly url: string;
  /** Undefined where it did not answer. */
  readonly nodeId: string | undefined;
  /** Does it belong to a cluster? */
  readonly isMember: boolean;
  /** It never did. */
  readonly isNew: boolean;
  readonly isPrimary: boolean;
  /** Null on a primary. */
  readonly upstreamUrl: string | null;
}

function askPeers(urls: readonly string[], env: SearchEnvironment): Promise<readonly PeerAnswer[]> {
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
    const status = JSON.parse(body.toString('utf8')) as Record<string, unknown>;
    const { nodeId, clusterId, members } = status;
    const isMember = typeof clusterId === 'string';
    const upstream = status['upstream'] as { url?: unknown } | null | undefined;
    const isPrimary = status['role'] === 'primary';
    return {
      url,
      nodeId: typeof nodeId === 'string' ? nodeId : undefined,
      isMember,
      // While it replaces its data, it knows the members all the same.
      isNew: !isMember && Array.isArray(members) && members.length === 0,
      isPrimary,
      upstreamUrl: isPrimary || typeof upstream?.url !== 'string' ? null : upstream.url,
    };
  } catch (error) {
    env.logger.warn('a peer can not be asked', { peer: url, reason: messageOf(error) });
    return { url, nodeId: undefined, isMember: false, isNew: false, isPrimary: false, upstreamUrl: null };
  } finally {
    deadline.cancel();
  }
}
