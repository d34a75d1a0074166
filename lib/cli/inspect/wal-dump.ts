import { statSync } from 'node:fs';
import type { Writable } from 'node:stream';
import type { Command } from 'commander';
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Disk, DiskFile } from '../../env/disk/disk.ts';
import { StreamDecoder } from '../../cluster/replication/stream-protocol.ts';
import { readSegment } from '../../storage/verify/log-directory.ts';
import { FRAME_HEADER_BYTES, type FrameHeader, chainOfFrame, lastLsnOf } from '../../storage/wal/frame.ts';
import { OperationFormatError, decodeOperations } from '../../protocol/operation-codec.ts';
import { firstLsnOfFileName } from '../../storage/wal/segment-header.ts';
import { SegmentReader } from '../../storage/wal/segment-reader.ts';
import type { CommandContext } from '../command-context.ts';
import { directoryParser } from '../arguments/directory-argument.ts';
import { locateLog } from './log-location.ts';
import { LogPrinter } from './log-printer.ts';

/** Adds `shiplog wal dump`. The command ends early if the reader of the `results` stream closes it. */
export function addWalDumpCommand(wal: Command, context: CommandContext, results: Writable): void {
  wal
    .command('dump')
    .summary('print the records of a log or a replication stream')
    .description(
      'Prints one line for each record of a write-ahead log: frames, operations, marks and control ' +
        'frames. The command changes nothing, so it is safe to use on a running node.',
    )
    .argument(
      '<source>',
      'a log segment file, a data directory, a wal directory, a file with a saved replication ' +
        'stream, or - for a stream on standard input',
      directoryParser("To read a node's log, run `curl -sN 'URL/wal?after=LSN' | shiplog wal dump -`."),
    )
    .option('--values', 'also print the values')
    .option('--json', 'print one JSON document per line')
    .addHelpText(
      'after',
      `
Columns: position, kind, key or what the record says, bytes of the value, and with --values the value.
Control characters are printed as \\uXXXX.

Examples:
  $ shiplog wal dump /var/lib/shiplog/primary
  $ shiplog wal dump /var/lib/shiplog/primary/gen-000001/wal/00000000000000000001.wal --values
  $ curl -sN 'http://127.0.0.1:4455/wal?after=41' | shiplog wal dump -
  $ shiplog wal dump data/primary --json | jq 'select(.kind == "delete").key'

Exit code 5: not all of it could be read. On a running node, that may be a write that is under way.`,
    )
    .action(async (source: string, options: { values?: boolean; json?: boolean }) => {
      const reader: ResultReader = { isGone: false };
      // Stop when the reader closes the pipe, as `| head` does. A live stream would otherwise never end.
      results.once('error', () => {
        reader.isGone = true;
      });
      const printer = new LogPrinter(context.terminal, {
        asJson: options.json === true,
        withValues: options.values === true,
      });
      if (source === '-') {
        await dumpStream(context.stdin as AsyncIterable<Buffer>, printer, reader);
        return;
      }
      const unread = await dumpFiles(
        context.environment.disk,
        await segmentPathsOf(context.environment.disk, source),
        printer,
        reader,
      );
      for (const message of unread) context.terminal.fail(message);
      if (unread.length > 0) context.exitWith('notEqual');
    });
}

interface ResultReader {
  isGone: boolean;
}

async function segmentPathsOf(disk: Disk, source: string): Promise<string[]> {
  if (!(await disk.exists(source))) throw new ShiplogError('bad-request', `there is no ${source}`);
  // A pipe has no size, and would pass for a damaged segment.
  if (statSync(source, { throwIfNoEntry: false })?.isFIFO() === true) {
    throw new ShiplogError('bad-request', `${source} is a pipe: give \`-\`, and \`< ${source}\``);
  }
  // The path `source/.` exists only if `source` is a directory.
  if (!(await disk.exists(`${source}/.`))) return [source];
  const { directory } = await locateLog(disk, source);
  const names = await disk.list(directory);
  return names.filter((name) => firstLsnOfFileName(name) !== undefined).map((name) => `${directory}/${name}`);
}

/** Prints all readable log records of the files, and returns an error message for each damaged file. */
async function dumpFiles(
  disk: Disk,
  paths: readonly string[],
  printer: LogPrinter,
  results: ResultReader,
): Promise<string[]> {
  const unread: string[] = [];
  for (const path of paths) {
    if (results.isGone) break;
    try {
      await dumpFile(disk, path, printer, results);
    } catch (error) {
      if (!isShiplogError(error, 'log-damaged')) throw error;
      unread.push(error.message);
    }
  }
  return unread;
}

