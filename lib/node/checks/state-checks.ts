/** The health checks that need no probe, because the node learns their results during normal operation. */
import { Component } from '../../cluster/component.ts';
import type { Follower } from '../../cluster/membership/follower.ts';
import { commitsWrites } from '../../cluster/role-machine.ts';
import {
  type Check,
  type CheckFailure,
  type CheckSource,
  triedCheck,
} from '../../protocol/check-document.ts';
import { LastingFailure } from '../../protocol/lasting-failure.ts';
import { FOREIGN_LOCK_REMEDY, FOREIGN_LOCKS } from '../../storage/table/foreign-lock.ts';
import type { ClusterComponents } from '../assemble-cluster.ts';

export class StateChecks extends Component<ClusterComponents> implements CheckSource {
  readonly #replication = new LastingFailure({
    name: 'replication',
    clock: this.shared.clock,
    failure: () => (commitsWrites(this.shared.role.state) ? this.#absentMembers() : this.#lostPrimary()),
  });
  readonly #tableLock = new LastingFailure({
    name: 'table-lock',
    clock: this.shared.clock,
    failure: () => this.#foreignLock(),
  });

  checks(): readonly Check[] {
    return [
      this.#replication.sample(),
      triedCheck('versions', this.#otherVersions()),
      triedCheck('log-format', this.#outdatedFollowers()),
      triedCheck('table', this.#damage()),
      this.shared.generation.engine?.isLockedOut === true
        ? triedCheck('table-lock', this.#foreignLock())
        : this.#tableLock.sample(),
      triedCheck('salvage', this.#waitingSalvage()),
    ];
  }

  /** Call this once a second. */
  sample(): void {
    this.#replication.sample();
    this.#tableLock.sample();
  }

  #absentMembers(): CheckFailure | undefined {
    const { members, directory } = this.shared;
    const presentIds = new Set([directory.identity, ...this.#connected()].map(({ nodeId }) => nodeId));
    const absent = members.all.filter(({ nodeId }) => !presentIds.has(nodeId));
    if (absent.length === 0) return undefined;
    return {
      cause: `it has no connection to ${absent.map(({ name }) => name).join(', ')}`,
      remedy: 'start that node, or repair the network; if it is gone for good, run shiplog forget',
    };
  }

  #lostPrimary(): CheckFailure | undefined {
    const { directory, role, upstream } = this.shared;
    const { fence } = directory.identity;
    if (fence !== null) {
      const mayRejoin = fence.kind === 'diverged' && fence.isForeign !== true;
      return {
        cause: fence.reason,
        remedy: mayRejoin
          ? 'run shiplog rejoin'
          : 'let it reach the primary of its cluster, or promote a node',
      };
    }
    if (role.state === 'bootstrapping') {
      return {
        cause: 'it has not fetched its data yet',
        remedy: 'wait for its snapshot, or read its log',
      };
    }
    const error = upstream.status?.lastError ?? null;
    if (upstream.isFollowingPrimary && error === null) return undefined;
    return {
      cause: error ?? 'it has no contact with a primary',
      remedy: 'fix that error; if the primary is gone for good, promote a node',
    };
  }

  #otherVersions(): CheckFailure | undefined {
    const own = this.shared.node.version;
    const others = this.#connected()
      .filter(({ version }) => version !== own)
      .map(({ name, version }) => `${name} runs ${version ?? 'an earlier release'}`);
    if (others.length === 0) return undefined;
    return {
      cause: `it runs ${own}, but ${others.join(', ')}`,
      remedy: 'bring all nodes to the same release',
    };
  }

  #outdatedFollowers(): CheckFailure | undefined {
    const names = this.shared.generation.downstream?.sender.outdatedFollowers.names ?? [];
    if (names.length === 0) return undefined;
    return {
      cause: `it refuses ${names.join(', ')}, whose release is too old; reads there get old values`,
      remedy: 'upgrade that follower, or stop it',
    };
  }

  #damage(): CheckFailure | undefined {
    const health = this.shared.generation.engine?.tableHealth;
    const remedy = health?.remedy;
    return remedy === undefined ? undefined : { cause: health!.finding!.reason!, remedy };
  }

  #foreignLock(): CheckFailure | undefined {
    const lock = this.shared.generation.engine?.store.foreignLock;
    return lock && { cause: FOREIGN_LOCKS[lock], remedy: FOREIGN_LOCK_REMEDY };
  }

  #waitingSalvage(): CheckFailure | undefined {
    if (this.shared.salvage.pending.length === 0) return undefined;
    return {
      cause: 'it keeps operations that a failover left behind',
      remedy: 'decide about them with shiplog salvage, on its machine',
    };
  }

  #connected(): readonly Follower[] {
    return this.shared.generation.downstream?.followers.all.filter(({ streamId }) => streamId !== null) ?? [];
  }
}
