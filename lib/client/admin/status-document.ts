import type { LimitedStatus, NodeStatus } from '../../protocol/status-document.ts';

/** A node's `GET /status` response. A token with prefixes does not get the optional fields. */
export type StatusDocument = Omit<LimitedStatus, 'token' | 'history'> &
  Partial<Omit<NodeStatus, keyof LimitedStatus>>;
