/** `shiplog verify DIRECTORY` checks the data of a stopped node. */
import { DAMAGE_REMEDY } from '../../storage/damage-remedy.ts';
import { ShiplogError, unreachable } from '../../base/errors.ts';
import { describeDamage } from '../../protocol/damage-search.ts';
import { formatPosition } from '../../protocol/position.ts';
import { VoteBook } from '../../cluster/votes/vote-book.ts';
import { hasOriginalFiles, readCurrent, readDataDirectory } from '../../storage/directory/data-directory.ts';
import { RewindDirectory } from '../../storage/directory/rewind-directory.ts';
import { markOfTableFile } from '../../storage/sqlite/check/closed-table.ts';
import { MemberList } from '../../cluster/membership/member-list.ts';
import { type DirectoryVerification, verifyDirectory } from '../../storage/verify/directory-verification.ts';
import type { Finding } from '../../storage/verify/finding.ts';
import type { LogEndState } from '../../storage/verify/log-verification.ts';
import type { CommandContext } from '../command-context.ts';
import { withDirectoryOwner } from '../files/directory-owner.ts';
import { readableBytes } from '../../base/readable-units.ts';

/**
 * Verifies a data directory and prints the result.
 * @throws ShiplogError `data-directory-in-use` while a node runs on it, or `data-directory-invalid` if `path`
 * is not a data directory.
 */
export async function verifyDataDirectory(
  context: CommandContext,
  path: string,
  asJson: boolean,
): Promise<void> {
  const { terminal, environment } = context;
  const { disk } = environment;
  // Check that this is a data directory before locking it. Otherwise a mistyped path would leave a lock file
  // in an unrelated directory.
  const { identity, current } = await readDataDirectory(disk, path);
  if (current === undefined) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} is not the data directory of a node: ` +
        'there is no CURRENT file in it (for a wal directory: shiplog wal verify)',
    );
  }
  // Load the member list and this node's votes for a new primary, only to check their files for damage. A
  // node refuses to start if either file is damaged.
  await MemberList.load(disk, path);
  await VoteBook.load(disk, path, identity?.nodeId ?? '');
  const bars = { log: terminal.progress('log'), table: terminal.progress('table') };
  try {
    const verification = await withDirectoryOwner(path, () =>
      verifyDirectory({
        disk,
        lockPath: `${path}/lock`,
        readCurrent: async (lockMark) => {
          const { generation, clusterId, base } = (await readCurrent(disk, path))!;
          const marks = { lockMark, tableMark: markOfTableFile(generation.databasePath) };
          return {
            databasePath: generation.databasePath,
            walDirectory: generation.walDirectory,
            clusterId,
            base,
            isCopy: identity !== undefined && !hasOriginalFiles(identity, marks),
          };
        },
        onProgress: (stage, doneBytes, totalBytes) => {
          if (stage === 'table') bars.log.stop();
          bars[stage].show(doneBytes, totalBytes);
        },
      }),
    );
    bars.log.stop();
    bars.table.stop();
    if (asJson) terminal.json(documentOf(path, verification));
    else show(context, verification);
    if (!verification.isSound && (await new RewindDirectory(disk, current.generation).exists())) {
      terminal.note(
        'this node was stopped while it rewound its data after a failover: ' +
          'start it once, so that it finishes, and verify it again',
      );
    }
    conclude(context, path, verification);
  } finally {
    bars.log.stop();
    bars.table.stop();
  }
}

function show({ terminal }: CommandContext, { log, applied, table }: DirectoryVerification): void {
  terminal.table(
    ['what', 'result'],
    [
      [
        'log',
        log.end.lsn > log.start.lsn
          ? `LSN ${log.start.lsn + 1} to ${log.end.lsn}, ${readableBytes(log.sizeBytes)}`
          : 'empty',
      ],
      ['operations, frames, segments', `${log.operationCount}, ${log.frameCount}, ${log.segments.length}`],
      ...(log.segments.length === 0 ? [] : [['end of the log', describeEnd(log.endState)]]),
      ...(log.leftOverCount === 0
        ? []
        : [['left-over segments', `${log.leftOverCount}: the next start removes them`]]),
      [
        'table',
        applied === undefined
          ? 'can not be read'
          : `applied up to ${formatPosition(applied.history.positionOf(applied.lsn))}`,
      ],
      ...(table === undefined
        ? [['rows', 'not compared with the log']]
        : [
            ['rows', String(table.rowCount)],
            ['… equal to their last write in the log', String(table.checkedCount)],
            ['… older than the log, could not be checked against it', String(table.olderCount)],
            ['deleted keys that are gone', String(table.deletedCount)],
          ]),
    ],
  );
}

function describeEnd(end: LogEndState): string {
  switch (end.state) {
    case 'clean':
      return end.isStopped
        ? 'clean, the node had stopped'
        : 'clean, after a whole frame (the node was killed)';
    case 'torn':
      return (
        `${end.bytes} bytes of a write that was never finished: what a killed node leaves, ` +
        'the next start drops them'
      );
    case 'damaged':
      return 'damaged';
    default:
      return unreachable(end);
  }
}

function conclude(
  { terminal, exitWith }: CommandContext,
  path: string,
  { isSound, log, table, findings, findingCount, damagedCollections }: DirectoryVerification,
): void {
  if (damagedCollections !== undefined) {
    terminal.fail(describeDamage(damagedCollections));
    if (isSound) return exitWith('notEqual');
  }
  if (isSound) {
    const olderCount = table?.olderCount ?? 0;
    // No damage was found, but the check may be incomplete. The check compares the SQLite table with the log,
    // so it can't vouch for rows that are older than the log. Report the directory as sound only if the log
    // reaches back to the very first write. LSN 1 may be missing, because that log record only begins the
    // first epoch.
    if (olderCount === 0 && log.start.lsn <= 1) return terminal.success(`${path} is sound`);
    const unchecked = olderCount === 0 ? 'whether older rows are missing' : `${olderCount} older rows`;
    terminal.fail(
      `found nothing wrong in ${path}, but its log does not reach back far enough to check ` +
        `${unchecked}; to check that, too, compare the running node with others: shiplog verify URL URL`,
    );
    return exitWith('notChecked');
  }
  for (const finding of findings) terminal.fail(describeFinding(finding));
  if (findingCount > findings.length) terminal.fail(`and ${findingCount - findings.length} more`);
  terminal.fail(`${path} is damaged: keep a copy; ${DAMAGE_REMEDY}`);
  exitWith('notEqual');
}

function describeFinding(finding: Finding): string {
  switch (finding.about) {
    case 'log':
      return `${finding.path}, offset ${finding.offset}: ${finding.message}`;
    case 'database':
      return finding.message;
    case 'row':
      return `key ${JSON.stringify(finding.key)}: ${finding.message}`;
    default:
      return unreachable(finding);
  }
}

function documentOf(
  path: string,
  { isSound, log, applied, table, findings, findingCount, damagedCollections }: DirectoryVerification,
): unknown {
  const { clusterId, segments, leftOverCount, sizeBytes, frameCount, operationCount, start, end, endState } =
    log;
  return {
    path,
    isSound: isSound && damagedCollections === undefined,
    clusterId: clusterId ?? null,
    position: applied === undefined ? null : formatPosition(applied.history.positionOf(applied.lsn)),
    log: {
      segmentCount: segments.length,
      leftOverCount,
      sizeBytes,
      frameCount,
      operationCount,
      start,
      end,
      endState,
    },
    table: table ?? null,
    findings,
    findingCount,
    ...(damagedCollections && { damagedCollections }),
  };
}
