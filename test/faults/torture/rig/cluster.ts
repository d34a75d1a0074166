import { withCompileCache } from './compile-cache.ts';
import { freePort } from '../../../support/free-port.ts';
import type { LoopDisk } from './loop-disk.ts';
import type { NodeProcess } from '../../../support/node-process.ts';
import { type SpawnOptions, spawnNode } from './spawn-node.ts';
import type { Workbench } from './workbench.ts';

export interface ClusterDirectories {
  readonly primary: string;
  readonly replica: string;
}

/** Of its own, for each node. */
export type ClusterDisks = Readonly<Record<keyof ClusterDirectories, LoopDisk>>;

export function directoriesOf(workbench: Workbench, disks?: ClusterDisks): ClusterDirectories {
  if (disks === undefined) return { primary: workbench.path('primary'), replica: workbench.path('replica') };
  return { primary: `${disks.primary.mountPoint}/data`, replica: `${disks.replica.mountPoint}/data` };
}

export interface ClusterPorts {
  readonly primary: number;
  readonly replica: number;
}

/**
 * Where a node lives, and where the other one reaches it, when both is not simply its port of the loopback.
 */
export type NodePlace = Pick<SpawnOptions, 'launcher' | 'host' | 'advertiseUrl'>;

export interface ClusterPlaces {
  readonly primary: NodePlace;
  readonly replica: NodePlace;
}

/** A primary and a replica, each started again and again in the same place. */
export class TortureCluster {
  readonly #workbench: Workbench;
  readonly #directories: ClusterDirectories;
  readonly #ports: ClusterPorts;
  readonly #places: ClusterPlaces | undefined;
  readonly #environment: NodeJS.ProcessEnv;
  primary: NodeProcess;
  replica: NodeProcess;

  private constructor(
    workbench: Workbench,
    directories: ClusterDirectories,
    ports: ClusterPorts,
    places: ClusterPlaces | undefined,
    nodeEnvironment: NodeJS.ProcessEnv,
  ) {
    this.#workbench = workbench;
    this.#directories = directories;
    this.#ports = ports;
    this.#places = places;
    this.#environment = withCompileCache(nodeEnvironment);
    this.primary = this.#newPrimary();
    this.replica = this.#newReplica();
  }

  static async start(
    workbench: Workbench,
    directories: ClusterDirectories,
    nodeEnvironment: NodeJS.ProcessEnv = process.env,
    placesOf?: (ports: ClusterPorts) => Promise<ClusterPlaces>,
  ): Promise<TortureCluster> {
    const ports = { primary: await freePort(), replica: await freePort() };
    const cluster = new TortureCluster(
      workbench,
      directories,
      ports,
      await placesOf?.(ports),
      nodeEnvironment,
    );
    await Promise.all([cluster.primary.ready(), cluster.replica.ready()]);
    return cluster;
  }

  /**
   * Only started, not ready yet.
   * @param launcher see `SpawnOptions`.
   */
  spawnPrimary(launcher: readonly string[] = []): NodeProcess {
    this.primary = this.#newPrimary(launcher);
    return this.primary;
  }

  spawnReplica(): NodeProcess {
    this.replica = this.#newReplica();
    return this.replica;
  }

  #newPrimary(launcher: readonly string[] = []): NodeProcess {
    return spawnNode({
      launcher,
      workbench: this.#workbench,
      environment: this.#environment,
      name: 'primary',
      dataDirectory: this.#directories.primary,
      port: this.#ports.primary,
      ...this.#places?.primary,
    });
  }

  #newReplica(): NodeProcess {
    return spawnNode({
      workbench: this.#workbench,
      environment: this.#environment,
      name: 'replica',
      dataDirectory: this.#directories.replica,
      port: this.#ports.replica,
      ...this.#places?.replica,
      followUrl: this.#places?.primary.advertiseUrl ?? this.primary.url,
    });
  }
}
