/** The time that a web page waits for its store: through the gateway, and with the peer as most sites run it. */
import { mkdirSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { freePort } from '../../support/free-port.ts';
import { LAUNCHER } from '../../support/program.ts';
import type { BenchProcess } from '../bench-process.ts';
import { startShiplogPair } from '../deployed/pairs.ts';
import { SYNC_DELAY_MS, assertSlowSyncs, buildSlowSyncLauncher } from '../deployed/slow-sync.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { PEER, PEER_READY, storeLabel } from '../peer.ts';
import { median } from '../statistics.ts';
import {
  DELAY_US,
  type Machine,
  missingForDistantMachine,
  startDistantMachine,
} from '../web-pages/distant-machine.ts';
import { type Address, command, converse } from '../web-pages/round-trips.ts';
import { type Shape, createShapes } from '../web-pages/shapes.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

const THIS_MACHINE: Machine = { host: '127.0.0.1', launcher: [] };
/** A round has 15 turns, so each is shorter than a load of the other rows. */
const TURN_SHARE = 0.4;
/** The servers go idle between two pages, as they do while PHP renders one. */
const PAUSE_MS = 2;

/** These bounds are too large to evict anything. They let the pages create entries as fills. */
const BOUNDS = 'near/=2GiB,async,far/=2GiB,async';

/** The lines with which the section begins. */
const METHOD = [
  'This benchmark imitates the Redis traffic of web pages. Each page opens a new connection and sends one command after the other, as PHP does.',
  'The tables show the median of the total time that a page waits for its store.',
  '',
  `${PEER.name} runs as most sites run it: in memory, with an asynchronous replica, and without TLS.`,
  'Shiplog runs as a primary and a replica, with TLS, access tokens, automatic failover and continuous backup. Both nodes fsync each write.',
  'The cache has a bound with [`,async`](../use/eviction.md#fill-a-cache-without-waiting-for-disks), so a page does not wait for the fsync of a new entry.',
  'The gateway runs on the same machine as the pages, with and without its [near cache](../redis/near-cache.md).',
  '',
  '- Most values are about 1 kB in size. The page "50 hits" reads 50 existing keys, and one of their values is 100 kB.',
  '- A "warm" page reads the same keys on every page view.',
  '- The WordPress page imitates a recorded page view, which takes 52 round trips.',
  '  It sends PING, INFO, 24 GETs, 17 MGETs, 17 SET NX commands for existing keys, and one ZADD to a sorted set of 3,600 members.',
  '- The Moodle page sends 127 HGETs, half of them to one hash of 2.3 MB. It also locks, reads, writes and unlocks a session.',
  `- For the table "across a network", a simulated network delays each packet between the application's machine and the servers by ${DELAY_US} µs.`,
  `  Each fsync also takes ${SYNC_DELAY_MS} ms longer, as on a network volume. The traffic between the primary and the replica is not delayed.`,
];

type Stores<Each> = Readonly<Record<'peer' | 'nearCache' | 'noNearCache', Each>>;

interface Turns {
  readonly waitMs: Stores<number>;
  /** The share of keys that the near cache has supplied. */
  readonly hitShare: number;
}

export const webPages: Row = { name: 'pages', heading: 'Pages', run };

async function run(rig: Rig): Promise<RowReport> {
  const oneMachine = await measureOn(rig, THIS_MACHINE, 'on one machine');
  const missing = missingForDistantMachine();
  const network =
    missing.length === 0
      ? await measureAcrossNetwork(rig)
      : [`The pages across a network are left out. They need ${missing.join(', ')}.`];
  return { lines: [...METHOD, '', ...network, '', ...oneMachine] };
}

/** Returns the table for servers on a distant machine. */
export async function measureAcrossNetwork(rig: Rig): Promise<readonly string[]> {
  const { host, launcher } = await startDistantMachine(rig);
  const slowSyncs = buildSlowSyncLauncher(rig.directory);
  return measureOn(rig, { host, launcher: [...launcher, ...slowSyncs] }, 'across a network');
}

/** Starts the servers on the machine and the gateways here, and returns the table. */
async function measureOn(rig: Rig, machine: Machine, title: string): Promise<readonly string[]> {
  const peer = await startPeerInMemory(rig, machine);
  const launcher = [...machine.launcher, 'env', `SHIPLOG_EVICT=${BOUNDS}`];
  const pair = await startShiplogPair(rig, 'https', launcher, machine.host);
  if (machine !== THIS_MACHINE) assertSlowSyncs(pair);
  const { url, tokenFile, caFile } = pair.target;
  const access = ['--url', `${url},${pair.replicaUrl}`, '--token-file', tokenFile!, '--ca-file', caFile!];
  const startGateway = (...flags: string[]): BenchProcess =>
    rig.start([LAUNCHER, 'redis', '--port', '0', '--no-password', ...access, ...flags], undefined);
  const nearCache = startGateway('--prefix', 'near/');
  const noNearCache = startGateway('--prefix', 'far/', '--no-near-cache');
  try {
    const stores = { peer, nearCache: await addressOf(nearCache), noNearCache: await addressOf(noNearCache) };
    return await measureShapes(rig, stores, title);
  } finally {
    // A gateway gives its cache leases back when it stops, so the nodes and the network have to outlast it.
    await Promise.all([rig.stop({ process: nearCache }), rig.stop({ process: noNearCache })]);
    await rig.stopAll();
  }
}

async function startPeerInMemory(rig: Rig, { host, launcher }: Machine): Promise<Address> {
  const start = (port: number, ...flags: string[]): BenchProcess => {
    const directory = rig.newPath('peer');
    mkdirSync(directory);
    const address = ['--bind', host, '--port', String(port), '--protected-mode', 'no'];
    const storage = ['--dir', directory, '--save', ''];
    return rig.start([...launcher, PEER.program, ...address, ...storage, ...flags], undefined);
  };
  const port = await freePort();
  await start(port, '--repl-diskless-sync-delay', '0').said(PEER_READY);
  await start(await freePort(), '--replicaof', `${host} ${port}`).said(/Finished with success/i);
  return { host, port };
}

async function addressOf(gateway: BenchProcess): Promise<Address> {
  const { hostname, port } = new URL(await gateway.readyUrl());
  return { host: hostname, port: Number(port) };
}

async function measureShapes(rig: Rig, stores: Stores<Address>, title: string): Promise<readonly string[]> {
  const shapes = createShapes();
  const setUp = shapes.flatMap((shape) => shape.setUp);
  await Promise.all(Object.values(stores).map((store) => converse(store, setUp)));
  const turnMs = 1_000 * TURN_SHARE * rig.options.seconds;
  const rounds = await rig.rounds(async (_count, onStep) => {
    const round: Turns[] = [];
    for (const shape of shapes) {
      onStep(`${shape.name} ${title}`);
      round.push(await takeTurns(stores, shape, turnMs));
    }
    return round;
  });
  const timesPeer = `× ${PEER.name}`;
  return table(
    [title, storeLabel('peer'), 'Shiplog', timesPeer, 'near cache hits', '`--no-near-cache`', timesPeer],
    shapes.map(({ name }, index) => [name, ...cellsOf(rounds.map((round) => round[index]!))]),
  );
}

async function takeTurns(stores: Stores<Address>, shape: Shape, turnMs: number): Promise<Turns> {
  const before = await nearCacheCounts(stores.nearCache);
  const waitMs = {
    peer: await medianWaitMs(stores.peer, shape, turnMs),
    nearCache: await medianWaitMs(stores.nearCache, shape, turnMs),
    noNearCache: await medianWaitMs(stores.noNearCache, shape, turnMs),
  };
  const after = await nearCacheCounts(stores.nearCache);
  const hits = after.hits - before.hits;
  return { waitMs, hitShare: hits / Math.max(1, hits + after.misses - before.misses) };
}

async function nearCacheCounts(gateway: Address): Promise<{ hits: number; misses: number }> {
  const info = String(await converse(gateway, [command(['INFO', 'shiplog'])]));
  const count = (name: string): number => Number(new RegExp(`near_cache_${name}:(\\d+)`).exec(info)?.[1]);
  return { hits: count('hits'), misses: count('misses') };
}

async function medianWaitMs(store: Address, shape: Shape, turnMs: number): Promise<number> {
  const waitsMs: number[] = [];
  const endMs = performance.now() + turnMs;
  do {
    const page = shape.nextPage();
    const startMs = performance.now();
    await converse(store, page);
    waitsMs.push(performance.now() - startMs);
    await wait(PAUSE_MS);
  } while (performance.now() < endMs);
  return median(waitsMs);
}

function cellsOf(rounds: readonly Turns[]): readonly string[] {
  const time = (store: keyof Stores<number>): string => ms(median(rounds.map(({ waitMs }) => waitMs[store])));
  const timesPeer = (store: keyof Stores<number>): string =>
    withRange(rounds.map(({ waitMs }) => waitMs[store] / waitMs.peer));
  const hits = `${whole(100 * median(rounds.map(({ hitShare }) => hitShare)))} %`;
  return [
    time('peer'),
    time('nearCache'),
    timesPeer('nearCache'),
    hits,
    time('noNearCache'),
    timesPeer('noNearCache'),
  ];
}
