/** `shiplog restore` of a large table from a directory. The restored table is compared with the original. */
import { randomBytes } from 'node:crypto';
import { keyAt } from '../../../lib/cli/bench/protocol.ts';
import type { DigestDocument } from '../../../lib/client/admin/shiplog-client.ts';
import { table, whole, withRange } from '../markdown.ts';
import { median } from '../statistics.ts';
import { archiveFlags, describeRuns, timeCommand, untilArchived } from './archiving.ts';
import { importAll, linesOf } from './import-lines.ts';
import { durableLsn } from './node-status.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport, RowsOptions } from './row.ts';
import { eachRun } from './sustained-load.ts';

/** The table has this many times `keys`. With the default of `keys`, its values add up to 1 GB. */
const TABLE_FACTOR = 10;
const VALUE_BYTES = 1_000;

export interface RestoreRun {
  readonly restoreS: number;
  /** The time from the start of a node on the restored directory until it is ready. */
  readonly startS: number;
  /** What the restore has read from the archive. */
  readonly snapshotBytes: number;
  readonly logBytes: number;
}

export const restore: Row = {
  name: 'restore',
  run: async (rig) => renderRestore(await measureRestore(rig), rig.options),
};

/** @throws Error unless each restored table equals the original. */
export async function measureRestore(rig: Rig): Promise<readonly RestoreRun[]> {
  const archiveDirectory = rig.newPath('archive');
  const original = await fillArchive(rig, archiveDirectory);
  const runs = await eachRun(rig.options, async (step) => {
    step('restoring');
    const dataDirectory = rig.newPath('restored');
    const { result, tookS } = await timeCommand(['restore', '--from', archiveDirectory, dataDirectory]);
    const startMs = performance.now();
    const node = await rig.serve({ dataDirectory, core: null });
    const startS = (performance.now() - startMs) / 1_000;

    step('comparing');
    const { rowCount, sha256 } = await digestOf(node.url);
    if (rowCount !== original.rowCount || sha256 !== original.sha256) {
      throw new Error(
        `the restored table of ${rowCount} rows differs from the original of ${original.rowCount}`,
      );
    }
    await rig.kill(node);
    rig.remove(dataDirectory);
    const { snapshotBytes, logBytes } = result as Pick<RestoreRun, 'snapshotBytes' | 'logBytes'>;
    return { restoreS: tookS, startS, snapshotBytes, logBytes };
  });
  rig.remove(archiveDirectory);
  return runs;
}

/** Fills a node that archives, then kills it and removes its data. Returns the digest of its table. */
async function fillArchive(rig: Rig, archiveDirectory: string): Promise<DigestDocument> {
  const count = TABLE_FACTOR * rig.options.keys;
  const dataDirectory = rig.newPath('original');
  const node = await rig.serve({
    dataDirectory,
    core: null,
    flags: archiveFlags(archiveDirectory, rig.options),
  });
  rig.options.onStep(`importing ${count} keys`);
  const rowAt = (index: number) => ({
    key: keyAt(index),
    value: randomBytes(VALUE_BYTES / 2).toString('hex'),
  });
  await importAll(node.url, count, linesOf(count, rowAt));
  rig.options.onStep('archiving');
  const digest = await digestOf(node.url);
  if (digest.rowCount !== count) throw new Error(`the table has ${digest.rowCount} rows, expected ${count}`);
  await untilArchived(node.url);
  await rig.kill(node);
  rig.remove(dataDirectory);
  return digest;
}

async function digestOf(url: string): Promise<DigestDocument> {
  const response = await fetch(`${url}/peer/digest?at=${await durableLsn(url)}`);
  if (!response.ok) {
    throw new Error(`${url}/peer/digest answered ${response.status}: ${await response.text()}`);
  }
  return (await response.json()) as DigestDocument;
}

export function renderRestore(runs: readonly RestoreRun[], { keys }: RowsOptions): RowReport {
  const count = TABLE_FACTOR * keys;
  const of = (figure: keyof RestoreRun): number => median(runs.map((run) => run[figure]));
  const method = [
    `${whole(count)} keys are imported into a node that archives to a directory; then the node is killed and its data removed.`,
    'The archive is on the same disk, and the operating system may have it in memory. Each restored table had the SHA-256 of the original.',
  ];
  const figures = [
    megabytes(of('snapshotBytes')),
    megabytes(of('logBytes')),
    `${of('restoreS').toFixed(1)} s`,
    `${of('startS').toFixed(1)} s`,
  ];
  return {
    findings: [
      {
        what: `restore of ${megabytes(count * VALUE_BYTES)}`,
        measured: `${withRange(runs.map((run) => run.restoreS))} s`,
        atLeast: null,
        aim: null,
      },
    ],
    conditions: {
      text: `${describeRuns(runs.length)}. Values of ${whole(VALUE_BYTES)} random hexadecimal digits`,
      isShort: false,
    },
    text: [
      ...method,
      '',
      ...table(['snapshot read', 'log read', 'restore', 'start of the node'], [figures]),
    ].join('\n'),
  };
}

function megabytes(bytes: number): string {
  return `${whole(bytes / 1e6)} MB`;
}
