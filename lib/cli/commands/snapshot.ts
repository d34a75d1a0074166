import { open, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type Command, InvalidArgumentError } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { catchUp } from '../../client/admin/catch-up.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import { epochTagOf, formatPosition } from '../../protocol/position.ts';
import { SILENT_LOGGER } from '../../env/observe/logger.ts';
import { printable } from '../../env/observe/printable.ts';
import { randomId } from '../../env/random.ts';
import { SnapshotDownload } from '../../storage/snapshot/snapshot-download.ts';
import type { CommandContext } from '../command-context.ts';
import { directoryParser } from '../arguments/directory-argument.ts';
import {
  JSON_OPTION,
  URL_OPTION,
  hasScheme,
  parseNodeList,
  urlsIn,
  withAccessOptions,
} from '../arguments/common-options.ts';
import {
  FAIL_IF_BEHIND_OPTION,
  type LagFlags,
  allowStaleOption,
  reportLag,
  readLevelOf,
  readOption,
} from '../connection/lag-check.ts';
import { resolveList } from '../connection/named-nodes.ts';
import { clientOf, connectionOf, defaultUrl, firstToAsk, nodeTransport } from '../connection/node-client.ts';
import { withDirectoryOwner } from '../files/directory-owner.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { checkOutput } from '../files/output-file.ts';
import { beginPartFile } from '../files/part-file.ts';
import { readableBytes } from '../../base/readable-units.ts';

interface SaveFlags extends LagFlags {
  readonly url?: string;
  readonly json?: boolean;
}

export function addSnapshotCommand(program: Command, context: CommandContext, results: Writable): void {
  const snapshot = program
    .command('snapshot')
    .summary('save and restore backups')
    .description('Saves and restores backups. A backup is a snapshot of all keys in one file.');
  addSave(snapshot, context, results);
  addRestore(snapshot, context);
}

function addSave(snapshot: Command, context: CommandContext, results: Writable): void {
  withAccessOptions(snapshot.command('save'))
    .summary('back up a node into a file')
    .description(
      "Downloads a snapshot of a node's data into a file, and verifies the file. If the connection " +
        'breaks, the download resumes where it stopped.',
    )
    .usage('[options] [url] <file>')
    .argument('[url]', 'the same as --url')
    .argument('[file]', 'a new file, or - for standard output')
    .option(...URL_OPTION)
    .option(...FAIL_IF_BEHIND_OPTION)
    .addOption(readOption())
    .addOption(allowStaleOption())
    .option(...JSON_OPTION)
    .addHelpText(
      'after',
      `
Of several nodes, the command backs up the primary, or else another node that is up.
For standard output, the command first downloads and verifies the backup in TMPDIR.

Examples:
  $ shiplog snapshot save http://127.0.0.1:4466 - | gzip > backup.shiplog.gz
  $ shiplog snapshot save http://127.0.0.1:4466 backup.shiplog
  $ shiplog snapshot save http://10.0.0.1:4455,http://10.0.0.2:4455 backup.shiplog
  $ shiplog snapshot save http://127.0.0.1:4466 "backup-$(date +%F).shiplog" --json`,
    )
    .action(async (_url: unknown, _file: unknown, options: SaveFlags, command: Command) => {
      const { nodes, file } = saveArgumentsOf(command);
      const { terminal, environment } = context;
      const isPiped = (await checkOutput(file, 'backup', options)) === 'standard-output';
      if (isPiped && terminal.isInteractive) {
        throw new ShiplogError('bad-request', 'standard output is a terminal: name a file, or add a pipe');
      }
      const list =
        nodes === undefined ? (options.url ?? defaultUrl(context)) : await resolveList(context, nodes);
      // A download resumes only on the node that began it, so all requests go to one node.
      const url = await firstToAsk(context, urlsIn(list));
      // Ask for the status first, so that the command fails at once if the node is unreachable or cut off. The
      // download itself would keep retrying.
      const { name, positions, table } = await currentStatus(context, url, options);
      if (table.verdict === 'damaged') {
        terminal.warn(
          printable(
            `the table of ${name} is damaged since ${table.position}: ${table.reason}; ` +
              'better back up another node',
          ),
        );
      }
      // A pipe can't take back what a broken download has sent, so it gets the backup only after its check.
      const path = isPiped ? join(tmpdir(), `shiplog-backup-${randomId(environment.random)}`) : file;
      const partPath = await beginPartFile(context, path);
      const download = new SnapshotDownload({
        ...environment,
        min: positions.visible,
        transport: nodeTransport(context, { allowStale: true }),
        logger: SILENT_LOGGER,
        baseUrl: url,
        path,
        partPath,
      });
      const bar = terminal.progress('snapshot');
      const progressTimer = setInterval(() => {
        const { doneBytes, totalBytes } = download.progress;
        if (totalBytes !== null) bar.show(doneBytes, totalBytes);
      }, PROGRESS_INTERVAL_MS);
      try {
        const { sizeBytes, sha256, epoch, lsn } = await download.run();
        const position = formatPosition({ epochNumber: epoch.number, epochTag: epochTagOf(epoch.id), lsn });
        bar.stop();
        if (isPiped) await moveToStream(context, path, results);
        const target = isPiped ? 'standard output' : file;
        if (options.json === true) terminal.json({ file, sizeBytes, sha256, position });
        else terminal.success(`${target}: ${readableBytes(sizeBytes)} at ${position}, SHA-256 ${sha256}`);
      } finally {
        clearInterval(progressTimer);
        bar.stop();
      }
    });
}

