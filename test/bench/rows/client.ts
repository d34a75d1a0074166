/**
 * The client in one process: one call at a time beside plain `fetch`, many at a time beside ioredis on the
 * peer, and an embedded replica's reads.
 */
import { Redis } from 'ioredis';
import { keyAt } from '../../../lib/cli/bench/protocol.ts';
import { connect } from '../../../lib/client/index.ts';
import { openReplica } from '../../../lib/server/embedded/open-replica.ts';
import { freePort } from '../../support/free-port.ts';
import { table, whole } from '../markdown.ts';
import { PEER_READY, peerCommand, storeLabel } from '../peer.ts';
import { median } from '../statistics.ts';
import type { Rig } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, ratioFinding } from './row.ts';

const KEYS_MAX = 10_000;
/** Of `clients`: calls that are under way at a time. */
const CALLERS = 4;
const WAYS = ['fetch, one at a time', 'client, one at a time', 'ioredis', 'client'] as const;

type Call = (key: string) => Promise<unknown>;
/** Calls a second. */
export type ClientRound = Readonly<Record<'get' | 'set', Readonly<Record<(typeof WAYS)[number], number>>>> & {
  readonly embeddedGet: number;
};

export const client: Row = {
  name: 'client',
  run: async (rig) => renderClient(await measureClient(rig), rig.options),
};

export async function measureClient(rig: Rig): Promise<readonly ClientRound[]> {
  const { seconds, clients, valueBytes } = rig.options;
  const port = await freePort();
  await rig.start(peerCommand(rig.newPath('peer'), port), undefined).said(PEER_READY);
  const { url } = await rig.serve({ dataDirectory: rig.newPath('client'), core: null });
  const [db, redis] = [connect(url), new Redis(port, '127.0.0.1')];
  using _ = { [Symbol.dispose]: () => redis.disconnect() };
  const keys = Array.from({ length: Math.min(rig.options.keys, KEYS_MAX) }, (_, index) => keyAt(index));
  const value = 'v'.repeat(valueBytes);
  await Promise.all(keys.flatMap((key) => [db.set(key, value), redis.set(key, value)]));

  let requestCount = 0;
  const plainGet: Call = async (key) =>
    (
      await fetch(`${url}/get/${encodeURIComponent(key)}`, {
        headers: { 'shiplog-min-position': db.position! },
      })
    ).text();
  const plainSet: Call = async (key) =>
    (
      await fetch(`${url}/set/${encodeURIComponent(key)}`, {
        method: 'POST',
        headers: { 'idempotency-key': String((requestCount += 1)) },
        body: value,
      })
    ).text();
  const calls: Readonly<Record<'get' | 'set', readonly Call[]>> = {
    get: [plainGet, (key) => db.get(key), (key) => redis.get(key), (key) => db.get(key)],
    set: [plainSet, (key) => db.set(key, value), (key) => redis.set(key, value), (key) => db.set(key, value)],
  };
  const rounds = await rig.rounds(async (count, onStep) => {
    const measure = async (what: 'get' | 'set'): Promise<ClientRound['get']> => {
      const speeds: Record<string, number> = {};
      for (const way of count % 2 === 0 ? WAYS.toReversed() : WAYS) {
        onStep(`${what}: ${way}`);
        speeds[way] = await callsPerS(
          calls[what][WAYS.indexOf(way)]!,
          keys,
          way.endsWith('at a time') ? 1 : CALLERS * clients,
          seconds,
        );
      }
      return speeds as ClientRound['get'];
    };
    return { get: await measure('get'), set: await measure('set') };
  });
  await using own = await openReplica({ follow: url, dataDir: rig.newPath('embedded') });
  const embeddedGet = await callsPerS((key) => own.get(key), keys, 1, seconds);
  return rounds.map((round) => ({ ...round, embeddedGet }));
}

/** Each caller makes its next call when it has the answer to the last one. */
async function callsPerS(
  call: Call,
  keys: readonly string[],
  callers: number,
  seconds: number,
): Promise<number> {
  const startMs = performance.now();
  let count = 0;
  await Promise.all(
    Array.from({ length: callers }, async () => {
      while (performance.now() - startMs < seconds * 1_000) await call(keys[(count += 1) % keys.length]!);
    }),
  );
  return count / ((performance.now() - startMs) / 1_000);
}

export function renderClient(rounds: readonly ClientRound[], { clients, keys }: RowsOptions): RowReport {
  const findings = (['get', 'set'] as const).flatMap((what) => [
    ratioFinding(
      `\`db.${what}\`, one at a time`,
      rounds.map((round) => round[what]['client, one at a time'] / round[what]['fetch, one at a time']),
      '× plain `fetch`',
      { atLeast: 0.9, aim: 1 },
    ),
    ratioFinding(
      `\`db.${what}\`, ${whole(CALLERS * clients)} at a time`,
      rounds.map((round) => round[what].client / round[what].ioredis),
      '× ioredis',
      { atLeast: 3, aim: 4 },
    ),
  ]);
  const method =
    `One process calls one node, on ${whole(Math.min(keys, KEYS_MAX))} keys. ` +
    `\`fetch\` sends the same requests as the client. ` +
    `ioredis has as many plain calls under way as the client, on ${storeLabel('peer')} with \`appendfsync always\`. ` +
    `Nothing is pinned. A \`get\` of an embedded replica took ` +
    `${(1e6 / rounds[0]!.embeddedGet).toFixed(1)} µs.`;
  const rows = WAYS.map((way) => [
    way,
    ...(['get', 'set'] as const).map((what) => whole(median(rounds.map((round) => round[what][way])))),
  ]);
  return { findings, text: [method, '', ...table(['calls/s', 'get', 'set'], rows)].join('\n') };
}
