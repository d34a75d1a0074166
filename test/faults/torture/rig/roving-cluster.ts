/**
 * A cluster whose primary changes. Each node is started again and again in the same place and with the same
 * flags, whatever its role is by then. The nodes' statuses tell which one is the primary.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import { withCompileCache } from './compile-cache.ts';
import { freePort } from '../../../support/free-port.ts';
import { LoopDisk } from './loop-disk.ts';
import { NodeLink } from './node-link.ts';
import type { NodeStatus } from '../../../../lib/protocol/status-document.ts';
import type { NodeProcess } from '../../../support/node-process.ts';
import { spawnNode } from './spawn-node.ts';
import type { Machine } from './routed-network.ts';
import type { Workbench } from './workbench.ts';

const NAMES = ['one', 'two', 'three'] as const;
const DISK_SIZE = '1G';
const SETTLED_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 20;

/** The place of one node. Each restart puts a new process into it. */
export interface Seat {
  readonly name: string;
  readonly dataDirectory: string;
  readonly url: string;
  /** Null where nodes reach each other directly. */
  readonly link: NodeLink | null;
  /** Null where its data lies beside that of the others. */
  readonly disk: LoopDisk | null;
  /** Null if the node listens on the loopback of this process. */
  readonly machine: Machine | null;
  process: NodeProcess;
}

/** All nodes share one history, and the primary has nothing left to send. */
export interface SettledCluster {
  readonly primary: Seat;
  readonly replicas: readonly Seat[];
  readonly visibleLsn: number;
  /** Tag (`1.c04d`) of each epoch of the one history, by its number. */
  readonly epochTags: ReadonlyMap<number, string>;
}

export interface RovingClusterOptions {
  readonly workbench: Workbench;
  readonly nodeEnvironment: NodeJS.ProcessEnv;
  /** Do nodes reach each other on links that can be cut? */
  readonly hasLinks: boolean;
  /** Has each node a disk of its own, that can break? Else they share one. */
  readonly hasDisks?: boolean;
  /** One node runs on each of these machines. Without them, the nodes run on the loopback. */
  readonly machines?: readonly Machine[];
  /** The default is the number of machines, or else three. */
  readonly nodeCount?: number;
}

export class RovingCluster {
  readonly seats: readonly Seat[];
  readonly #start: (seat: Omit<Seat, 'process'>, launcher?: readonly string[]) => NodeProcess;

  private constructor(
    seats: readonly Seat[],
    start: (seat: Omit<Seat, 'process'>, launcher?: readonly string[]) => NodeProcess,
  ) {
    this.seats = seats;
    this.#start = start;
  }

  /** Resolves when the first node is the primary and the others follow it. */
  static async start({
    workbench,
    nodeEnvironment,
    hasLinks,
    hasDisks = false,
    machines,
    nodeCount = machines?.length,
  }: RovingClusterOptions): Promise<RovingCluster> {
    const environment = withCompileCache(nodeEnvironment);
    const places: Omit<Seat, 'process'>[] = [];
    for (const [index, name] of NAMES.slice(0, nodeCount).entries()) {
      const machine = machines?.[index] ?? null;
      const port = await freePort();
      const link = hasLinks ? await NodeLink.open(await freePort(), port) : null;
      const disk = hasDisks ? await LoopDisk.make(workbench, `disk-${name}`, { size: DISK_SIZE }) : null;
      places.push({
        name,
        dataDirectory: disk === null ? workbench.path(name) : `${disk.mountPoint}/data`,
        url: `http://${machine?.address ?? '127.0.0.1'}:${port}`,
        link,
        disk,
        machine,
      });
    }
    const firstUrl = places[0]!.link?.url ?? places[0]!.url;
    const start = (
      { name, dataDirectory, url, link, machine }: Omit<Seat, 'process'>,
      launcher: readonly string[] = [],
    ): NodeProcess =>
      spawnNode({
        launcher: [...(machine?.launcher ?? []), ...launcher],
        workbench,
        environment,
        name,
        dataDirectory,
        port: Number(new URL(url).port),
        ...(name === NAMES[0] ? {} : { followUrl: firstUrl }),
        ...(link === null ? {} : { advertiseUrl: link.url }),
        ...(machine === null ? {} : { host: machine.address, advertiseUrl: url }),
      });
    const cluster = new RovingCluster(
      places.map((place) => ({ ...place, process: start(place) })),
      start,
    );
    await Promise.all(cluster.seats.map((seat) => seat.process.ready()));
    await cluster.settled();
    return cluster;
  }

