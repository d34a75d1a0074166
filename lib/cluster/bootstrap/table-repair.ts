/**
 * Mends this node's table from its peers, in any role.
 *
 * - A damaged row is replaced in place by a peer's. If a later write has changed the key, the log heals it instead.
 * - If the table needs a new copy, a replica fetches one from a primary that knows of no damage. A primary hands over
 *   first, as for any fault (auto-failover/resignation).
 *
 * Rows are repaired even in a table that needs a copy, so two nodes with very many damaged rows heal each other.
 */
import { LogOnce } from '../../env/observe/log-once.ts';
import { loggedKey, loggedMessage } from '../../env/observe/logged-key.ts';
import type { Engine } from '../../storage/engine.ts';
import { isDamage } from '../../storage/table/check/table-damage.ts';
import { Component } from '../component.ts';
import type { Coordination } from '../coordination.ts';
import { PeerCalls } from '../peers/peer-calls.ts';
import { isEnding } from '../role-machine.ts';
import { type RowsAnswer, askForRows, askSoundness } from './shared-rows.ts';

export class TableRepair extends Component<Coordination> {
  readonly #calls = new PeerCalls(this.shared.environment);
  readonly #watched = new WeakSet<Engine>();
  /** Each peer has its own work, so a silent one holds up no other. */
  readonly #peers = new Map<string, { isBusy: boolean; readonly failure: LogOnce }>();

  /** Starts the repairs that are due. Call this once a second. */
  attempt(): void {
    const { clock, role, generation } = this.shared;
    const { engine } = generation;
    if (engine === undefined || !this.#isInUse(engine)) return;
    if (!this.#watched.has(engine)) {
      this.#watched.add(engine);
      engine.store.damage.found.listen(() => clock.defer(() => this.attempt()));
    }
    try {
      engine.tableHealth.recheckRows();
    } catch (error) {
      return role.fail(error);
    }
    const { store, table, tableHealth } = engine;
    if (store.damage.rowCount === 0 && !tableHealth.needsCopy) return;
    if (store.damage.keys.some((key) => table.lastLsnOf(key) > table.applied.lsn)) {
      void table.appliedThrough(table.visible.lsn);
    }
    const urls = this.#peerUrls;
    if (urls.size === 0 && table.failure !== undefined) role.fail(table.failure);
    for (const url of urls) void this.#repairFrom(url, engine);
  }

  #isInUse(engine: Engine): boolean {
    const { role, generation } = this.shared;
    return generation.engine === engine && !isEnding(role.state) && role.state !== 'bootstrapping';
  }

  get #peerUrls(): ReadonlySet<string> {
    const { directory, members, role, upstreamAddress } = this.shared;
    const urls = members.all
      .filter(({ nodeId }) => nodeId !== directory.identity.nodeId)
      .map(({ url }) => url);
    return new Set(role.state === 'following' ? [upstreamAddress.url!, ...urls] : urls);
  }

  async #repairFrom(url: string, engine: Engine): Promise<void> {
    const peer = this.#peers.get(url) ?? {
      isBusy: false,
      failure: new LogOnce(this.shared.logger, 'can not repair the table from a peer; trying again'),
    };
    this.#peers.set(url, peer);
    if (peer.isBusy) return;
    peer.isBusy = true;
    try {
      if (!(await this.#replaceTable(url, engine))) await this.#repairRows(url, engine);
      peer.failure.end();
    } catch (error) {
      if (this.#isInUse(engine)) peer.failure.note(loggedMessage(error), { peer: url });
    }
    peer.isBusy = false;
  }

  /** Returns true if the node has begun to fetch a new copy. */
  async #replaceTable(url: string, engine: Engine): Promise<boolean> {
    const { node, role, upstreamAddress, replacement, coordinator } = this.shared;
    const isDue = (): boolean =>
      this.#isInUse(engine) &&
      engine.tableHealth.needsCopy &&
      role.state === 'following' &&
      url === upstreamAddress.url;
    if (!isDue()) return false;
    const { isSound } = await askSoundness(this.#calls, url);
    if (!isSound) return false;
    return coordinator.exclusivelySoon({ kind: 'other', activity: 'replacing its table' }, async () => {
      if (!isDue()) return false;
      // A failing disk would fill up with old tables. The snapshot is checked, and has all of this node's log.
      await replacement.replaceTable({ isKept: false });
      node.metrics.tableRepairs.increment();
      return true;
    });
  }

  /** Asks for one key at a time, because the peer refuses a request that meets a damaged row of its own. */
  async #repairRows(url: string, engine: Engine): Promise<void> {
    const { logger, metrics } = this.shared.node;
    let damage: unknown;
    for (const key of engine.store.damage.keys) {
      try {
        const answer = await askForRows(this.#calls, url, { forkLsn: Number.MAX_SAFE_INTEGER, keys: [key] });
        if (!this.#isInUse(engine)) return;
        const [row] = answer.rows;
        if (row === undefined) continue;
        if (await engine.store.repairRow({ row, throughLsn: sharedLsnOf(answer, engine) })) {
          logger.warn('repaired a damaged row from a peer', { key: loggedKey(key), peer: url });
          metrics.tableRepairs.increment();
        } else if (row.lsn > engine.table.applied.lsn) engine.store.damage.offer(key, row.value);
      } catch (error) {
        if (!isDamage(error)) throw error;
        damage ??= error;
      }
    }
    if (this.#isInUse(engine)) engine.tableHealth.recheckRows();
    if (damage !== undefined) throw damage as Error;
  }
}

/** Returns the LSN through which the peer has this node's log and vouches for its rows, or else 0. */
function sharedLsnOf({ end, epochId }: RowsAnswer, { history }: Engine): number {
  const epoch = epochId === undefined ? undefined : history.find(epochId);
  return epoch === undefined ? 0 : Math.min(end.lsn, epoch.lastLsn ?? end.lsn);
}
