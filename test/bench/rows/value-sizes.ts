/** GET and SET of larger values, beside the peer. */
import { freePort } from '../../support/free-port.ts';
import { type GeneratedFigures, type GeneratedLoad, generateLoad } from '../generated-load.ts';
import { table, whole } from '../markdown.ts';
import { PEER, PEER_READY, STORES, type StoreName, peerCommand, storeLabel } from '../peer.ts';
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

type SizedLoads = Readonly<Record<'get' | 'set', Readonly<Record<StoreName, GeneratedFigures>>>>;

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
  await rig.start(peerCommand(rig.newPath('peer'), port), undefined).said(PEER_READY);
  const urls = {
    shiplog: (await rig.serve({ dataDirectory: rig.newPath('value-sizes'), core: null })).url,
    peer: `http://127.0.0.1:${port}`,
  };
  const results: SizeResult[] = [];
  for (const { bytes } of SIZES) {
    const loadOn = (store: StoreName, what: GeneratedLoad['what']): GeneratedLoad => {
      const { connections, seconds, keys } = rig.options;
      const plan = { connections, pipeline: 1, ...(what !== 'fill' && { durationMs: seconds * 1_000 }) };
      return {
        url: urls[store],
        protocol: store === 'peer' ? 'resp' : 'http',
        what,
        keys: Math.min(keys, TABLE_BYTES_MAX / bytes),
        valueBytes: bytes,
        plan,
      };
    };
    for (const store of STORES) await generateLoad(loadOn(store, 'fill'));
    const rounds = await rig.rounds(async (count, onStep) => {
      const both = async (what: 'get' | 'set'): Promise<Readonly<Record<StoreName, GeneratedFigures>>> => {
        const figures: Partial<Record<StoreName, GeneratedFigures>> = {};
        for (const store of count % 2 === 0 ? STORES.toReversed() : STORES) {
          onStep(`${what} of ${bytes} bytes on ${store}`);
          figures[store] = await generateLoad(loadOn(store, what));
          if (what === 'set') await restAfterWrites(rig.options.seconds);
        }
        return figures as Record<StoreName, GeneratedFigures>;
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
    const ratios = loads.map(({ shiplog, peer }) => shiplog.load.requestsPerS / peer.load.requestsPerS);
    return ratioFinding(
      `${what.toUpperCase()} of ${bytes / 1_000} KB`,
      ratios,
      `× ${PEER.name}`,
      SIZES.find((size) => size.bytes === bytes)![what],
    );
  });
  const rows = each.map(({ bytes, what, loads }) => [
    `${what.toUpperCase()} of ${bytes / 1_000} KB`,
    ...STORES.map((store) => whole(median(loads.map((load) => load[store].load.requestsPerS)))),
  ]);
  const method =
    `The generator of \`shiplog bench\`, ${connections} connections; ` +
    `as many keys as make ${TABLE_BYTES_MAX / 1e6} MB. ${PEER.name} has \`appendfsync always\`. ` +
    'The servers may use every core.';
  return {
    findings,
    text: [method, '', ...table(['requests/s', ...STORES.map(storeLabel)], rows)].join('\n'),
  };
}
