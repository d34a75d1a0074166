/** What each read replica costs the primary, and what a bounded read costs a read replica. */
import { generateLoad } from '../generated-load.ts';
import { table, whole, withRange } from '../markdown.ts';
import { cpuSeconds } from '../process-figures.ts';
import { pauseAfterWrites } from '../rounds.ts';
import { median } from '../statistics.ts';
import type { Rig, RunningNode } from './rig.ts';
import type { Row, RowReport } from './row.ts';

export const readReplicas: Row = { name: 'read-replicas', heading: 'Read replicas', run };

const REPLICA_COUNTS = [0, 1, 2, 4, 8] as const;
const KEYS_MAX = 20_000;
const VALUE_BYTES = 300;
const BOUND = '2s';

async function run(rig: Rig): Promise<RowReport> {
  const { connections } = rig.options;
  // The other nodes stay off the primary's core, so that they don't empty its caches.
  const serve = (flags: readonly string[]): Promise<RunningNode> =>
    rig.serve({ dataDirectory: rig.newPath('node'), core: null, flags });
  const primary = await rig.serve({ dataDirectory: rig.newPath('primary') });
  const member = await serve(['--follow', primary.url]);
  await cpuUsOf(rig, primary, 'fill', connections);

  const replicas: RunningNode[] = [];
  const rows: string[][] = [];
  let readRatios: readonly number[] = [];
  for (const count of REPLICA_COUNTS) {
    while (replicas.length < count) {
      replicas.push(
        await serve(['--follow', primary.url, '--read-replica', 'true', '--read-default', BOUND]),
      );
    }
    const rounds = await rig.rounds(async (_round, onStep) => {
      onStep(`${count} read replicas`);
      return [
        await cpuUsOf(rig, primary, 'set', 1),
        await cpuUsOf(rig, primary, 'set', connections),
      ] as const;
    });
    const cells = [0, 1].map((load) => `${whole(median(rounds.map((round) => round[load]!)))} µs`);
    rows.push([String(count), ...cells]);
    if (count !== 1) continue;
    readRatios = await rig.rounds(
      async () =>
        (await cpuUsOf(rig, replicas[0]!, 'get', connections)) /
        (await cpuUsOf(rig, member, 'get', connections)),
    );
  }
  return {
    lines: [
      `A pair takes writes of ${VALUE_BYTES} bytes, and read replicas follow its primary directly. All nodes run on one machine.`,
      "The table has the primary's CPU time for each write.",
      '',
      ...table(['read replicas', '1 writer', `${connections} writers`], rows),
      '',
      `A read at \`read=${BOUND}\` takes a read replica ${withRange(readRatios)} times the CPU time of a current read on the pair's replica.`,
    ],
  };
}

/** Returns the node's CPU time for each request. */
async function cpuUsOf(
  { options: { keys, seconds } }: Rig,
  { url, process: { pid } }: RunningNode,
  what: 'fill' | 'set' | 'get',
  connections: number,
): Promise<number> {
  const keyCount = Math.min(keys, KEYS_MAX);
  const end = what === 'fill' ? { requestsMax: keyCount } : { durationMs: 1_000 * seconds };
  const plan = { connections, pipeline: 1, ...end };
  const beforeS = cpuSeconds(pid);
  const { answered } = await generateLoad({
    url,
    protocol: 'http',
    what,
    keys: keyCount,
    valueBytes: VALUE_BYTES,
    plan,
  });
  if (what !== 'get') await pauseAfterWrites(seconds);
  return (1e6 * (cpuSeconds(pid) - beforeS)) / answered;
}