  get urls(): readonly string[] {
    return this.seats.map((seat) => seat.url);
  }

  /**
   * Of the dead: with the flags of its first start. Only started, not ready yet.
   * @param launcher see `SpawnOptions`.
   */
  restart(seat: Seat, launcher?: readonly string[]): void {
    seat.process = this.#start(seat, launcher);
  }

  /**
   * Resolves when one node is the primary, the others follow it, and all show the same position. To be
   * called while nothing is written.
   * @throws Error with what they say, when it takes too long.
   */
  async settled(): Promise<SettledCluster> {
    const deadlineMs = performance.now() + SETTLED_TIMEOUT_MS;
    for (;;) {
      const statuses = await Promise.all(
        this.seats.map((seat) => seat.process.status().catch((error: Error) => error)),
      );
      const settled = this.#judge(statuses);
      if (typeof settled !== 'string') return settled;
      if (performance.now() > deadlineMs) {
        throw new Error(`the nodes did not agree within ${SETTLED_TIMEOUT_MS} ms: ${settled}`);
      }
      await sleep(POLL_INTERVAL_MS);
    }
  }

  /** @returns why not, where they have not settled. */
  #judge(statuses: readonly (NodeStatus | Error)[]): SettledCluster | string {
    const shown = statuses.map((status, index) =>
      status instanceof Error
        ? `${this.seats[index]!.name}: ${status.message}`
        : `${status.name}: ${status.state} in epoch ${tagOf(status.epoch)} at ${status.positions.visible}`,
    );
    const positions = new Set<string>();
    const primaries: { readonly seat: Seat; readonly status: NodeStatus }[] = [];
    for (const [index, status] of statuses.entries()) {
      if (status instanceof Error || (status.state !== 'primary' && status.state !== 'following')) {
        return shown.join('; ');
      }
      // The position alone has only four digits of the epoch's id.
      positions.add(`${status.epoch?.id} ${status.positions.visible}`);
      if (status.state === 'primary') primaries.push({ seat: this.seats[index]!, status });
    }
    const [primary] = primaries;
    if (positions.size > 1 || primaries.length !== 1 || primary === undefined) return shown.join('; ');
    return {
      primary: primary.seat,
      replicas: this.seats.filter((seat) => seat !== primary.seat),
      visibleLsn: Number(primary.status.positions.visible.split('-')[1]),
      epochTags: epochTagsOf(primary.status),
    };
  }

  /** The replicas first: they take what the primary still has to send. */
  async stop({ primary, replicas }: SettledCluster): Promise<void> {
    for (const seat of [...replicas, primary]) await seat.process.stop();
    await this.closeLinks();
  }

  async closeLinks(): Promise<void> {
    for (const { link } of this.seats) await link?.close();
  }
}

export function epochTagsOf({ history }: NodeStatus): ReadonlyMap<number, string> {
  // In JSON, the history is the list of its epochs.
  const epochs = history as unknown as NodeStatus['history']['epochs'];
  return new Map(epochs.map((epoch) => [epoch.number, tagOf(epoch)]));
}

function tagOf(epoch: { readonly number: number; readonly id: string } | null): string {
  return epoch === null ? 'none' : `${epoch.number}.${epoch.id.slice(0, 4)}`;
}
