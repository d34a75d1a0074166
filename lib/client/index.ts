/**
 * The client. It needs `fetch` and nothing else: no file of this folder imports a package or a module of
 * Node.
 */
export type { AckLevel } from '../protocol/ack-level.ts';
export { CodedError as ShiplogError, isShiplogError } from '../base/coded-error.ts';
export type { ErrorCode } from '../base/errors.ts';
export type * from './call-types.ts';
export { Client, type ConnectOptions, type ListOptions, connect } from './client.ts';
export {
  LimitReached,
  OutcomeUnknown,
  PositionCompacted,
  PositionLost,
  PreconditionFailed,
} from './errors.ts';
export type { JsonView } from './json-view.ts';
export type { Lock, LockOptions } from './lock.ts';
export { comparePositions } from './session.ts';
export type { WatchOptions } from './watch.ts';
