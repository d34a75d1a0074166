/**
 * SET that waits for a replica, beside the peer's `SET` with `WAIT 1`; both replicas sync before they
 * confirm.
 */
import { freePort } from '../../support/free-port.ts';
import { type GeneratedFigures, type GeneratedLoad, generateLoad } from '../generated-load.ts';
import { ms, table, whole } from '../markdown.ts';
import { PEER, PEER_READY, STORES, type StoreName, peerCommand, storeLabel } from '../peer.ts';
import { median } from '../statistics.ts';
import { type Rig, until } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, ratioFinding } from './row.ts';

/** As multiples of those that were asked for. */
export const CONNECTIONS = [1, 4] as const;
const POLL_MS = 50;
/** At `ack=1`, writes then also wait for all that `ack=step` waits for. */
const IN_STEP = ['--ack-default', 'step'];

/** By the multiple of connections. */
export type ReplicatedSetRound = readonly Readonly<Record<StoreName, GeneratedFigures>>[];

export const replicatedSet: Row = {
  name: 'replicated-set',
  run: async (rig) => renderReplicatedSet(await measureReplicatedSet(rig), rig.options),
};

export async function measureReplicatedSet(rig: Rig): Promise<readonly ReplicatedSetRound[]> {
  const urls = { shiplog: await startShiplog(rig), peer: await startPeer(rig) };
  return await rig.rounds(async (count, onStep) => {
    const all: Record<StoreName, GeneratedFigures>[] = [];
    for (const multiple of CONNECTIONS) {
      const figures: Partial<Record<StoreName, GeneratedFigures>> = {};
      for (const store of count % 2 === 0 ? STORES.toReversed() : STORES) {
        onStep(`set on ${store} and its replica, ${multiple * rig.options.connections} connections`);
        figures[store] = await generateLoad(loadOn(urls, store, multiple, rig.options));
      }
      all.push(figures as Record<StoreName, GeneratedFigures>);
    }
    return all;
  });
}

async function startShiplog(rig: Rig): Promise<string> {
  const primary = await rig.serve({ dataDirectory: rig.newPath('primary'), core: null, flags: IN_STEP });
  await rig.serve({
    dataDirectory: rig.newPath('replica'),
    core: null,
    flags: [...IN_STEP, '--follow', primary.url],
  });
  // Until all know each other, the replica doesn't count.
  const isCounted = async (): Promise<boolean> =>
    (await fetch(`${primary.url}/set/first?ack=1&wait=1s`, { method: 'POST', body: 'v' })).status === 200;
  await until(isCounted, POLL_MS, 'the replica confirms nothing');
  return primary.url;
}

async function startPeer(rig: Rig): Promise<string> {
  const [port, replicaPort] = [await freePort(), await freePort()];
  await rig.start(peerCommand(rig.newPath('peer'), port), undefined).said(PEER_READY);
  await rig
    .start(peerCommand(rig.newPath('peer-replica'), replicaPort, port), undefined)
    .said(/Finished with success/i);
  return `http://127.0.0.1:${port}`;
}

function loadOn(
  urls: Readonly<Record<StoreName, string>>,
  store: StoreName,
  multiple: number,
  { connections, seconds, keys, valueBytes }: RowsOptions,
): GeneratedLoad {
  const plan = { connections: connections * multiple, pipeline: 1, durationMs: seconds * 1_000 };
  return {
    url: urls[store],
    protocol: store === 'peer' ? 'resp' : 'http',
    what: 'set',
    keys,
    valueBytes,
    plan,
    replicas: 1,
  };
}

export function renderReplicatedSet(
  rounds: readonly ReplicatedSetRound[],
  { connections }: RowsOptions,
): RowReport {
  const findings = CONNECTIONS.map((multiple, index) => {
    const ratios = rounds.map(
      (round) => round[index]!.shiplog.load.requestsPerS / round[index]!.peer.load.requestsPerS,
    );
    return ratioFinding(
      `SET with \`ack=1\`, ${whole(connections * multiple)} connections`,
      ratios,
      `× ${PEER.name} \`SET\` + \`WAIT 1\``,
      { atLeast: 1, aim: 1.5 },
    );
  });
  const rows = CONNECTIONS.flatMap((multiple, index) =>
    STORES.map((store) => {
      const of = (figure: (figures: GeneratedFigures) => number): number =>
        median(rounds.map((round) => figure(round[index]![store])));
      return [
        `${storeLabel(store)}, ${whole(connections * multiple)} connections`,
        whole(of(({ load }) => load.requestsPerS)),
        ms(of(({ load }) => load.all.latencyMs!.p50)),
        ms(of(({ load }) => load.all.latencyMs!.p99)),
      ];
    }),
  );
  const method =
    'The generator of `shiplog bench`; to the peer it sends `SET` and `WAIT 1 0` together. ' +
    'Both have `appendfsync always` on both nodes, and Shiplog has `ackDefault: "step"`: ' +
    'it also waits until the replica shows the write, as at `ack=step`. Nothing is pinned: primary, ' +
    'replica and generator share the cores.';
  return { findings, text: [method, '', ...table(['', 'requests/s', 'p50', 'p99'], rows)].join('\n') };
}
