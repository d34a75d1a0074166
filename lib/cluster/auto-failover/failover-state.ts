import type { Arbiter } from '../../arbiter/arbiter.ts';
import type { WriteProbe } from '../../storage/write-probe.ts';
import type { Coordination } from '../coordination.ts';
import type { ArbiterCalls } from '../record/arbiter-calls.ts';
import type { FailoverFile } from '../record/failover-file.ts';
import type { LeaderRecordRegister } from '../record/leader-record-register.ts';
import type { ProbeEntry } from '../record/probe-entry.ts';
import type { AssertRule } from '../takeover-rules.ts';
import type { AwaitedHolders } from './awaited-holders.ts';
import type { MemberReports } from './member-reports.ts';
import type { WriteStall } from './write-stall.ts';

/** What a node with an arbiter gives to `AutoFailover`. */
export interface FailoverInputs extends Coordination {
  readonly arbiter: Arbiter;
  /** This node's saved copy of the leader record and the pause. */
  readonly file: FailoverFile;
  /** Tries the disk with a small write. */
  readonly writeProbe: WriteProbe;
  readonly hasArchive: boolean;
  /** Resolves with true if the archive has writes that this node's log lacks. */
  readonly isArchiveAhead: (signal: AbortSignal) => Promise<boolean>;
}

/** The layer of a node's shared state (see `Component`) that the parts of `AutoFailover` take. */
export interface FailoverState extends FailoverInputs {
  /** Limits the time of each call to the arbiter. */
  readonly calls: ArbiterCalls;
  /** Reads and swaps the leader record. */
  readonly register: LeaderRecordRegister;
  /** The arbiter's second entry, for challenges and test writes. */
  readonly probe: ProbeEntry;
  /** The latest report of each member. */
  readonly reports: MemberReports;
  /** The replicas for which the primary's writes wait. */
  readonly awaited: AwaitedHolders;
  /** Says why the primary refuses writes. */
  readonly stall: WriteStall;
  /** Ends the node if it is about to break a rule of a takeover. */
  readonly assertRule: AssertRule;
  /** Returns true from the first step of a stop on, while the node may still be resigning. */
  readonly isToldToStop: () => boolean;
  /** Aborts after the node's last response. */
  readonly stopping: AbortSignal;
}