/** Returns a status whose position includes every acknowledged write, unless the flags or the node accept less. */
async function currentStatus(context: CommandContext, url: string, flags: LagFlags): Promise<StatusDocument> {
  const client = clientOf(context, url);
  const status = await client.status();
  reportLag(context, status, flags);
  const level = readLevelOf(flags);
  if ((level ?? status.readBound ?? status.readDefault ?? 'any') === 'any') return status;
  await catchUp(connectionOf(context, url), level ?? 'current');
  const current = await client.status();
  if (current.mayBeDeposed !== true) return current;
  // The download accepts old data so that it can resume, and thus skips the node's own check of a backup.
  await catchUp(connectionOf(context, url), 'step');
  return client.status();
}

/** Commander can't parse an optional argument in front of a required one. */
function saveArgumentsOf(command: Command): { readonly nodes?: string; readonly file: string } {
  const [first, second] = command.args;
  if (first === undefined || (second === undefined && looksLikeAddress(first))) {
    command.error("error: missing required argument 'file'");
  }
  if (second === undefined) return { file: first };
  if (command.opts<SaveFlags>().url !== undefined) {
    command.error('error: name the nodes either as an argument or with --url');
  }
  try {
    return { nodes: parseNodeList(first), file: second };
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error;
    return command.error(`error: the argument 'url' is invalid. ${error.message}`);
  }
}

function looksLikeAddress(text: string): boolean {
  return hasScheme(text) || /^[^/]+:\d{3,5}$/.test(text);
}

/** Fails if the reader closes the stream early, because a part of a backup is of no use. */
async function moveToStream({ environment }: CommandContext, path: string, results: Writable): Promise<void> {
  await using file = await open(path);
  // An open file stays readable without its name. So nothing is left behind, however the process ends.
  await environment.disk.remove(path);
  await pipeline(file.createReadStream(), results, { end: false });
}

const PROGRESS_INTERVAL_MS = 100;
const GZIP_MAGIC = 0x1f8b;
const NO_PIPE =
  'a restore reads a regular file, not standard input or a pipe: save the backup to a file first';

function addRestore(snapshot: Command, context: CommandContext): void {
  snapshot
    .command('restore')
    .summary('create a new cluster from a backup')
    .description(
      'Creates the data directory of a new cluster from a snapshot file. The node that you start ' +
        'on this directory becomes the primary.',
    )
    .argument(
      '<file>',
      'a snapshot file from `shiplog snapshot save` or `curl -fO http://HOST:PORT/snapshot`',
    )
    .argument(
      '<data-dir>',
      'the data directory to create; it must be empty or not exist',
      directoryParser(
        'A restore creates a new cluster. To copy its keys into a running one, restore into a directory, start ' +
          '`shiplog serve` there, and run `shiplog export --url RESTORED | shiplog import - --url RUNNING`. ' +
          'To take back recent writes, use `shiplog undo --url RUNNING`.',
      ),
    )
    .option(...JSON_OPTION)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog snapshot restore backup.shiplog /var/lib/shiplog/restored
  $ shiplog serve --data-dir /var/lib/shiplog/restored`,
    )
    .action(async (file: string, dataDirectory: string, options: { json?: boolean }) => {
      const { terminal, environment } = context;
      if (!(await environment.disk.exists(file))) {
        throw new ShiplogError('bad-request', file === '-' ? NO_PIPE : `there is no file ${file}`);
      }
      const found = await stat(file);
      if (!found.isFile() && !found.isDirectory()) throw new ShiplogError('bad-request', NO_PIPE);
      // Open and check the file before SQLite does. If the path is a directory or is not readable, SQLite's
      // error would look like a disk failure.
      const snapshotFile = await environment.disk.open(file, { mode: 'read' });
      try {
        const head = Buffer.alloc(16);
        await snapshotFile.readAt(0, head);
        if (/^(?:\u00ef\u00bb\u00bf)?\s*\{/.test(head.toString('latin1'))) {
          throw new ShiplogError(
            'bad-request',
            `${file} is not a snapshot, but holds JSON, as \`shiplog export\` makes it; start a node, ` +
              `then: ${commandLine(['shiplog', 'import', file], {})}`,
          );
        }
        if (head.readUInt16BE() === GZIP_MAGIC) {
          throw new ShiplogError(
            'bad-request',
            `${file} is compressed with gzip: unpack it with gunzip first`,
          );
        }
      } finally {
        await snapshotFile.close();
      }
      // This import is lazy because it loads SQLite, which most commands don't need.
      const { restoreDirectory } = await import('../../storage/directory/restore.ts');
      const { clusterId, lsn } = await withDirectoryOwner(dataDirectory, () =>
        restoreDirectory(file, dataDirectory, { environment, logger: SILENT_LOGGER }),
      );
      if (options.json === true) {
        terminal.json({ dataDirectory, clusterId, lsn });
      } else {
        terminal.success(
          `${dataDirectory}: all operations up to ${lsn}, as cluster ${clusterId}; start it with: ` +
            commandLine(['shiplog', 'serve'], { 'data-dir': dataDirectory }),
        );
      }
    });
}
