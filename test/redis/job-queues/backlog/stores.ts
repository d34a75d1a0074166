/** The stores in which a backlog is worked off: a pair with room, with full disks or with a full quota. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { KIB, MIB } from '../../../../lib/base/limits.ts';
import { type Flags, type NodeProcess, TestCluster, eventually, pause } from '../../../support/cluster.ts';
import { LAUNCHER } from '../../../support/program.ts';
import type { RedisServer } from '../../../support/redis-server.ts';
import { LoopDisk } from '../../../faults/torture/rig/loop-disk.ts';
import { within } from '../../../faults/torture/rig/within.ts';
import { Workbench } from '../../../faults/torture/rig/workbench.ts';
import { outputOf, spawnGateway } from '../../gateway-process.ts';
import { NODE_FLAGS, type WritePath } from '../../write-paths.ts';
import { LIBRARIES } from './libraries.ts';

export interface Store {
  readonly port: number;
  readonly nodes?: readonly NodeProcess[];
  readonly limit?: Limit;
  /** Returns what the nodes and the gateway have logged. */
  readonly logs?: () => string;
}

export interface Limit {
  /** The code with which the store refuses senders. */
  readonly code: 'disk-full' | 'quota-exceeded';
  /** Takes up whatever room the store has for senders. */
  fill(): Promise<void>;
  /** Removes what `fill` has stored, and waits until its space is back. */
  empty(): Promise<void>;
}

export interface StoreOptions {
  /** The Valkey that holds the backlog. */
  readonly source?: RedisServer;
  /** Writes a backlog through the gateway, while the store still has room. */
  readonly preload?: (port: number) => Promise<void>;
  /** The number of jobs of each library. */
  readonly size: number;
  readonly path: WritePath;
  /** The store ends with these resources. */
  readonly resources: AsyncDisposableStack;
}

const ADMIN_TOKEN = 'admin'.padEnd(32, '0');
const QUEUE_TOKEN = 'queues'.padEnd(32, '0');
/** One job of each library takes no more than this in all. */
const JOBS_BYTES = 2.5 * KIB;
const FILLER_JOB = 'f'.repeat(2 * KIB);
const FILLER_JOBS_PER_PUSH = 128;
const FILLER_POP_COUNT = 200;

export async function startWithRoom(options: StoreOptions): Promise<Store> {
  return startPair(await createCluster(options), options);
}

/** Both disks are equally full. A list of large jobs takes the space that the libraries' jobs leave. */
export async function startWithFullDisks(options: StoreOptions): Promise<Store> {
  const workbench = options.resources.adopt(Workbench.open(), (each) => each.close());
  const cluster = await createCluster(options);
  const size = String(128 * MIB + 6 * options.size * JOBS_BYTES);
  const disks: LoopDisk[] = [];
  for (const name of ['primary', 'replica']) {
    const disk = await LoopDisk.make(workbench, name, { size });
    mkdirSync(`${disk.mountPoint}/data`);
    symlinkSync(`${disk.mountPoint}/data`, `${cluster.directory}/${name}`);
    disks.push(disk);
  }
  const store = await startPair(cluster, options);
  const client = new Redis({ port: store.port, host: '127.0.0.1', db: LIBRARIES.length });
  options.resources.defer(() => client.disconnect());
  for (const disk of disks) await disk.fill(48 * MIB);

  const jobs = Array.from({ length: FILLER_JOBS_PER_PUSH }, () => FILLER_JOB);
  let length = 0;
  async function fill(): Promise<void> {
    try {
      for (;;) length = await client.rpush('filler', ...jobs);
    } catch (error) {
      // The outcome is unknown if a slow disk has made the gateway repeat its request, and the repeat was refused.
      expect(String(error)).to.match(/disk-full|outcome-unknown/);
    }
  }
  async function empty(): Promise<void> {
    length = await client.llen('filler');
    const freeBytesMin = (length * FILLER_JOB.length) / 2 + Math.min(...disks.map((disk) => disk.freeBytes));
    const count = Math.ceil(length / FILLER_POP_COUNT);
    while (length > 0) length -= (await client.lpop('filler', count))!.length;
    expect(await client.exists('filler')).to.equal(0);
    await eventually(() => disks.every((disk) => disk.freeBytes > freeBytesMin), 60_000);
  }
  // The first refusals are not final, because the nodes then give up their old log.
  for (let before = -1; length > before; await pause(1_500)) {
    before = length;
    await fill();
  }
  return { ...store, limit: { code: 'disk-full', fill, empty } };
}

