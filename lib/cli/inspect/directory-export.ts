/** `shiplog export --data-dir` exports what can still be read of a stopped node's data, and says what is missing. */
import { ShiplogError } from '../../base/errors.ts';
import { counted } from '../../base/counted.ts';
import { ExternalSort } from '../../env/sort/external-sort.ts';
import { RunFile } from '../../env/sort/run-file.ts';
import { withShownDeadline } from '../../protocol/clock-correction.ts';
import { DamageSearch, type DamagedCollections } from '../../protocol/damage-search.ts';
import { exportChunks } from '../../protocol/export-document.ts';
import { compareKeys } from '../../protocol/key-order.ts';
import { isPageKey } from '../../protocol/pages.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { KeyedRow } from '../../protocol/row.ts';
import { readCurrent, readDataDirectory } from '../../storage/directory/data-directory.ts';
import type { Identity } from '../../storage/directory/identity.ts';
import { RewindDirectory } from '../../storage/directory/rewind-directory.ts';
import { type LogGap, type LostRow, type Rescue, rescue } from '../../storage/rescue/rescue.ts';
import type { KeyGap } from '../../storage/sqlite/check/table-remains.ts';
import type { CommandContext } from '../command-context.ts';
import { withDirectoryOwner } from '../files/directory-owner.ts';

export interface DirectoryExportOptions {
  readonly path: string;
  readonly prefix: string;
  /** The name of the sort's temporary file. */
  readonly sortPath: string;
  readonly write: (chunks: AsyncIterable<Buffer>) => Promise<void>;
}

export interface DirectoryExport {
  readonly keys: number;
  readonly pages: number;
  readonly position: string;
  /** Undefined if the export is complete. */
  readonly lacks: Lacks | undefined;
}

export interface Lacks {
  readonly keys: readonly string[];
  readonly keyRanges: readonly KeyGap[];
  readonly writes: readonly LogGap[];
  /** The export has these, but an import skips them. */
  readonly collections: DamagedCollections;
}

const SHOWN_KEYS_MAX = 20;

/** @throws ShiplogError `data-directory-in-use`, `data-directory-invalid`. */
export async function exportDirectory(
  { environment: { disk, clock } }: CommandContext,
  { path, prefix, sortPath, write }: DirectoryExportOptions,
): Promise<DirectoryExport> {
  // Look before locking, or a mistyped path would leave a lock file in an unrelated directory.
  const { identity, current } = await readDataDirectory(disk, path);
  if (current === undefined) {
    throw invalid(`${path} is not the data directory of a node: it has no CURRENT file`);
  }
  await using sort = new ExternalSort(() => RunFile.create({ disk, path: sortPath }));
  const rescued = await withDirectoryOwner(path, async () => {
    const lock = await disk.lock(`${path}/lock`);
    try {
      const { generation } = (await readCurrent(disk, path))!;
      if (await new RewindDirectory(disk, generation).exists()) {
        throw invalid(
          `${path} was stopped while it rewound its data after a failover: export from the primary`,
        );
      }
      return await rescue(disk, generation, sort);
    } finally {
      await lock.release();
    }
  });
  const nowMs = clock.wallMs() - (identity?.clockAheadMs ?? 0);
  const { rowCount, ...result } = await survey(rescued, prefix, nowMs);
  const position = formatPosition(rescued.position);
  const header = { clusterId: current.clusterId, position, keys: rowCount, ...(prefix !== '' && { prefix }) };
  await write(encoded(exportChunks(header, exportedRows(rescued, prefix, nowMs, identity))));
  return { ...result, position };
}

/** Returns the lines that tell an operator what an export lacks. */
export function describeLacks({ keys, keyRanges, writes, collections }: Lacks): readonly string[] {
  const shownKeys = keys.slice(0, SHOWN_KEYS_MAX);
  return [
    ...(keys.length === 0 ? [] : [`${counted(keys.length, 'key')}: ${listed(shownKeys, keys.length)}`]),
    ...(collections.count === 0
      ? []
      : [
          `pages of ${counted(collections.count, 'large collection')}, which an import skips: ` +
            listed(collections.keys, collections.count),
        ]),
    ...keyRanges.map(({ after, before }) => {
      const from = after === null ? 'the start' : JSON.stringify(after);
      return `perhaps keys of unknown names, between ${from} and ${before === null ? 'the end' : JSON.stringify(before)}`;
    }),
    ...writes.map(
      ({ afterLsn, throughLsn }) =>
        `${throughLsn === null ? `any writes after LSN ${afterLsn}` : `the writes of LSN ${afterLsn + 1} to ${throughLsn}`}, ` +
        'so keys may be missing, outdated or deleted since',
    ),
  ];
}

/** @returns also the number of rows under any prefix, which the header states. */
async function survey(
  rescued: Rescue,
  prefix: string,
  nowMs: number,
): Promise<Omit<DirectoryExport, 'position'> & { readonly rowCount: number }> {
  const counts = { rowCount: 0, keys: 0, pages: 0 };
  const lostKeys = [];
  const search = new DamageSearch();
  for await (const row of rescued.rows()) {
    const { key, value } = row;
    if (value !== undefined) counts.rowCount += 1;
    if (!isWanted(row, prefix, nowMs)) continue;
    if (value !== undefined) {
      counts[isPageKey(key) ? 'pages' : 'keys'] += 1;
      search.add(key, value);
      // A lost page matters only if a collection needs it, which the search finds out.
    } else if (!isPageKey(key)) lostKeys.push(key);
  }
  const lacks = {
    keys: lostKeys,
    keyRanges: rescued.keyGaps.filter((gap) => mayHoldPrefix(gap, prefix)),
    writes: rescued.logGaps,
    collections: search.finish() ?? { count: 0, keys: [] },
  };
  return { ...counts, lacks: describeLacks(lacks).length > 0 ? lacks : undefined };
}

async function* exportedRows(
  rescued: Rescue,
  prefix: string,
  nowMs: number,
  identity: Identity | undefined,
): AsyncGenerator<KeyedRow> {
  for await (const row of rescued.rows()) {
    if (row.value === undefined || !isWanted(row, prefix, nowMs)) continue;
    yield withShownDeadline(identity?.clockCorrections ?? [], row);
  }
}

function isWanted({ key, expiresAtMs }: KeyedRow | LostRow, prefix: string, nowMs: number): boolean {
  return key.startsWith(prefix) && (expiresAtMs === null || expiresAtMs > nowMs);
}

function mayHoldPrefix({ after, before }: KeyGap, prefix: string): boolean {
  const beginsInTime = after === null || after.startsWith(prefix) || compareKeys(after, prefix) < 0;
  return beginsInTime && (before === null || compareKeys(before, prefix) > 0);
}

async function* encoded(chunks: AsyncIterable<string>): AsyncGenerator<Buffer> {
  for await (const chunk of chunks) yield Buffer.from(chunk);
}

function listed(keys: readonly string[], count: number): string {
  const more = count > keys.length ? ` and ${count - keys.length} more` : '';
  return keys.map((key) => JSON.stringify(key)).join(', ') + more;
}

function invalid(message: string): ShiplogError {
  return new ShiplogError('data-directory-invalid', message);
}
