/** Starts the stores of one table, with the same transport security and the same disk. */
import { isOnPath } from '../bench-process.ts';
import type { Rig } from '../rows/rig.ts';
import { startEtcd, startWebdis } from './http-stores.ts';
import type { Scheme } from './pair-folder.ts';
import {
  type Pair,
  startGateway,
  startKvrocksPair,
  startPeerPair,
  startPostgresPair,
  startShiplogPair,
} from './pairs.ts';

type StoreKind = 'shiplog' | 'gateway' | 'etcd' | 'webdis' | 'peer' | 'kvrocks' | 'postgres';

const OPTIONAL_PROGRAMS: ReadonlySet<StoreKind> = new Set(['etcd', 'webdis', 'kvrocks', 'postgres']);

/** Leaves out a store that is not installed. */
export async function startStores(
  rig: Rig,
  kinds: readonly StoreKind[],
  { scheme = 'http', launcher = [] }: { scheme?: Scheme; launcher?: readonly string[] } = {},
): Promise<readonly Pair[]> {
  const starters = {
    shiplog: () => startShiplogPair(rig, scheme, launcher),
    // The gateway has its own pair, because the leases of its near cache would delay HTTP writes.
    gateway: async () => startGateway(rig, await startShiplogPair(rig, scheme, launcher)),
    etcd: () => startEtcd(rig, scheme),
    webdis: async () => startWebdis(rig, await startPeerPair(rig, launcher), launcher),
    peer: () => startPeerPair(rig, launcher, scheme),
    kvrocks: () => startKvrocksPair(rig),
    postgres: () => startPostgresPair(rig, launcher),
  };
  const stores: Pair[] = [];
  for (const kind of kinds) {
    if (OPTIONAL_PROGRAMS.has(kind) && !isOnPath(kind)) {
      rig.options.onStep(`leaving out ${kind}, which is not on the PATH`);
      continue;
    }
    rig.options.onStep(`starting ${kind}`);
    const store = await starters[kind]();
    if (!store.target.url.startsWith(`${scheme}:`)) throw new Error(`${kind} can't run with ${scheme}`);
    stores.push(store);
  }
  return stores;
}
