/** What failover needs of the node around it: facts, and the few acts that change its role. */
import type { EpochRef, LogPoint } from '../../protocol/epoch-history.ts';
import type { EpochBeginKind, EpochEndOperation } from '../../protocol/operation.ts';
import type { Environment } from '../../env/environment.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { RoleState } from '../role-machine.ts';
import type { PeerState } from './peer-state.ts';

export type FenceKind = 'superseded' | 'conflict' | 'lost-data';

export interface FailoverHost {
  readonly environment: Environment;
  readonly logger: Logger;
  readonly nodeId: string;
  readonly members: MemberList;
  readonly state: RoleState;
  /** Where other nodes may be: as the configuration names them, and where this one was before. */
  readonly peerUrls: readonly string[];
  readonly upstreamUrl: string | null;
  /**
   * The upstream was the primary: it is left when it is not any more. Else it is a replica that was given.
   */
  readonly followsPrimary: boolean;
  /** It follows the primary, and its upstream has become a replica. */
  readonly isLeftBehind: boolean;
  /** The epoch-end record with which the log ends, if it does. */
  readonly ended: EpochEndOperation | undefined;
  /** Id of the last epoch in which this node was the primary. */
  readonly reignEpochId: string | null;
  /** Id of the first epoch since which it was the primary without a break, up to that one. */
  readonly reignBeganIn: string | null;
  /** Why it does not take part, where it is fenced or diverged. */
  readonly fenceReason: string | null;
  /** Its content differs from the primary's where their histories agree. */
  readonly isDamaged: boolean;
  /** What is wrong with the rows of its table, where something is. */
  readonly tableDamage: string | null;
  /** Whether writes wait for replicas in step, by this node's configuration. */
  readonly keepsStep: boolean;
  /**
   * Operations beyond the fork may be set aside, whoever wrote them: an operator has said so, or nobody can
   * have counted on them.
   */
  readonly isRejoinAllowed: boolean;
  peerState(): PeerState;
  /** Is a stream to this follower alive? */
  isStreamingTo(nodeId: string): boolean;
  /** How long nothing new has come of the primary through the upstream; for ever where that refused. */
  upstreamSilentMs(): number;
  /** Has it granted leases until a moment ago, and says nothing any more? */
  isUpstreamQuiet(): boolean;
  /** Durable position that a follower confirmed last. */
  confirmedLsn(nodeId: string): number | null;

  /**
   * Another node has said by which time keys expire: this one may have started with a clock that was set
   * meanwhile.
   */
  hearTime(timeMs: number): void;
  /** Takes a node from the list that nobody will ever hear of again. */
  dropMember(nodeId: string): Promise<void>;
  /** What found no room on the disk when it was to be saved. */
  saveAgain(): void;
  /** At once: acknowledges nothing more and drops its followers. */
  fence(kind: FenceKind, reason: string): void;
  /**
   * Resolves when no write is on its way to the log any more: only then it is known where a fenced node's log
   * ends.
   */
  untilIdle(): Promise<void>;
  /** Stops following, and waits for an operator. */
  diverge(reason: string): Promise<void>;
  /** Follows this primary, durably; serves reads. What it holds must be contained there. */
  follow(primary: PeerState): Promise<void>;
  /**
   * Follows another primary with this node's id, from here on under another id.
   * @returns false where that one has to give way.
   * `isFollowed`: the other nodes follow it, so there is nothing to find out.
   */
  giveWay(clone: PeerState, isFollowed: boolean): Promise<boolean>;
  /** Follows its upstream again after the receiver has ended by itself. */
  followAgain(): void;
  /** Resolves when nothing of the upstream is taken or confirmed any more. */
  pauseFollowing(): Promise<void>;
  /** The promotion that this node was promised to came to nothing: it does what it did before. */
  resumeFollowing(): void;
  /**
   * Writes operations after `forkLsn` to a salvage file, then replaces the data with a snapshot of `url`.
   * `openedEpoch`: the one that survives from there on, where it is known.
   */
  setAside(forkLsn: number, url: string, openedEpoch: EpochRef | undefined): Promise<void>;
  /**
   * Replaces the data with a snapshot of `url`, whose log has other content in the same epochs; what follows
   * the last common operation goes into a salvage file.
   */
  replaceDamaged(url: string): Promise<void>;
  /**
   * Finishes the writes that were taken and ends the epoch.
   * @throws ShiplogError where nothing was ended.
   */
  endEpoch(targetNodeId: string, nextEpoch: EpochRef): Promise<LogPoint>;
  /**
   * Resolves when the log ends with a record that hands over to `epochId`. Rejects with the signal's reason.
   */
  untilEnded(epochId: string, signal: AbortSignal): Promise<void>;
  /**
   * Opens an epoch at the end of the log; from then on this node is the primary. `onWaiting`: what it has to
   * wait for meanwhile.
   */
  openEpoch(
    begin: EpochBeginKind,
    epoch: EpochRef,
    acceptedLoss: number | null,
    onWaiting?: (reason: string) => void,
  ): Promise<LogPoint>;
}
