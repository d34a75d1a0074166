/** What a start finds in the data directory, and what this node takes up from there. */
import { DAMAGE_REMEDY } from '../storage/damage-remedy.ts';
import { EpochHistory } from '../protocol/epoch-history.ts';
import { ShiplogError, messageOf, unreachable } from '../base/errors.ts';
import { isLoopback } from '../protocol/node-url.ts';
import { OWN_WRITE_LEVEL } from '../protocol/write-level.ts';
import { randomId } from '../env/random.ts';
import type { RoleEvent } from '../cluster/role-machine.ts';
import { LossMark } from '../storage/directory/loss-mark.ts';
import type { NodeCore } from './node-core.ts';
import { findNodeId, findUpstream, findUpstreamOfFirst } from '../cluster/bootstrap/peer-search.ts';
import { isRestoredWithFollow } from './restored-primary.ts';
import type { RoleChanges } from '../cluster/failover/role-changes.ts';
import { type StartPlan, planStart } from './start-plan.ts';

export class Recovery {
  readonly #core: NodeCore;
  readonly #roleChanges: RoleChanges;
  readonly #lossMark: LossMark;

  constructor(core: NodeCore, roleChanges: RoleChanges) {
    this.#lossMark = new LossMark(core.options.environment.disk, core.directory.path);
    this.#core = core;
    this.#roleChanges = roleChanges;
  }

