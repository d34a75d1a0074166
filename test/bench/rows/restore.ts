/** `shiplog restore` of a large table from a directory. The restored table is compared with the original. */
import { randomBytes } from 'node:crypto';
import { keyAt } from '../../../lib/tools/load-generator/protocol.ts';
import type { DigestDocument } from '../../../lib/client/admin/shiplog-client.ts';
import { table, whole } from '../markdown.ts';
import { archiveFlags, timeCommand, untilArchived } from './archiving.ts';
import { importAll, linesOf } from './import-lines.ts';
import { durableLsn } from './node-status.ts';
import type { Rig, RunningNode } from './rig.ts';
import type { Row, RowReport, RowsOptions } from './row.ts';

/** The table has this many times `keys`. With the default of `keys`, its values add up to 1 GB. */
const TABLE_FACTOR = 10;
const VALUE_BYTES = 1_000;
/** The two extremes of an archive: all rows are in its log, or all are in a snapshot. */
const SOURCES = ['the log', 'a snapshot'] as const;

type Source = (typeof SOURCES)[number];

export interface RestoreFigures {
  readonly restoreS: number;
  /** The time from the start of a node on the restored directory until it is ready. */
  readonly startS: number;
  /** What the restore has read from the archive. */
  readonly snapshotBytes: number;
  readonly logBytes: number;
}

export type RestoreRun = Readonly<Record<Source, RestoreFigures>>;

export const restore: Row = {
  name: 'restore',
  heading: 'Restore',
  run: async (rig) => renderRestore(await measureRestore(rig), rig.options),
};

/** @throws Error unless each restored table equals the original. */
export async function measureRestore(rig: Rig): Promise<RestoreRun> {
  const archives = { 'the log': rig.newPath('archive'), 'a snapshot': rig.newPath('archive') };
  const original = await fillArchives(rig, archives);
  const run: Partial<Record<Source, RestoreFigures>> = {};
  for (const source of SOURCES) {
    rig.options.onStep(`restoring from ${source}`);
    run[source] = await restoreOnce(rig, archives[source], original);
  }
  return run as RestoreRun;
}

/** Archives one table in both ways, and then removes its node. Returns the table's digest. */
async function fillArchives(rig: Rig, archives: Readonly<Record<Source, string>>): Promise<DigestDocument> {
  const { keys, onStep } = rig.options;
  const count = TABLE_FACTOR * keys;
  const dataDirectory = rig.newPath('original');
  const serve = (source: Source): Promise<RunningNode> =>
    rig.serve({ dataDirectory, core: null, flags: archiveFlags(archives[source], rig.options) });

  onStep(`importing ${count} keys`);
  const importing = await serve('the log');
  await untilArchived(importing.url);
  const lines = linesOf(count, (index) => ({
    key: keyAt(index),
    value: randomBytes(VALUE_BYTES / 2).toString('hex'),
  }));
  await importAll(importing.url, count, lines);
  const digest = await digestOf(importing.url);
  if (digest.rowCount !== count) throw new Error(`the table has ${digest.rowCount} rows, expected ${count}`);
  await untilArchived(importing.url);
  await rig.stop(importing);

  // A node begins a new archive with a snapshot.
  onStep('archiving a snapshot');
  const restarted = await serve('a snapshot');
  await untilArchived(restarted.url);
  await rig.kill(restarted);
  rig.remove(dataDirectory);
  return digest;
}

async function restoreOnce(rig: Rig, archive: string, original: DigestDocument): Promise<RestoreFigures> {
  const dataDirectory = rig.newPath('restored');
  const { result, tookS } = await timeCommand(['restore', '--from', archive, dataDirectory]);
  const startMs = performance.now();
  const node = await rig.serve({ dataDirectory, core: null });
  const startS = (performance.now() - startMs) / 1_000;
  const { rowCount, sha256 } = await digestOf(node.url);
  if (rowCount !== original.rowCount || sha256 !== original.sha256) {
    throw new Error(
      `the restored table of ${rowCount} rows differs from the original of ${original.rowCount}`,
    );
  }
  await rig.kill(node);
  rig.remove(dataDirectory);
  const { snapshotBytes, logBytes } = result as Pick<RestoreFigures, 'snapshotBytes' | 'logBytes'>;
  return { restoreS: tookS, startS, snapshotBytes, logBytes };
}

async function digestOf(url: string): Promise<DigestDocument> {
  const response = await fetch(`${url}/peer/digest?at=${await durableLsn(url)}`);
  if (!response.ok) {
    throw new Error(`${url}/peer/digest answered ${response.status}: ${await response.text()}`);
  }
  return (await response.json()) as DigestDocument;
}

export function renderRestore(run: RestoreRun, { keys }: RowsOptions): RowReport {
  const rows = SOURCES.map((source) => {
    const { snapshotBytes, logBytes, restoreS, startS } = run[source];
    return [
      source,
      megabytes(snapshotBytes + logBytes),
      `${restoreS.toFixed(1)} s`,
      `${startS.toFixed(1)} s`,
    ];
  });
  return {
    lines: [
      `\`shiplog restore\` rebuilds a database of ${whole(TABLE_FACTOR * keys)} keys from the archive.`,
      `Each value consists of ${whole(VALUE_BYTES)} random hexadecimal digits. The keys were written in sorted order.`,
      "The archive is a local directory, so its files may be in the operating system's page cache.",
      'After each restore, the data had the same SHA-256 checksum as the original.',
      '',
      ...table(['from', 'read', 'restore', 'start of the node'], rows),
    ],
  };
}

function megabytes(bytes: number): string {
  return `${whole(bytes / 1e6)} MB`;
}
