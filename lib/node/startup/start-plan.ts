/** Decides how a node starts, from its data directory and its configuration. This module is pure. */
import { ShiplogError } from '../../base/errors.ts';
import type { NodeRole } from '../../protocol/status-document.ts';

export interface StartFacts {
  readonly hasData: boolean;
  /** Is true if the data directory is a copy of another node's. */
  readonly isCopy: boolean;
  /** The role that is recorded in the data directory, or null before the first start. */
  readonly storedRole: NodeRole | null;
  readonly storedUpstreamUrl: string | null;
  /** The saved value of the option `follow`. If the current value differs, the operator has edited it. */
  readonly storedFollow: string | null;
  readonly follow: string | undefined;
  /** Other nodes reach this node at this URL. */
  readonly advertiseUrl: string;
  readonly peers: readonly string[];
  readonly firstPrimary?: string | undefined;
  readonly isNewCluster: boolean;
}

export type StartPlan =
  | { readonly kind: 'open-primary'; readonly isFollowIgnored: boolean }
  | { readonly kind: 'open-replica'; readonly upstreamUrl: string }
  /** The data directory was copied from a primary. The node keeps the data, and starts as a new replica. */
  | { readonly kind: 'open-seeded'; readonly upstreamUrl: string }
  | { readonly kind: 'join'; readonly upstreamUrl: string }
  /** The node asks its peers for the primary. `knownUrl` is the upstream that an earlier start found. */
  | { readonly kind: 'ask-peers'; readonly peers: readonly string[]; readonly knownUrl?: string }
  /** The node opens its port, and waits until it can join a primary or may found the cluster. */
  | { readonly kind: 'await-cluster' }
  | { readonly kind: 'found' };

/**
 * Decides whether the node opens its data, joins a cluster or founds one.
 * @throws ShiplogError `bad-config` if the directory is a replica's and no upstream is known.
 */
export function planStart(facts: StartFacts): StartPlan {
  // Ignore the option `follow` if it is this node's own URL. This is normal when all nodes share one
  // configuration file: the primary then reads its own URL there.
  const follow = facts.follow === facts.advertiseUrl ? undefined : facts.follow;
  // Start as a replica if an operator has copied a primary's data directory and set the option `follow`.
  // Ignore `follow` if it equals the value saved in the directory. That value may be left over from a time
  // when the primary was a replica.
  if (
    facts.hasData &&
    facts.storedRole === 'primary' &&
    facts.isCopy &&
    follow !== undefined &&
    follow !== facts.storedFollow
  ) {
    return { kind: 'open-seeded', upstreamUrl: follow };
  }
  // A node with data starts as a primary, unless it was a replica before. It may have no stored role at all:
  // that happens after a restore, or after a crash while founding a cluster.
  if (facts.hasData && facts.storedRole !== 'replica') {
    return { kind: 'open-primary', isFollowIgnored: follow !== undefined };
  }
  // Choose which node to follow. Prefer the node that was followed last, because the option `follow` may
  // still name a primary that has since been replaced. But if the operator has edited the option, use its new
  // value.
  const isUnchanged = facts.storedFollow !== null && facts.storedFollow === facts.follow;
  const upstreamUrl =
    (isUnchanged ? facts.storedUpstreamUrl : undefined) ?? follow ?? facts.storedUpstreamUrl ?? undefined;
  if (facts.hasData) {
    if (upstreamUrl !== undefined) return { kind: 'open-replica', upstreamUrl };
    throw new ShiplogError(
      'bad-config',
      "this data directory is a replica's, but no node to follow is configured: set follow (--follow URL)",
    );
  }
  if (facts.firstPrimary !== undefined && !facts.isNewCluster) return { kind: 'await-cluster' };
  // Ask the peers for the primary even if an upstream URL is stored, because that URL may be out of date.
  if (facts.follow === undefined && facts.peers.length > 0 && !facts.isNewCluster) {
    return {
      kind: 'ask-peers',
      peers: facts.peers,
      ...(upstreamUrl !== undefined && { knownUrl: upstreamUrl }),
    };
  }
  if (upstreamUrl !== undefined) return { kind: 'join', upstreamUrl };
  // Here the option `follow` is either unset or names this node itself. A node that names itself may be the
  // first of a new cluster, but it may also be a primary that has lost its disk. So founding a cluster is not
  // safe yet, and the plan is to join one. After the node has opened its port, `Recovery.beginWithoutData`
  // makes the final choice between joining and founding.
  if (facts.follow !== undefined && !facts.isNewCluster && facts.storedRole === null) {
    return { kind: 'join', upstreamUrl: facts.follow };
  }
  return { kind: 'found' };
}
