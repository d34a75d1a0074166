/** Changes which node this node follows, and pauses or resumes replication, as failover decides. */
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { DataReplacement } from '../bootstrap/data-replacement.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import type { CurrentGeneration } from '../current-generation.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { NodeIdChange } from '../node-id-change.ts';
import type { UpstreamAddress } from '../replication/upstream-address.ts';
import type { UpstreamLink } from '../replication/upstream-link.ts';
import { commitsWrites, isEnding } from '../role-machine.ts';
import type { Role } from '../role.ts';
import type { Fencing } from './fencing.ts';
import { givesWay } from './find-clone.ts';
import { findFork } from './find-fork.ts';
import { fulfilVotes } from './fulfil-votes.ts';
import type { NodeFacts } from './node-facts.ts';
import type { PeerState } from './peer-state.ts';
import type { VoteBook } from './vote-book.ts';

export interface FollowingOptions {
  readonly node: ClusterOptions;
  readonly directory: DataDirectory;
  readonly members: Pick<MemberList, 'all'>;
  readonly book: VoteBook;
  readonly role: Pick<Role, 'state' | 'apply'>;
  readonly generation: Pick<CurrentGeneration, 'engine' | 'admitFollowers' | 'releaseWaiters'>;
  readonly upstream: Pick<UpstreamLink, 'stop' | 'restart'>;
  readonly upstreamAddress: Pick<UpstreamAddress, 'url' | 'set'>;
  readonly facts: Pick<NodeFacts, 'peerState'>;
  readonly fencing: Pick<Fencing, 'fence' | 'untilIdle' | 'setRejoinAllowed'>;
  readonly idChange: NodeIdChange;
  readonly replacement: Pick<DataReplacement, 'replaceDamaged'>;
}

export class Following {
  readonly #options: FollowingOptions;

  constructor(options: FollowingOptions) {
    this.#options = options;
  }

  /** Makes this node a replica of the given primary, durably. The primary's log must contain this node's. */
  async follow({ nodeId, url }: PeerState): Promise<void> {
    const { directory, members, book, role, generation, upstream, upstreamAddress, fencing } = this.#options;
    await upstream.stop();
    await upstreamAddress.set(url, true);
    // Clear the saved fence, unless a snapshot is being downloaded. In that case the fence must stay until
    // the snapshot is installed, or a restart would open the old data and serve it.
    if (role.state !== 'bootstrapping') await directory.setIdentity({ fence: null });
    fencing.setRejoinAllowed(false);
    // Some writes may still wait here for confirmations. The new primary holds them all, so it can count as
    // one confirmation. That is safe only if a later promotion is sure to ask the new primary, or to ask this
    // node if the new primary is lost. So all members must know both nodes (`isSettled`).
    // The check compares ids and not URLs, because a wiped node keeps its URL.
    const areBothSettled = [directory.identity.nodeId, nodeId].every((id) =>
      members.all.some((member) => member.nodeId === id && member.isSettled === true),
    );
    generation.releaseWaiters(
      'ack-timeout',
      'the primary has changed: the new one has the write, but too few others have confirmed it',
      areBothSettled ? 1 : 0,
    );
    await fulfilVotes(book, generation.engine);
    if (role.state === 'bootstrapping' || isEnding(role.state)) return;
    generation.admitFollowers();
    // Stop the replication stream again: a snapshot download may have finished during the awaits above and
    // opened a new stream.
    await upstream.stop();
    if (isEnding(role.state)) return;
    role.apply('primary-found');
  }

  /**
   * Takes a new id and follows `clone`, another primary that has this node's id.
   * @param isFollowed is true if the other nodes already follow the clone, which settles who must yield.
   * @returns false if the clone must yield instead; this node is then unchanged.
   */
  async yieldToClone(clone: PeerState, isFollowed: boolean): Promise<boolean> {
    const { node, directory, role, generation, facts, fencing, idChange, replacement } = this.#options;
    const { wal } = generation.engine!;
    // Find the last LSN that both logs share. A copied data directory needs no search on its first start: it
    // has no writes of its own yet, so its whole log is shared.
    const forkLsn = directory.isCopy ? wal.end.lsn : await findFork(wal, clone.url, node.environment);
    if (!isFollowed && !givesWay(facts.peerState(), clone, forkLsn)) return false;
    const reason =
      `${clone.name} (${clone.url}) is the primary with this node's id: ` +
      'one data directory is a copy of the other';
    if (commitsWrites(role.state) || forkLsn < wal.end.lsn) fencing.fence('superseded', reason);
    await fencing.untilIdle();
    if (forkLsn < wal.end.lsn) {
      await replacement.replaceDamaged(clone.url, forkLsn, () => idChange.takeNewId(reason));
    } else {
      await idChange.takeNewId(reason);
      await this.follow(clone);
    }
    return true;
  }

  /**
   * Replaces this node's data with a snapshot from `url`. It is used when the two logs have the same epochs
   * but different content. This node's operations after the last common one go into a salvage file.
   */
  async replaceDamaged(url: string): Promise<void> {
    const { node, generation, replacement } = this.#options;
    await replacement.replaceDamaged(url, await findFork(generation.engine!.wal, url, node.environment));
  }

  /** Reconnects to the current upstream, after that upstream has ended the stream with a refusal. */
  reconnect(): void {
    const { generation, upstream, upstreamAddress } = this.#options;
    if (generation.engine !== undefined) upstream.restart(upstreamAddress.url!, generation.engine);
  }

  /** Pauses replication for a vote. Resolves when this node no longer stores or confirms any operation. */
  async pause(): Promise<void> {
    const { role, upstream } = this.#options;
    await upstream.stop();
    if (role.state === 'following' || role.state === 'handed-over') role.apply('promised');
  }

  /** Returns to the state before `pause`, after the promotion that this node voted for was abandoned. */
  resume(): void {
    const { directory, role, fencing } = this.#options;
    if (role.state !== 'promised') return;
    fencing.setRejoinAllowed(false);
    // A former primary has no upstream to resume, so it returns to `handed-over`. It waits there until it or
    // its chosen successor opens an epoch.
    role.apply(directory.identity.role === 'primary' ? 'released-handed-over' : 'released');
  }
}