const USAGE_DELAY_MS_MAX = 30_000;
const USAGE_POLL_MS = 50;
const REFILLS_MAX = 2;

/** An operator's keys take the part of the quota that the libraries' jobs leave. */
export async function startWithFullQuota(options: StoreOptions): Promise<Store> {
  const cluster = await createCluster(options);
  const quotaMiB = Math.ceil((options.size * JOBS_BYTES) / MIB);
  const store = await startPair(cluster, options, `prefix=redis/ quota=${quotaMiB}MiB`);
  const primary = cluster.nodes[0]!;
  const leftMiB = async (): Promise<number> => quotaMiB - (await primary.status()).quotas[0]!.usedBytes / MIB;
  const keys: string[] = [];
  async function fill(refillCount = 0): Promise<void> {
    const missingMiB = await leftMiB();
    if (missingMiB <= 0) return;
    // A small backlog can't free the excess, so its quota stays full to the end.
    for (let count = 0; count < missingMiB + Math.min(quotaMiB, 8); count += 1) {
      keys.push(`redis/ballast/${keys.length}`);
      await primary.set(keys.at(-1)!, 'b'.repeat(MIB));
    }
    // The sweep of a purged queue may free more than the ballast has added, so the quota can need more.
    if (!(await within(USAGE_DELAY_MS_MAX, async () => (await leftMiB()) <= 0, USAGE_POLL_MS))) {
      expect(refillCount, 'the times that the quota was filled again').to.be.below(REFILLS_MAX);
      await fill(refillCount + 1);
    }
  }
  async function empty(): Promise<void> {
    for (const key of keys) await primary.delete(key);
    await eventually(async () => (await leftMiB()) > 0.9 * quotaMiB, 60_000);
  }
  return { ...store, limit: { code: 'quota-exceeded', fill, empty } };
}

async function createCluster({ resources }: StoreOptions): Promise<TestCluster> {
  return resources.adopt(await TestCluster.create(), (cluster) => cluster.dispose());
}

/** Starts a pair with tokens, an arbiter and an archive, as `shiplog init` does, and imports the backlog. */
async function startPair(
  cluster: TestCluster,
  { source, preload, path, resources }: StoreOptions,
  tokenRules = '',
): Promise<Store> {
  const { directory } = cluster;
  const files = {
    tokens: `admin ${ADMIN_TOKEN}\nreplication ${'nodes'.padEnd(32, '0')}\nclient-write name=queues ${tokenRules} ${QUEUE_TOKEN}`,
    admin: ADMIN_TOKEN,
    queues: QUEUE_TOKEN,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(`${directory}/${name}`, `${text}\n`);
  const flags: Flags = {
    'ack-default': 'step',
    arbiter: `file://${directory}/arbiter`,
    archive: `file://${directory}/archive`,
    'token-file': `${directory}/tokens`,
    ...NODE_FLAGS[path],
  };
  const nodes: readonly NodeProcess[] = await cluster.startPair(flags);
  for (const node of nodes) node.accessToken = ADMIN_TOKEN;
  await eventually(async () => (await nodes[1]!.status()).failover!.isPossible);
  if (source !== undefined) {
    for (const database of LIBRARIES.keys()) {
      const target = ['--url', nodes[0]!.url, '--token-file', `${directory}/admin`];
      const copy = [`${source.url}/${database}`, '--collections', '--add-prefix', `redis/${database}/`];
      await outputOf(LAUNCHER, 'import', ...copy, ...target);
    }
  }
  const gateway = resources.use(
    await spawnGateway(nodes, '--no-password', '--token-file', `${directory}/queues`),
  );
  const logs = (): string => [...nodes.map(({ stderr }) => stderr), gateway.server.output].join('\n');
  await preload?.(gateway.port);
  return { port: gateway.port, nodes, logs };
}
