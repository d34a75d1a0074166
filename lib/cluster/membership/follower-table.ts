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

/** An anonymous reader has no node id. */
export interface StreamRef {
  readonly streamId: string;
  readonly nodeId: string | undefined;
}

/** Keeps a record in memory for each follower of this node, including disconnected ones. */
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

  /** Returns undefined if the stream is anonymous or has ended. */
  ofStream({ nodeId, streamId }: StreamRef): Follower | undefined {
    const follower = nodeId === undefined ? undefined : this.#followers.get(nodeId);
    return follower?.streamId === streamId ? follower : undefined;
  }

  lagMs(follower: Follower): number {
    const { wal, clock } = this.#options;
    return lagMs(follower, { ownDurableLsn: wal.end.lsn, nowMs: clock.monotonicMs() });
  }

  /**
   * Forgets one disconnected follower, preferably not a member. The table needs a limit because a peer can
   * invent any number of node ids.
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

  /** `members` is the list that the follower has saved, or null if that is unknown. */
  confirm(follower: Follower, confirmation: Confirmation, members: readonly Member[] | null): void {
    const { wal, clock } = this.#options;
    const state = { members, ownDurableLsn: wal.end.lsn, nowMs: clock.monotonicMs() };
    this.#followers.set(follower.nodeId, confirmed(follower, confirmation, state));
  }

  disconnect(stream: StreamRef): void {
    const follower = this.ofStream(stream);
    if (follower !== undefined) this.#followers.set(follower.nodeId, disconnected(follower));
  }

  /** Keeps a follower that is connected. */
  forget(nodeId: string): void {
    if (this.#followers.get(nodeId)?.streamId === null) this.#followers.delete(nodeId);
  }
}