async function dumpFile(disk: Disk, path: string, printer: LogPrinter, results: ResultReader): Promise<void> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    if (await isAnswerOfNode(file)) return await dumpStream(contentOf(file), printer, results);
    const segment = await readSegment(disk, path);
    printer.segment(segment);
    const reader = new SegmentReader(file, segment, segment.boundaryBefore(0), segment.sizeBytes);
    for (let record = await reader.next(); record !== undefined; record = await reader.next()) {
      if (results.isGone) return;
      if (record.type === 'mark') {
        printer.mark(record.mark, record.offset);
      } else {
        printer.frame(
          record.header,
          operationsOf(record.header, record.payload),
          record.endOffset - record.offset,
          record.offset,
        );
      }
    }
    if (reader.badReason !== undefined && !(await reader.hasOnlyZerosLeft())) {
      throw new ShiplogError(
        'log-damaged',
        `${path}, offset ${reader.offset}: ${reader.badReason}; ` +
          `\`shiplog wal verify\` tells whether that is damage`,
      );
    }
  } finally {
    await file.close();
  }
}

/**
 * Returns true if the file is a saved HTTP response of `GET /wal`, and not a log file from a node's disk.
 * Such a response begins with `CTRL` (a replication stream) or with `{` (a JSON error).
 */
async function isAnswerOfNode(file: DiskFile): Promise<boolean> {
  const first = Buffer.alloc(4);
  await file.readAt(0, first);
  return /^(?:CTRL|\{)/.test(first.toString('latin1'));
}

async function* contentOf(file: DiskFile): AsyncGenerator<Buffer, void> {
  for (let offset = 0; ;) {
    const chunk = Buffer.alloc(LIMITS.streamChunkBytes);
    const count = await file.readAt(offset, chunk);
    if (count === 0) return;
    yield chunk.subarray(0, count);
    offset += count;
  }
}

/**
 * Prints the log records of a `GET /wal` response as they arrive. Throws at the first frame (a checksummed
 * group of records) that does not continue the previous one.
 */
async function dumpStream(
  chunks: AsyncIterable<Buffer>,
  printer: LogPrinter,
  results: ResultReader,
): Promise<void> {
  const decoder = new StreamDecoder();
  let isFirst = true;
  let end: { readonly lsn: number; readonly chain: number } | undefined;
  for await (const chunk of chunks) {
    if (isFirst) refuseOtherInput(chunk);
    isFirst = false;
    for (const record of decoder.push(chunk)) {
      if (record.type === 'control') {
        printer.control(record.control);
        continue;
      }
      const { header, bytes } = record;
      checkFollows(header, bytes, end ?? (header.firstLsn === 1 ? { lsn: 0, chain: 0 } : undefined));
      end = { lsn: lastLsnOf(header), chain: header.chain };
      printer.frame(header, operationsOf(header, bytes.subarray(FRAME_HEADER_BYTES)), bytes.length);
    }
    if (results.isGone) return;
  }
}

/**
 * Checks that a frame (a group of log records) directly follows the previous one. It must start at the next
 * LSN, and its running checksum must continue the previous frame's.
 * @param end The last LSN and the running checksum of the previous frame. If undefined, nothing is checked.
 */
function checkFollows(
  header: FrameHeader,
  bytes: Buffer,
  end: { readonly lsn: number; readonly chain: number } | undefined,
): void {
  if (end === undefined) return;
  if (header.firstLsn === end.lsn + 1 && header.chain === chainOfFrame(bytes, end.chain)) return;
  throw new ShiplogError(
    'log-damaged',
    `the frame at LSN ${header.firstLsn} does not follow the one that ended with LSN ${end.lsn} and ` +
      `chain ${end.chain}`,
  );
}

function operationsOf(header: FrameHeader, payload: Buffer): ReturnType<typeof decodeOperations> {
  try {
    return decodeOperations(payload, header.operationCount);
  } catch (error) {
    if (error instanceof OperationFormatError) {
      throw new ShiplogError('log-damaged', `the frame at LSN ${header.firstLsn}: ${error.message}`, {
        cause: error,
      });
    }
    throw error;
  }
}

/** Throws a helpful error if the input is a segment file or a node's JSON error instead of a stream. */
function refuseOtherInput(chunk: Buffer): void {
  const text = chunk.toString('utf8', 0, 500);
  if (text.startsWith('SHIPLOGW')) {
    throw new ShiplogError(
      'bad-request',
      'that is a segment, not a stream: name the file, shiplog wal dump FILE',
    );
  }
  if (text.startsWith('{')) {
    throw new ShiplogError('peer-protocol', `the node did not answer with a stream: ${text.trimEnd()}`);
  }
}
