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
  // If all nodes share one configuration, the primary finds its own URL in `follow`.
  const follow = facts.follow === facts.advertiseUrl ? undefined : facts.follow;
  // Only an edited `follow` makes the copy of a primary a replica. The saved value may date from a time when
  // the primary was a replica.
  if (
    facts.hasData &&
    facts.storedRole === 'primary' &&
    facts.isCopy &&
    follow !== undefined &&
    follow !== facts.storedFollow
  ) {
    return { kind: 'open-seeded', upstreamUrl: follow };
  }
  // Data has no stored role after a restore, or after a crash while founding a cluster.
  if (facts.hasData && facts.storedRole !== 'replica') {
    return { kind: 'open-primary', isFollowIgnored: follow !== undefined };
  }
  // Prefer the last upstream to an unedited `follow`, which may name a primary that has been replaced.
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
  // A node whose `follow` names itself may be a primary that has lost its disk, so founding is not safe yet.
  // `Recovery.beginWithoutData` decides once the port is open.
  if (facts.follow !== undefined && !facts.isNewCluster && facts.storedRole === null) {
    return { kind: 'join', upstreamUrl: facts.follow };
  }
  return { kind: 'found' };
}
