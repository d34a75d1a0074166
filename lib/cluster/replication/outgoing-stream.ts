import type { AckBound } from '../../protocol/ack-bound.ts';
import type { UnsyncedGroup } from '../../storage/wal/unsynced-group.ts';
import type { WalCursor } from '../../storage/wal/wal-cursor.ts';
import type { Member } from '../membership/member-list.ts';
import type { LeaseStream } from '../read-leases/lease-granter.ts';
import { ReplicaLink } from '../read-leases/lease-length.ts';
import type { StepGrant } from '../read-leases/step-lease.ts';
import { HOLDER_LAG_MS_MAX, STEP_LAG_MS_MAX, StepPace } from '../read-leases/step-pace.ts';
import type { FollowerIdentity } from '../membership/follower.ts';

/** Holds the sender's state for one open `GET /wal` response. */
export class OutgoingStream implements LeaseStream {
  readonly streamId: string;
  /** The follower's node id. It is undefined for an anonymous reader, which sends no confirmations. */
  readonly nodeId: string | undefined;
  readonly cursor: WalCursor;
  /** True if the follower accepts early groups. */
  readonly takesEarly: boolean;
  /** The group that was sent early, until its sync is announced. The cursor waits before it. */
  earlyGroup: UnsyncedGroup | undefined;
  /** Aborting this controller ends the stream gracefully: the reader gets a last message with the reason. */
  readonly ending = new AbortController();
  /** Aborting this controller cuts the connection at once. */
  readonly dropping = new AbortController();
  /** The monotonic time at which the reader last asked for a chunk. */
  pulledMs: number;
  /** True once the follower has opened its `POST /peer/confirm` request for this stream. */
  hasConfirmationRequest = false;
  /** How far the follower's clock is ahead of cluster time. It is undefined until the follower reports. */
  clockAheadMs: number | undefined;
  /** The member list that was last sent on this stream. */
  sentMembers: readonly Member[] = [];
  /** The number of member lists that were sent on this stream. */
  listCount = 0;
  /** The `listCount` with which `sentMembers` was first sent. A roll call repeats a list under a new number. */
  changedListCount = 0;
  /** The latest roll call that had begun when the last member list was sent. */
  sentRollCall = 0;
  /** The latest roll call that the follower has answered. */
  answeredRollCall = 0;
  /** The ack bound that was last sent on this stream. */
  sentAckBound: AckBound | undefined;
  readonly readerPace = new StepPace(STEP_LAG_MS_MAX);
  readonly holderPace = new StepPace(HOLDER_LAG_MS_MAX);
  readonly link = new ReplicaLink();
  heartbeatDueMs = 0;
  pendingGrant: StepGrant | undefined;
  announcedLsn = Number.NaN;
  announcedHeldLsn: number | undefined;
  wake = (): void => {};

  constructor(streamId: string, node: FollowerIdentity | undefined, cursor: WalCursor, nowMs: number) {
    this.streamId = streamId;
    this.nodeId = node?.nodeId;
    this.cursor = cursor;
    this.takesEarly = node?.takesEarly === true;
    this.pulledMs = nowMs;
  }
}
