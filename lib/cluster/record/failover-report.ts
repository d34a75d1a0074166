/** Defines what a node with an arbiter tells its peers. The report is a part of its `PeerState`. */
import * as v from 'valibot';
import { FAILOVER_RECORD, type FailoverRecord } from './failover-record.ts';
import { PAUSE, type Pause } from './pause.ts';

export interface FailoverReport {
  /** The URL of the node's arbiter. */
  readonly arbiter: string;
  /** The kind of the node's latest `Reading`. A later release may report a kind that this one lacks. */
  readonly reading: string;
  /** The latest record that the node knows. */
  readonly record: FailoverRecord | null;
  /** The pause as it is on the node's disk. */
  readonly pause: Pause;
  /** True if the node's options, state and table would let it take over. */
  readonly mayTakeOver: boolean;
  /** True if the node is the primary, and can't acknowledge writes because of its disk or its holders. */
  readonly isStuck: boolean;
}

export const FAILOVER_REPORT: v.GenericSchema<unknown, FailoverReport> = v.object({
  arbiter: v.pipe(v.string(), v.maxLength(2_048)),
  reading: v.pipe(v.string(), v.maxLength(32)),
  record: v.nullable(FAILOVER_RECORD),
  pause: PAUSE,
  mayTakeOver: v.boolean(),
  isStuck: v.boolean(),
});
