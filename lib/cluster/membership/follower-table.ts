import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Wal } from '../../storage/wal/wal.ts';
import type { Member, MemberList } from './member-list.ts';
import {
  type Confirmation,
  type Follower,
  type FollowerIdentity,
  confirmed,
  connected,
  disconnected,
  lagMs,
} from './follower.ts';

export interface FollowerTableOptions {
  readonly wal: Pick<Wal, 'end'>;
  readonly clock: Clock;
  readonly members: Pick<MemberList, 'all'>;
}

/** Identifies a log stream and the node that reads it. An anonymous reader has no node id. */
export interface StreamRef {
  readonly streamId: string;
  readonly nodeId: string | undefined;
}

/** Keeps one record in memory for each follower of this node, including disconnected followers. */
export class FollowerTable {
  readonly #options: FollowerTableOptions;
  readonly #followers = new Map<string, Follower>();

  constructor(options: FollowerTableOptions) {
    this.#options = options;
  }

  get all(): readonly Follower[] {
    return [...this.#followers.values()];
  }

  get(nodeId: string): Follower | undefined {
    return this.#followers.get(nodeId);
  }

  /** Returns the follower that reads this stream, or undefined if the stream is anonymous or has ended. */
  ofStream({ nodeId, streamId }: StreamRef): Follower | undefined {
    const follower = nodeId === undefined ? undefined : this.#followers.get(nodeId);
    return follower?.streamId === streamId ? follower : undefined;
  }

  /** Returns how long the follower has been behind this node's log, or 0 if it has applied everything. */
  lagMs(follower: Follower): number {
    const { wal, clock } = this.#options;
    return lagMs(follower, { ownDurableLsn: wal.end.lsn, nowMs: clock.monotonicMs() });
  }

  /**
   * If the table is full, forgets one disconnected follower to make room, preferably one that is not a
   * member. The table's size is limited because a peer can invent any number of node ids.
   * @throws ShiplogError `overloaded` if the table is full and every follower is connected.
   */
  evictIfFull(): void {
    if (this.#followers.size < LIMITS.membersMax) return;
    const members = new Set(this.#options.members.all.map((member) => member.nodeId));
    const offline = this.all.filter((follower) => follower.streamId === null);
    const evicted = offline.find((follower) => !members.has(follower.nodeId)) ?? offline[0];
    if (evicted === undefined) {
      throw new ShiplogError('overloaded', `${this.#followers.size} nodes follow this one already`);
    }
    this.#followers.delete(evicted.nodeId);
  }

  connect(node: FollowerIdentity, streamId: string, afterLsn: number): void {
    const { wal, clock } = this.#options;
    const claim = { ...node, streamId, afterLsn, ownDurableLsn: wal.end.lsn, nowMs: clock.monotonicMs() };
    this.#followers.set(node.nodeId, connected(this.#followers.get(node.nodeId), claim));
  }

  noteSent(stream: StreamRef, sentLsn: number): void {
    const follower = this.ofStream(stream);
    if (follower !== undefined) this.#followers.set(follower.nodeId, { ...follower, sentLsn });
  }

  /** Records a confirmation. `members` is the member list that the follower has saved, or null if unknown. */
  confirm(follower: Follower, confirmation: Confirmation, members: readonly Member[] | null): void {
    const { wal, clock } = this.#options;
    const state = { members, ownDurableLsn: wal.end.lsn, nowMs: clock.monotonicMs() };
    this.#followers.set(follower.nodeId, confirmed(follower, confirmation, state));
  }

  disconnect(stream: StreamRef): void {
    const follower = this.ofStream(stream);
    if (follower !== undefined) this.#followers.set(follower.nodeId, disconnected(follower));
  }

  /** Deletes a follower's record, unless the follower is connected. */
  forget(nodeId: string): void {
    if (this.#followers.get(nodeId)?.streamId === null) this.#followers.delete(nodeId);
  }
}
