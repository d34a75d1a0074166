/**
 * Decides whether a replica is a member or a read replica. The option `readReplica` declares that. Without it,
 * the node at `follow` decides, once: a replica of the primary is a member, and a replica of a replica is a
 * read replica. The role is stored, so no later change of primary affects it.
 *
 *   undecided ─┬─▶ member ─────────▶ undecided, if the operator points `follow` at another node
 *              └─▶ read-replica ───▶ member, by `readReplica: false` or a forced promotion
 *
 * In any doubt the node becomes a member: a cluster that lacks one silently loses its redundancy.
 */
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { ReplicaRoleName } from '../../storage/directory/identity.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import type { FullDiskPolicy } from '../full-disk-policy.ts';
import type { Member, MemberList } from './member-list.ts';

export interface ReplicaRoleOptions {
  readonly node: Pick<ClusterOptions, 'name' | 'advertiseUrl' | 'follow' | 'readReplica' | 'logger'>;
  readonly directory: Pick<DataDirectory, 'identity' | 'changeIdentity'>;
  readonly members: Pick<MemberList, 'all'>;
  readonly fullDisk: Pick<FullDiskPolicy, 'trySaveInBackground'>;
}

/** The part of `ReplicaRole` that a log stream needs. */
export type StreamRole = Pick<ReplicaRole, 'isReadReplica' | 'settle'>;

export class ReplicaRole {
  readonly #options: ReplicaRoleOptions;

  constructor(options: ReplicaRoleOptions) {
    this.#options = options;
  }

  get isReadReplica(): boolean {
    return this.#options.directory.identity.replicaRole === 'read-replica';
  }

  get isUndecided(): boolean {
    return this.#options.directory.identity.replicaRole === 'undecided';
  }

  /** Returns the role of a node that starts as a replica of `upstreamUrl`. */
  atStart(upstreamUrl: string): ReplicaRoleName {
    const { node, directory, members } = this.#options;
    const { replicaRole, upstreamUrl: storedUrl } = directory.identity;
    if (node.readReplica !== undefined) return node.readReplica ? 'read-replica' : 'member';
    if (replicaRole === 'read-replica') return replicaRole;
    const isSameUpstream = upstreamUrl === storedUrl;
    // This is a chained replica of a release that stored no role. Its upstream can't decide, because an
    // upgrade makes that node the primary for a while.
    if (replicaRole === undefined && isSameUpstream && members.all.length > 0 && !this.isIn(members.all)) {
      return 'read-replica';
    }
    if (upstreamUrl !== node.follow) return 'member';
    return isSameUpstream && replicaRole === 'member' ? 'member' : 'undecided';
  }

  /**
   * Gives an undecided node its role, if the upstream has revealed enough.
   * @param members the upstream's member list.
   * @param path the nodes that the upstream's heartbeat has passed, from the primary on. It is empty if the
   * upstream knows no primary, or has sent no heartbeat yet.
   */
  settle(members: readonly Member[], path: readonly string[]): void {
    const { node, directory, fullDisk } = this.#options;
    if (!this.isUndecided) return;
    const isMember = path.length === 1 || this.isIn(members);
    if (!isMember && path.length === 0) return;
    const replicaRole = isMember ? 'member' : 'read-replica';
    if (!isMember) {
      node.logger.info(
        'this node follows a replica, so it becomes a read replica; to make it a member, set readReplica to false',
      );
    }
    fullDisk.trySaveInBackground("note this replica's role", () =>
      directory.changeIdentity({ kind: 'note', facts: { replicaRole } }),
    );
  }

  /** Returns true if the list names this node. A wiped node has a new id, while the list may have its old one. */
  isIn(members: readonly Member[]): boolean {
    const { node, directory } = this.#options;
    return members.some(
      ({ nodeId, name, url }) =>
        nodeId === directory.identity.nodeId || (name === node.name && url === node.advertiseUrl),
    );
  }
}
