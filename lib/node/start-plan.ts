/** What a starting node does, from what its data directory and its configuration say. Pure. */
import { ShiplogError } from '../base/errors.ts';
import type { NodeRole } from '../protocol/status-document.ts';

export interface StartFacts {
  readonly hasData: boolean;
  /** The directory is a copy of another one. */
  readonly isCopy: boolean;
  /** Role in the data directory. */
  readonly storedRole: NodeRole | null;
  readonly storedUpstreamUrl: string | null;
  /** What the configuration said of `follow` when the upstream was chosen. */
  readonly storedFollow: string | null;
  readonly follow: string | undefined;
  /** What other nodes are told of this one. */
  readonly advertiseUrl: string;
  readonly peers: readonly string[];
  readonly isNewCluster: boolean;
}

export type StartPlan =
  | { readonly kind: 'open-primary'; readonly isFollowIgnored: boolean }
  | { readonly kind: 'open-replica'; readonly upstreamUrl: string }
  /** A new replica that has its data already. */
  | { readonly kind: 'open-seeded'; readonly upstreamUrl: string }
  | { readonly kind: 'join'; readonly upstreamUrl: string }
  /** `knownUrl`: whom they named before. */
  | { readonly kind: 'ask-peers'; readonly peers: readonly string[]; readonly knownUrl?: string }
  | { readonly kind: 'found' };

/** @throws ShiplogError `bad-config` for a replica that nobody tells whom to follow. */
export function planStart(facts: StartFacts): StartPlan {
  // One configuration file for all nodes tells the first primary to follow itself.
  const follow = facts.follow === facts.advertiseUrl ? undefined : facts.follow;
  // An old file says nothing about a node that was promoted since; whoever has set `follow` for a copy wants
  // a replica.
  if (
    facts.hasData &&
    facts.storedRole === 'primary' &&
    facts.isCopy &&
    follow !== undefined &&
    follow !== facts.storedFollow
  ) {
    return { kind: 'open-seeded', upstreamUrl: follow };
  }
  // Data without a role: a restore or a founding that was interrupted at its very last step.
  if (facts.hasData && facts.storedRole !== 'replica') {
    return { kind: 'open-primary', isFollowIgnored: follow !== undefined };
  }
  // An old file must not lead back to a primary that is gone; a file that was changed since counts.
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
  // Also where they named somebody before: that one may have moved before the snapshot was there.
  if (facts.follow === undefined && facts.peers.length > 0 && !facts.isNewCluster) {
    return {
      kind: 'ask-peers',
      peers: facts.peers,
      ...(upstreamUrl !== undefined && { knownUrl: upstreamUrl }),
    };
  }
  if (upstreamUrl !== undefined) return { kind: 'join', upstreamUrl };
  // Who that is shows when the port is open: it may be written in another way, too.
  if (facts.follow !== undefined && !facts.isNewCluster && facts.storedRole === null) {
    return { kind: 'join', upstreamUrl: facts.follow };
  }
  return { kind: 'found' };
}
