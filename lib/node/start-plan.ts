/** Decides how a node starts, from its data directory and its configuration. This module is pure. */
import { ShiplogError } from '../base/errors.ts';
import type { NodeRole } from '../protocol/status-document.ts';

export interface StartFacts {
  readonly hasData: boolean;
  /** Is true if the data directory is a copy of another node's. */
  readonly isCopy: boolean;
  /** The data directory records this role; it is null before the first start. */
  readonly storedRole: NodeRole | null;
  readonly storedUpstreamUrl: string | null;
  /** The option `follow` had this value when the stored upstream was chosen. */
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
  /** The node becomes a new replica, and uses a copy of a primary's directory as its initial data. */
  | { readonly kind: 'open-seeded'; readonly upstreamUrl: string }
  | { readonly kind: 'join'; readonly upstreamUrl: string }
  /** The node asks its peers for the primary. `knownUrl` is the upstream that an earlier start found. */
  | { readonly kind: 'ask-peers'; readonly peers: readonly string[]; readonly knownUrl?: string }
  | { readonly kind: 'found' };

/** @throws ShiplogError `bad-config` if the directory is a replica's and no upstream is known. */
export function planStart(facts: StartFacts): StartPlan {
  // If all nodes share one configuration file, `follow` names the first primary on that node too.
  const follow = facts.follow === facts.advertiseUrl ? undefined : facts.follow;
  // An unchanged `follow` may predate this node's promotion. A new `follow` on a copied directory means that
  // the operator wants a replica.
  if (
    facts.hasData &&
    facts.storedRole === 'primary' &&
    facts.isCopy &&
    follow !== undefined &&
    follow !== facts.storedFollow
  ) {
    return { kind: 'open-seeded', upstreamUrl: follow };
  }
  // Data without a stored role comes from a restore, or from a crash in the last step of founding a cluster.
  if (facts.hasData && facts.storedRole !== 'replica') {
    return { kind: 'open-primary', isFollowIgnored: follow !== undefined };
  }
  // An unchanged `follow` may name a former primary, so the stored upstream wins. A changed `follow` wins.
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
  // `follow` may be this node's own address in any spelling. Recovery checks that once the port is open.
  if (facts.follow !== undefined && !facts.isNewCluster && facts.storedRole === null) {
    return { kind: 'join', upstreamUrl: facts.follow };
  }
  return { kind: 'found' };
}
