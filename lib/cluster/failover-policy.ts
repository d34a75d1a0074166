/**
 * Says who replaces a failed primary: an operator (`promotion/manual-failover`), or the nodes themselves through an
 * arbiter (`auto-failover/auto-failover`). A node has one of the two for its whole run.
 */
import type { Broadcast } from '../base/async/broadcast.ts';
import type { TransportRequest, TransportResponse } from '../env/network/transport.ts';
import type { CheckSource } from '../protocol/check-document.ts';
import type { FailoverPauseOutcome, FailoverStatus } from '../protocol/failover-document.ts';
import type { EpochClaims } from './epochs/epoch-claims.ts';
import type { PeerState } from './peers/peer-state.ts';
import type { HolderFence } from './read-leases/holder-fence.ts';
import type { FailoverReport } from './record/failover-report.ts';
import type { HealthFault } from './record/fitness.ts';

export interface FailoverPolicy extends CheckSource {
  /** The replicas for which writes must wait because they may take over. */
  readonly holders: HolderFence | undefined;
  /** Puts a new epoch into the leader record, if there is one. */
  readonly claims: EpochClaims | undefined;
  /** Says why the primary refuses writes. */
  readonly stallReason: string | undefined;
  /** What decides the control tasks of automatic failover. It is undefined if there are none. */
  readonly facts: AutoFailoverFacts | undefined;
  /** Fires when a control task may have to act. */
  readonly news: Broadcast;

  status(): FailoverStatus | null;
  /** What this node tells its peers. */
  report(): FailoverReport | undefined;
  notePeer(peer: PeerState): void;
  /** Returns true if the replica may get a group that this primary is still syncing. */
  mayStreamEarly(nodeId: string): boolean;
  /** Returns undefined unless the policy serves this path. */
  servePeer(path: string, request: TransportRequest): Promise<TransportResponse> | undefined;
  /** @throws ShiplogError `bad-request` if there is nothing to pause. */
  setPaused(isPaused: boolean): Promise<FailoverPauseOutcome>;

  /** Call this once the data is open, before the node takes up its role. */
  resumeTerm(): void;
  /** Ends the state `starting` of a former primary that has found no rival among these peers. */
  resumeAsPrimary(peers: readonly PeerState[]): Promise<void> | void;
  /** Gathers facts without waiting, and returns the time until it is due again. */
  sample(): number;
  /** Performs a control task, and returns the time until it is due again. */
  perform(task: AutoFailoverTask): Promise<number> | number;
  /** On a primary that is about to stop, waits at most `waitMsMax` for a replica that is catching up. */
  untilSuccessor(waitMsMax: number): Promise<void>;
  /** On a node that is about to stop, gives up any claim to the primary's role, and hands that role over. */
  resign(timeoutMs: number): Promise<void>;
  /** Aborts the control tasks that are under way. Call this after the node's last response. */
  stop(): Promise<void> | void;
}

export type AutoFailoverTask =
  /** Keeps the holders in the leader record true. */
  | 'keep-record'
  /** Replaces the primary if it is silent. */
  | 'take-over'
  /** Gives the role of an unhealthy primary to a fitter holder. */
  | 'hand-over'
  /** Decides whether a restarted primary may go on. */
  | 'prove'
  /** Asks through the arbiter whether any node objects to this process as the primary. */
  | 'challenge'
  /** Looks whether the archive has more than this node. */
  | 'check-archive'
  /** Tries whether the arbiter takes a write. */
  | 'check-arbiter'
  /** Asks a witness for its own checks. */
  | 'check-witness'
  /** Answers the challenge of another process. */
  | 'object';

export interface AutoFailoverFacts {
  readonly isProven: boolean;
  /** True if this process wants to lead, and its peers alone can't prove it. */
  readonly isInStartupCheck: boolean;
  readonly fault: HealthFault | undefined;
}
