import type { ArchiveStatus } from '../../protocol/archive-document.ts';
import type { Check } from '../../protocol/check-document.ts';
import type { BoundStatus } from '../../protocol/eviction-bound.ts';
import type { FailoverStatus } from '../../protocol/failover-document.ts';
import type { FormatsStatus } from '../../protocol/formats-document.ts';
import type { QuotaStatus } from '../../protocol/quota.ts';

/**
 * The fields of a node's `GET /status` response that clients use. Log positions are strings such as
 * `1.c04d-42`.
 */
export interface StatusDocument {
  readonly name: string;
  readonly nodeId: string;
  readonly version: string;
  readonly role: 'primary' | 'replica';
  readonly state: string;
  readonly url: string;
  readonly dataDirectory: string;
  readonly clusterId: string | null;
  readonly epoch: { readonly number: number; readonly id: string } | null;
  readonly positions: {
    readonly durable: string;
    readonly visible: string;
    readonly applied: string;
  };
  /**
   * True if reads on this node are sure to show every write that was acknowledged at `ack=step`. If it is
   * false, `doubt` gives the reason.
   */
  readonly inStep?: boolean;
  readonly doubt?: 'behind' | 'alone' | null;
  /** With `current`, the node itself refuses a read that may be stale. */
  readonly readDefault?: 'current' | 'any';
  readonly uptimeMs: number;
  /** The node's option of this name. */
  readonly failoverPriority?: number | undefined;
  readonly upstream: {
    readonly url: string;
    readonly connected: boolean;
    readonly lagOperations: number | null;
    readonly lagMs: number | null;
    readonly lastError: string | null;
  } | null;
  /**
   * The cluster's members.
   *
   * A member is "settled" once every replica knows of it. Only a settled member counts towards the ack level
   * of a write.
   */
  readonly members: readonly {
    readonly nodeId: string;
    readonly name: string;
    readonly url: string;
    readonly isSettled?: boolean;
  }[];
  readonly followers: readonly {
    readonly nodeId: string;
    readonly name: string;
    readonly connected: boolean;
    readonly lagOperations: number;
    readonly neverTakesOver?: boolean;
  }[];
  readonly tasks: readonly {
    readonly name: string;
    readonly doneBytes: number;
    readonly totalBytes: number | null;
    readonly etaS: number | null;
  }[];
  readonly promise: {
    readonly epoch: { readonly number: number; readonly id: string };
    readonly targetUrl: string;
  } | null;
  /**
   * Why the node is fenced, or null if it is not. `isForeign` is true if the reason is that its upstream
   * belongs to another cluster.
   */
  readonly fence: { readonly kind: string; readonly reason: string; readonly isForeign?: boolean } | null;
  /** The state of automatic failover. It is null without an arbiter. */
  readonly failover?: FailoverStatus | null;
  /** The state of the archive. Only a primary that archives reports it. */
  readonly archive?: ArchiveStatus | null;
  /** The node's own checks. A token with prefixes does not get them. */
  readonly checks?: readonly Check[];
  /** The stored formats that the cluster may begin. */
  readonly formats?: FormatsStatus | undefined;
  /** The quotas of tokens. */
  readonly quotas?: readonly QuotaStatus[];
  /** The bounds for eviction. A token with prefixes does not get them. */
  readonly bounds?: readonly BoundStatus[];
  readonly table: {
    readonly verdict: string;
    readonly position: string | null;
    readonly reason: string | null;
  };
  /**
   * The names of the node's salvage files, which hold writes that the new primary lacked after a failover.
   */
  readonly salvage: readonly string[];
  /** This is false if the caller's token is a monitor's, or is limited to prefixes. */
  readonly mayReadAllKeys?: boolean;
}
