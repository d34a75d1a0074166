import { LIMITS } from '../../base/limits.ts';

export const DEFAULT_LIMITS = {
  connectionsMax: LIMITS.connectionsMax,
  /** Limits the active requests, including streams, and separately the pipelined ones that wait. */
  waitingRequestsMax: LIMITS.waitingRequestsMax,
  /** The memory budget for all pipelined requests that wait behind another request. */
  readAheadBytesMax: LIMITS.readAheadBytesMax,
  headBytesMax: LIMITS.requestHeadBytesMax,
  /** The time limit for a request head. It also applies to a new connection that sends nothing. */
  headersTimeoutMs: LIMITS.headersTimeoutMs,
  keepAliveTimeoutMs: LIMITS.keepAliveTimeoutMs,
  /** A client that reads nothing of its response for this long is disconnected. */
  answerIdleMs: LIMITS.answerIdleMs,
};

export interface ListenerLimits extends Readonly<Record<keyof typeof DEFAULT_LIMITS, number>> {
  /** The connection limit for one IPv4 address or IPv6 network. Default: half of `connectionsMax`. */
  readonly connectionsPerAddressMax?: number | undefined;
}
