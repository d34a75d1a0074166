/**
 * Lets the primary find out which replicas follow it now, without a write and without a clock. Raft's
 * ReadIndex does the same with a round of heartbeats.
 *
 * A roll call sends the unchanged member list again, under the stream's next list number. Replicas
 * confirm that number at once, and touch no disk for it. Each stream has one roll call in flight, and
 * the next one serves all that have begun meanwhile.
 */
import type { RollCall } from '../../write/acknowledgements.ts';
import type { Membership } from '../membership/membership.ts';
import type { LeaseGranter } from '../read-leases/lease-granter.ts';
import type { FollowerTable } from '../membership/follower-table.ts';
import type { OutgoingStream } from './outgoing-stream.ts';

export interface RollCallsOptions {
  readonly streams: () => ReadonlyMap<string, OutgoingStream>;
  readonly followers: Pick<FollowerTable, 'get'>;
  readonly membership: Pick<Membership, 'confirmedMembers' | 'isMember'>;
  readonly leases: Pick<LeaseGranter, 'isMuted'>;
}

export class RollCalls {
  readonly #options: RollCallsOptions;
  /** The number of the latest roll call. The first has number 1. */
  #latest = 0;

  constructor(options: RollCallsOptions) {
    this.#options = options;
  }

  begin(): RollCall {
    this.#latest += 1;
    const number = this.#latest;
    for (const stream of this.#options.streams().values()) if (this.isDue(stream)) stream.wake();
    return { answerCount: () => this.#answerCount(number) };
  }

  /** Returns true if the member list has to be sent on this stream, even if it is unchanged. */
  isDue({ nodeId, sentRollCall, answeredRollCall }: OutgoingStream): boolean {
    const { membership, leases } = this.#options;
    if (sentRollCall === this.#latest || answeredRollCall < sentRollCall) return false;
    return nodeId !== undefined && membership.isMember(nodeId) && !leases.isMuted;
  }

  /** Call this whenever a member list is sent, for whatever reason. */
  noteSent(stream: OutgoingStream): void {
    stream.sentRollCall = this.#latest;
  }

  /** Call this when the follower confirms the last member list that it was sent. */
  noteAnswer(stream: OutgoingStream): void {
    stream.answeredRollCall = stream.sentRollCall;
    if (this.isDue(stream)) stream.wake();
  }

  #answerCount(number: number): number {
    const { membership, followers, streams } = this.#options;
    return membership.confirmedMembers.filter(({ nodeId, durableLsn }) => {
      const stream = streams().get(followers.get(nodeId)?.streamId ?? '');
      return durableLsn !== null && stream !== undefined && stream.answeredRollCall >= number;
    }).length;
  }
}