  /**
   * Opens what is there.
   * @returns how the node goes on once others can reach it.
   */
  async run(): Promise<RoleEvent> {
    const begin = await this.#begin();
    // One without data may still turn out to be the node that founds a cluster.
    if (begin !== 'recovered-without-data') {
      await this.#lossMark.clear().catch((error: unknown) =>
        this.#core.options.logger.warn('a mark that the data directory was gone can not be removed', {
          reason: messageOf(error),
        }),
      );
    }
    return begin;
  }

  async #begin(): Promise<RoleEvent> {
    const { environment, logger, follow, peers, isNewCluster, advertiseUrl } = this.#core.options;
    const { identity, current } = this.#core.directory;
    const facts = {
      hasData: current !== undefined,
      isCopy: this.#core.directory.isCopy,
      storedRole: identity.role,
      storedUpstreamUrl: identity.upstreamUrl,
      storedFollow: identity.configuredFollow,
      follow,
      advertiseUrl,
      peers,
      isNewCluster,
    };
    const plan = planStart(facts);
    const damage = await this.#findCopyDamage();
    if (damage !== undefined) return this.#replaceCopy(plan, damage);
    switch (plan.kind) {
      case 'open-primary': {
        const begin = await this.#openAsPrimary();
        // A restored primary decides about `follow` when its port is open.
        if (plan.isFollowIgnored && !isRestoredWithFollow(this.#core)) {
          logger.warn("this data directory is a primary's: follow in the configuration is ignored");
        }
        return begin;
      }
      case 'open-replica':
        return this.#openAsReplica(plan.upstreamUrl);
      case 'open-seeded':
        await this.#core.becomeAnother("this data directory is a copy of a primary's, and follow is set");
        return this.#openAsReplica(plan.upstreamUrl);
      case 'found':
        return this.#found();
      case 'join':
        return this.#join(plan.upstreamUrl, this.#storedFollowsPrimary(plan.upstreamUrl));
      case 'ask-peers':
        return this.#join(await findUpstream(plan.peers, { ...environment, logger }, plan.knownUrl), true);
      default:
        return unreachable(plan);
    }
  }

  /**
   * The second half of a join, when the port is open: the address to follow may lead back here. So it does
   * where one configuration file for all nodes names the first primary. That may have lost its disk since, so
   * its peers have to say that there is no cluster.
   * @throws ShiplogError `bad-config`, `no-primary`.
   */
  async beginWithoutData(): Promise<RoleEvent> {
    const { options, directory, nodeId } = this.#core;
    const { environment, logger, follow, peers, isNewCluster } = options;
    const upstreamUrl = this.#core.upstreamUrl!;
    if ((await findNodeId(upstreamUrl, environment)) !== nodeId) {
      if (isNewCluster && follow !== undefined) {
        throw new ShiplogError(
          'bad-config',
          `a node either follows another one (${follow}) or founds a cluster: drop follow or newCluster`,
        );
      }
      return 'recovered-without-data';
    }
    const what = `this node has no data, and ${upstreamUrl}, which it is to follow, is its own address`;
    if (follow !== upstreamUrl) {
      throw new ShiplogError('no-primary', `${what}: set follow to the URL of another node`);
    }
    if (!isNewCluster) {
      if (peers.length === 0) {
        throw new ShiplogError(
          'bad-config',
          `${what}: set follow to the URL of another node, ` +
            'or start this one once with --new-cluster to found a new cluster',
        );
      }
      const isLocal = (url: string): boolean => isLoopback(new URL(url).hostname);
      if (isLocal(follow) && !peers.every(isLocal)) {
        throw new ShiplogError(
          'bad-config',
          `follow is ${follow}, which leads each machine to itself: ` +
            'name the first primary as other machines reach it',
        );
      }
      const joinedUrl = await findUpstreamOfFirst(peers, { ...environment, logger }, nodeId);
      if (joinedUrl !== undefined) return this.#join(joinedUrl, true);
    }
    await directory.setIdentity({ role: null, upstreamUrl: null, configuredFollow: null });
    this.#core.clearUpstream();
    return this.#found();
  }

  /**
   * Files that were copied while a node wrote to them are of several moments. Where the times of the files
   * show that it had stopped, nothing has to be read.
   */
  async #findCopyDamage(): Promise<string | undefined> {
    const { options, directory } = this.#core;
    const {
      current,
      closedTable,
      identity: { tableFile },
    } = directory;
    if (current === undefined) return undefined;
    const { databasePath } = current.generation;
    const isInPlace =
      !directory.isCopy && [undefined, options.stores.fileMarkOf(databasePath)].includes(tableFile);
    if (isInPlace || (closedTable !== undefined && options.stores.isAsClosed(databasePath, closedTable))) {
      return undefined;
    }
    options.logger.info(
      'this data directory was copied, moved or restored, and its node had not stopped: ' +
        'checking all of it, which takes a while where it is large',
      { path: directory.path },
    );
    return options.stores.findDamage(options.environment.disk, current);
  }

  /** Some node has the data that this is a bad copy of. */
  async #replaceCopy(plan: StartPlan, damage: string): Promise<RoleEvent> {
    const { path } = this.#core.directory;
    if (plan.kind !== 'open-replica' && plan.kind !== 'open-seeded') {
      throw new ShiplogError(
        'data-directory-invalid',
        `${path} was copied while a node wrote to it, or is damaged: ${damage}; ` +
          'stop that node and copy it again, restore a snapshot, ' +
          'or set follow (--follow URL) to have this node fetch one',
      );
    }
    await this.#core.becomeAnother(
      `${path} was copied while a node wrote to it, or is damaged, so this node fetches a snapshot: ` +
        damage,
    );
    return this.#join(plan.upstreamUrl, false);
  }

  /** A new cluster: an empty database, durable before CURRENT names it. */
  async #found(): Promise<RoleEvent> {
    const { options, directory } = this.#core;
    if (!options.isNewCluster) await this.#lossMark.refuseEmptyPlace();
    const clusterId = randomId(options.environment.random);
    const generation = await directory.newGeneration();
    await options.stores.create(generation.databasePath, clusterId);
    await directory.setCurrent({
      generation,
      clusterId,
      base: { lsn: 0, chain: 0 },
      history: EpochHistory.EMPTY,
      kept: [],
    });
    options.logger.info('founded a cluster', { clusterId });
    return this.#openAsPrimary();
  }

  async #openAsPrimary(): Promise<RoleEvent> {
    const { options, directory, members, nodeId } = this.#core;
    if (directory.identity.role === null) await directory.setIdentity({ role: 'primary' });
    await this.#core.openGeneration();
    const { wal } = this.#core.engine!;
    // A crash may have come between the first segment and its first frame: what counts is the log's content.
    if (wal.end.lsn === directory.current!.base.lsn) await this.#openFirstEpoch();
    const reignEpochId = wal.history.current!.id;
    const opened = directory.identity.reignEpochId;
    // Writes taken in an epoch that others have left would be lost.
    if (opened !== null && wal.history.find(opened) === undefined) {
      throw new ShiplogError(
        'log-damaged',
        `${wal.directory} lacks epoch ${opened}, which this node opened: ${DAMAGE_REMEDY}`,
      );
    }
    if (opened !== reignEpochId) {
      await directory.setIdentity({
        reignEpochId,
        reignBeganIn: this.#roleChanges.reignBeganIn ?? undefined,
      });
    }
    const { formerUrl } = this.#core;
    await members.add({ nodeId, name: options.name, url: options.advertiseUrl, writeLevel: OWN_WRITE_LEVEL });
    // Another process may live there with this node's id.
    if (formerUrl !== undefined) await members.keepUrl(formerUrl);
    this.#throwIfFailed();
    return wal.ended === undefined ? 'recovered-as-primary' : 'recovered-handed-over';
  }

  /** The first epoch of a cluster, also of one that begins with a restored snapshot. */
  async #openFirstEpoch(): Promise<void> {
    const { options, engine, failed } = this.#core;
    const { wal, table } = engine!;
    await this.#roleChanges.commitEpochBegin(
      'first',
      { number: (wal.history.current?.number ?? 0) + 1, id: randomId(options.environment.random) },
      0,
    );
    // From here on every snapshot belongs to an epoch.
    await Promise.race([table.appliedThrough(wal.end.lsn), failed]);
  }

  async #openAsReplica(upstreamUrl: string): Promise<RoleEvent> {
    const { options, directory, book } = this.#core;
    const { fence, configuredFollow } = directory.identity;
    // Whoever names another upstream has looked at why it stopped; the handshake judges anew. So it does of
    // which cluster the upstream is.
    if (
      fence?.kind === 'diverged' &&
      (fence.isForeign === true || (options.follow ?? null) !== configuredFollow)
    ) {
      await this.#core.noteFence(null);
    }
    await this.#core.setUpstream(upstreamUrl, this.#storedFollowsPrimary(upstreamUrl));
    await this.#core.openGeneration();
    this.#throwIfFailed();
    this.#core.isRejoinAllowed = book.promises.some(
      ({ epoch }) => epoch.id === directory.identity.installedUnder,
    );
    const begin = book.isPromised ? 'recovered-promised' : 'recovered-as-replica';
    const { own } = book;
    if (own === undefined) return begin;
    // A promotion of this node that a crash interrupted: it is done, or it is given up. Where the old epoch
    // was ended for it, it may be finished once the others were asked whether they have gone on without it.
    const { wal } = this.#core.engine!;
    if (wal.history.current?.id === own.epoch.id) {
      await this.#roleChanges.becomePrimary(own.epoch);
      return 'recovered-as-primary';
    }
    if (wal.ended?.nextEpoch.id === own.epoch.id) return begin;
    // Reads need no room. It follows nobody until the promise is given up: failover tries that every second.
    return (await this.#core.ifThereIsRoom('give up an interrupted promotion', () =>
      book.withdraw(own.epoch.id),
    ))
      ? begin
      : 'recovered-promised';
  }

  async #join(upstreamUrl: string, followsPrimary: boolean): Promise<RoleEvent> {
    await this.#core.setUpstream(upstreamUrl, followsPrimary);
    return 'recovered-without-data';
  }

  /** What is known of the upstream from before; of one that is new to this node, nothing. */
  #storedFollowsPrimary(upstreamUrl: string): boolean {
    const { identity } = this.#core.directory;
    return identity.upstreamUrl === upstreamUrl && identity.followsPrimary;
  }

  /** What was replayed is applied beside all this, and that may have failed. */
  #throwIfFailed(): void {
    const { failure } = this.#core;
    if (failure !== undefined) throw failure;
  }
}
