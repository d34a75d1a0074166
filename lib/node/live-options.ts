import type { AckLevel } from '../protocol/ack-level.ts';
import type { EvictionBound } from '../protocol/eviction-bound.ts';
import type { Quota } from '../protocol/quota.ts';
import type { ReadDefaultOption } from '../protocol/read-level.ts';

/** The options that a reload may change while the node runs. */
export interface LiveNodeOptions {
  readonly readyLagMs: number;
  readonly forwardTimeoutMs: number;
  readonly queueBytesMax: number;
  /** A write that names no ack level gets this one. */
  readonly ackDefault: AckLevel;
  /** The lowest ack level allowed. A write that asks for a lower level gets this level instead. */
  readonly ackMinimum: AckLevel;
  /** A read that names no level gets this one. Default: `current`. */
  readonly readDefault?: ReadDefaultOption;
  /** If false, this node leaves all Redis commands to the gateways. Default: true. */
  readonly runsRedisCommands?: boolean;
  /** If true, the metrics name job queues even to a monitor's token. Default: false. */
  readonly showsQueueNames?: boolean;
  /** Patterns of the Redis keys that are job queues, besides those of the common libraries. Default: none. */
  readonly queueKeys?: readonly string[];
  /** A job queue that has stalled for longer than this is stuck. Default: five minutes. */
  readonly queueStuckMs?: number;
  /** The quotas of the access tokens. Default: none. */
  readonly quotas?: readonly Quota[];
  /** The prefixes under which the primary evicts keys. Default: none. */
  readonly bounds?: readonly EvictionBound[];
}
