/** GET and SET of larger values, beside Redis with the same ones. */
import { freePort } from '../../support/free-port.ts';
import { type GeneratedFigures, type GeneratedLoad, generateLoad } from '../generated-load.ts';
import { table, whole } from '../markdown.ts';
import { PEERS, type PeerName, redisCommand } from '../peers.ts';
import { restAfterWrites } from '../rounds.ts';
import { median } from '../statistics.ts';
import type { Rig } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, ratioFinding } from './row.ts';

const SIZES = [
  { bytes: 1_000, get: { atLeast: 0.95, aim: 1 }, set: { atLeast: 0.8, aim: 0.9 } },
  { bytes: 10_000, get: { atLeast: 1, aim: 1 }, set: { atLeast: 0.6, aim: 0.8 } },
  { bytes: 100_000, get: { atLeast: 0.8, aim: 1 }, set: { atLeast: 0.5, aim: 0.6 } },
] as const;
/** All values together: more would not fit into the memory of either. */
const TABLE_BYTES_MAX = 10e6;

type SizedLoads = Readonly<Record<'get' | 'set', Readonly<Record<PeerName, GeneratedFigures>>>>;

/** Of one size, all rounds. */
export interface SizeResult {
  readonly bytes: number;
  readonly rounds: readonly SizedLoads[];
}

export const valueSizes: Row = {
  name: 'value-sizes',
  run: async (rig) => renderValueSizes(await measureValueSizes(rig), rig.options),
};

export async function measureValueSizes(rig: Rig): Promise<readonly SizeResult[]> {
  const port = await freePort();
  await rig.start(redisCommand(rig.newPath('redis'), port), undefined).said(/ready to accept connections/i);
  const urls = {
    shiplog: (await rig.serve({ dataDirectory: rig.newPath('value-sizes'), core: null })).url,
    redis: `http://127.0.0.1:${port}`,
  };
  const results: SizeResult[] = [];
  for (const { bytes } of SIZES) {
    const loadOn = (peer: PeerName, what: GeneratedLoad['what']): GeneratedLoad => {
      const { connections, seconds, keys } = rig.options;
      const plan = { connections, pipeline: 1, ...(what !== 'fill' && { durationMs: seconds * 1_000 }) };
      return {
        url: urls[peer],
        protocol: peer === 'redis' ? 'resp' : 'http',
        what,
        keys: Math.min(keys, TABLE_BYTES_MAX / bytes),
        valueBytes: bytes,
        plan,
      };
    };
    for (const peer of PEERS) await generateLoad(loadOn(peer, 'fill'));
    const rounds = await rig.rounds(async (count, onStep) => {
      const both = async (what: 'get' | 'set'): Promise<Readonly<Record<PeerName, GeneratedFigures>>> => {
        const figures: Partial<Record<PeerName, GeneratedFigures>> = {};
        for (const peer of count % 2 === 0 ? PEERS.toReversed() : PEERS) {
          onStep(`${what} of ${bytes} bytes on ${peer}`);
          figures[peer] = await generateLoad(loadOn(peer, what));
          if (what === 'set') await restAfterWrites(rig.options.seconds);
        }
        return figures as Record<PeerName, GeneratedFigures>;
      };
      return { get: await both('get'), set: await both('set') };
    });
    results.push({ bytes, rounds });
  }
  return results;
}

export function renderValueSizes(results: readonly SizeResult[], { connections }: RowsOptions): RowReport {
  const each = results.flatMap(({ bytes, rounds }) =>
    (['get', 'set'] as const).map((what) => ({ bytes, what, loads: rounds.map((round) => round[what]) })),
  );
  const findings = each.map(({ bytes, what, loads }) => {
    const ratios = loads.map(({ shiplog, redis }) => shiplog.load.requestsPerS / redis.load.requestsPerS);
    return ratioFinding(
      `${what.toUpperCase()} of ${bytes / 1_000} KB`,
      ratios,
      '× redis',
      SIZES.find((size) => size.bytes === bytes)![what],
    );
  });
  const rows = each.map(({ bytes, what, loads }) => [
    `${what.toUpperCase()} of ${bytes / 1_000} KB`,
    ...PEERS.map((peer) => whole(median(loads.map((load) => load[peer].load.requestsPerS)))),
  ]);
  const method =
    `The generator of \`shiplog bench\`, ${connections} connections; ` +
    `as many keys as make ${TABLE_BYTES_MAX / 1e6} MB. Redis has \`appendfsync always\`. ` +
    'Nothing is pinned.';
  return { findings, text: [method, '', ...table(['requests/s', ...PEERS], rows)].join('\n') };
}
