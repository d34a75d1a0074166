/** Decides how a node starts, from its data directory and its configuration. This module is pure. */
import { ShiplogError } from '../base/errors.ts';
import type { NodeRole } from '../protocol/status-document.ts';

export interface StartFacts {
  readonly hasData: boolean;
  /** Is true if the data directory is a copy of another node's. */
  readonly isCopy: boolean;
  /** The role that is recorded in the data directory, or null before the first start. */
  readonly storedRole: NodeRole | null;
  readonly storedUpstreamUrl: string | null;
  /** The option `follow` as it was when the node last chose its upstream. It shows if the option changed. */
  readonly storedFollow: string | null;
  readonly follow: string | undefined;
  /** Other nodes reach this node at this URL. */
  readonly advertiseUrl: string;
  readonly peers: readonly string[];
  readonly isNewCluster: boolean;
}

export type StartPlan =
  | { readonly kind: 'open-primary'; readonly isFollowIgnored: boolean }
  | { readonly kind: 'open-replica'; readonly upstreamUrl: string }
  /** The data directory is a copy of a primary's. The node starts as a new replica with that data. */
  | { readonly kind: 'open-seeded'; readonly upstreamUrl: string }
  | { readonly kind: 'join'; readonly upstreamUrl: string }
  /** The node asks its peers for the primary. `knownUrl` is the upstream that an earlier start found. */
  | { readonly kind: 'ask-peers'; readonly peers: readonly string[]; readonly knownUrl?: string }
  | { readonly kind: 'found' };

/**
 * Decides whether the node opens its data, joins a cluster or founds one.
 * @throws ShiplogError `bad-config` if the directory is a replica's and no upstream is known.
 */
export function planStart(facts: StartFacts): StartPlan {
  // Ignore the option `follow` if it is this node's own URL. This is normal when all nodes share one
  // configuration file: the primary then reads its own URL there.
  const follow = facts.follow === facts.advertiseUrl ? undefined : facts.follow;
  // An operator can create a replica by copying a primary's directory and setting `follow`. The value must be
  // new, though. An old value may be left over from before that primary was promoted.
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
  // Choose which node to follow. Prefer the stored URL, because the option `follow` may still name a former
  // primary. But if the operator has changed the option since, use the new value.
  const isUnchanged = facts.storedFollow !== null && facts.storedFollow === facts.follow;
  const upstreamUrl =
    (isUnchanged ? facts.storedUpstreamUrl : undefined) ?? follow ?? facts.storedUpstreamUrl ?? undefined;
  if (facts.hasData) {
    if (upstreamUrl !== undefined) return { kind: 'open-replica', upstreamUrl };
    throw new ShiplogError(
      'bad-config',
      "this data directory is a replica's, but nothing says whom to follow: set follow (--follow URL)",
    );
  }
  // The peers are asked even if an upstream is stored, because that node may have moved in the meantime.
  if (facts.follow === undefined && facts.peers.length > 0 && !facts.isNewCluster) {
    return {
      kind: 'ask-peers',
      peers: facts.peers,
      ...(upstreamUrl !== undefined && { knownUrl: upstreamUrl }),
    };
  }
  if (upstreamUrl !== undefined) return { kind: 'join', upstreamUrl };
  // If `follow` is set here, it names this node itself. The node may be new, or it may have lost its disk, so
  // founding a cluster is not safe yet. Plan a join for now. Once the port is open,
  // `Recovery.beginWithoutData` makes the real decision.
  if (facts.follow !== undefined && !facts.isNewCluster && facts.storedRole === null) {
    return { kind: 'join', upstreamUrl: facts.follow };
  }
  return { kind: 'found' };
}
