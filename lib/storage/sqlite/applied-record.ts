import { type Epoch, EpochHistory, type LogPoint } from '../../protocol/epoch-history.ts';
import type { AppliedState } from '../table/store.ts';

/** An `AppliedState` as plain data that can cross between threads. */
export interface AppliedRecord extends LogPoint {
  readonly clusterId: string;
  readonly epochs: readonly Epoch[];
}

export function stateOf({ clusterId, lsn, chain, epochs }: AppliedRecord): AppliedState {
  return { clusterId, lsn, chain, history: new EpochHistory(epochs) };
}
