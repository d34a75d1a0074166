/** The entry point of `shiplog/client`. This client needs only `fetch`: no package and no Node.js module. */
export type { AckLevel } from '../protocol/ack-level.ts';
export { CodedError as ShiplogError, isShiplogError } from '../base/coded-error.ts';
export type { ErrorCode } from '../base/errors.ts';
export type * from './call-types.ts';
export { Client, type ConnectOptions, connect } from './client.ts';
export {
  LimitReached,
  OutcomeUnknown,
  PositionCompacted,
  PositionLost,
  PreconditionFailed,
} from './errors.ts';
export type { JsonView } from './json-view.ts';
export type { Lock, LockOptions } from './lock.ts';
export type { ReadFrom } from './routing/read-router.ts';
export { comparePositions } from './session.ts';
export type { WatchOptions } from './watch.ts';
