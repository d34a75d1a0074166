import { type Command, InvalidArgumentError, Option } from 'commander';
import { SYNCED_ACK_EXPECTED } from '../../protocol/ack-level.ts';
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import type { ImportAccount } from '../../client/admin/import-upload.ts';
import { shownUrl } from '../../client/request/secrets.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { COMMAND_LIMITS } from '../../redis/evaluator/limits.ts';
import { formatSize } from '../../config/option-types.ts';
import type { CommandContext } from '../command-context.ts';
import {
  parseLifetime,
  parseMin,
  parseSyncedAck,
  parseText,
  withNodeOptions,
} from '../arguments/common-options.ts';
import { directoryParser } from '../arguments/directory-argument.ts';
import {
  REDIS_CA_OPTION,
  REDIS_CERT_OPTION,
  REDIS_INSECURE_OPTION,
  REDIS_KEY_OPTION,
  REDIS_TLS_FLAGS,
  refuseFlags,
} from '../arguments/redis-options.ts';
import { COLLECTION_SIZE, parseSize } from '../arguments/size-argument.ts';
import {
  BINARY_CHOICES,
  ChoiceNeededError,
  type ImportChoices,
  QUOTE_CHOICES,
} from '../../tools/import/import-choices.ts';
import { NAMED_FORMATS, type NamedFormat } from '../../tools/import/import-records.ts';
import { ImportSource, type ImportUnit } from '../../tools/import/import-source.ts';
import { createUpload, exitOf } from '../connection/node-upload.ts';
import { isRedisUrl } from '../../redis/import/redis-address.ts';
import type { RedisImportOptions } from '../redis/redis-import.ts';
import { noticeSlowdown } from '../../tools/import/sort/notice-slowdown.ts';
import { scratchDirectoryOf } from '../../tools/import/sort/scratch-sort.ts';
import { SortedLines } from '../../tools/import/sort/sorted-lines.ts';
import { type ClientFiles, commandLine, flagsOf } from '../../env/observe/command-line.ts';

interface ImportOptions extends ClientFiles, ImportChoices, RedisImportOptions {
  readonly format?: NamedFormat;
}

const FILE_FLAGS = ['skip', 'format', 'leased', 'binary', 'flags', 'quotes'];
const REDIS_FLAGS = [
  'prefix',
  'match',
  'add-prefix',
  'collections',
  'collection-size',
  'follow',
  'replace',
  ...REDIS_TLS_FLAGS,
];
const PIECE_BYTES = 256 * 1024;
const SORT_HINT =
  'the import has slowed down, and its keys are not in order. A large import is faster with --sort: ' +
  'you can interrupt this one, and add --sort to the command that resumes it';

export function addImportCommand(program: Command, context: CommandContext): void {
  withNodeOptions(program.command('import'))
    .summary('import keys from a file, or from Redis')
    .description(
      'Imports keys and values in the order of the input, or sorted by key. The input can be JSON lines from ' +
        '`shiplog export`, a JSON array or object, or a table such as CSV. With a Redis URL, the ' +
        'command copies the string keys of a running Redis or Valkey. You can name any node, because ' +
        'a replica redirects the import to the primary.',
    )
    .argument(
      '[source]',
      'a file, - for standard input, or redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE]',
      '-',
    )
    .option(
      '--ack <level>',
      `where a line must be stored before it counts as imported: ${SYNCED_ACK_EXPECTED} (default: ` +
        "the node's ackDefault)",
      parseSyncedAck,
    )
    .option(
      '--skip <lines>',
      'skip this many lines or records at the start, to resume an interrupted import',
      parseSkip,
      0,
    )
    .option(
      '--undo-to <position>',
      'position before the first attempt of a resumed import, so that the printed undo covers all attempts',
      parseMin,
    )
    .option('--sort', 'import in key order, which is faster for a large input (Redis keys are always sorted)')
    .option(
      '--scratch-dir <dir>',
      "directory for the sort's temporary file (default: TMPDIR, else /var/tmp)",
      directoryParser(),
    )
    .addOption(
      new Option(
        '--format <format>',
        'format of the file, for formats that are not detected automatically',
      ).choices(NAMED_FORMATS),
    )
    .option(
      '--leased <ttl>',
      'what to do with keys that have an etcd lease or a Consul session: skip them, give them a ' +
        'TTL such as 30s, or never expire them (skip, a duration, or never)',
      (text) => (text === 'skip' || text === 'never' ? text : parseLifetime(text)),
    )
    .addOption(
      new Option(
        '--binary <action>',
        'what to do with Consul or etcd values that are not UTF-8 text (default: store their bytes)',
      ).choices(BINARY_CHOICES),
    )
    .addOption(
      new Option(
        '--flags <action>',
        "what to do with the flags of Consul keys, which Shiplog can't store",
      ).choices(['drop']),
    )
    .addOption(
      new Option(
        '--quotes <style>',
        'whether quotation marks in a table enclose cells (csv) or are part of them (literal)',
      ).choices(QUOTE_CHOICES),
    )
    .option('--prefix <prefix>', 'copy only the Redis keys with this prefix', parseText)
    .addOption(
      new Option('--match <pattern>', 'copy only the Redis keys that match this pattern, as in SCAN MATCH')
        .argParser(parseText)
        .conflicts('prefix'),
    )
    .option('--add-prefix <prefix>', 'add this prefix to each key that is copied from Redis', parseText)
    .option('--collections', 'also copy hashes, sets, sorted sets, lists and streams, for the Redis gateway')
    .option(
      '--collection-size <size>',
      'skip hashes, sets and sorted sets above this size (default: ' +
        `${formatSize(COMMAND_LIMITS.collectionBytes)})`,
      (text) => parseSize(COLLECTION_SIZE, text),
    )
    .option(
      '--follow',
      'keep copying the changes in Redis until Ctrl-C, and exit with 0 only if the copy is exact',
    )
    .option('--replace', 'let --follow delete the selected keys that the cluster has and Redis lacks')
    .option(...REDIS_CA_OPTION)
    .option(...REDIS_CERT_OPTION)
    .option(...REDIS_KEY_OPTION)
    .option(...REDIS_INSECURE_OPTION)
    .addHelpText(
      'after',
      `
Each JSON line is {"key":"…","value":"…"} or {"del":"…"}. For binary values, use "base64" instead of
"value". A JSON array holds the same objects. A single JSON object maps keys to values: {"KEY":"VALUE",…}.
A table is separated by commas, tabs or semicolons. Its first line must name the columns key and value.
Dotenv files and exports of Consul (\`consul kv export\`) or etcd (\`etcdctl get --prefix "" -w json\`) need
--format. The import stops at a key with a lease or with flags, unless you pass --leased or --flags.

If the import is interrupted, the error message says how many lines from the start were imported, and gives
the command that resumes the import. Importing a line twice is harmless, unless another client has written
the key in between.

--sort checks and sorts the whole input first, in a temporary file of about its size. The lines of one key
keep their order. --skip still counts lines of the input, so an interrupted sorted import starts over.

Keys from Redis keep their bytes and TTLs. The import changes nothing in Redis, lists what it skipped, and
then exits with 5. rediss:// uses TLS. Other users of this machine can see a password in the URL, so put the
password in REDISCLI_AUTH instead.

To move with a short pause, use --follow. When the copy has caught up, stop the writers of Redis, and press
Ctrl-C. The command copies the rest, and exits with 5 if Redis was still being written to, or a key differs.

Examples:
  $ shiplog import all.ndjson
  $ shiplog import all.ndjson --ack 1 --skip 120000
  $ shiplog import sessions.ndjson --sort
  $ shiplog import sheet.csv
  $ shiplog import redis://127.0.0.1:6379/0 --prefix session:
  $ shiplog import redis://127.0.0.1:6379/0 --collections --add-prefix redis/0/ --follow
  $ consul kv export | shiplog import --format consul
  $ jq -c '{key: .id, value: tojson}' users.ndjson | shiplog import

Exit code 75: the import was interrupted, and the message says at which line.
Exit code 6: the import was interrupted, and lines after the reported one may also have been written.`,
    )
    .action(async (source: string, options: ImportOptions, command: Command) => {
      if (!isRedisUrl(source)) {
        refuseFlags(command, REDIS_FLAGS, 'the import of a Redis URL');
        if (options.sort !== true) {
          refuseFlags(command, ['scratch-dir'], '--sort and the import of a Redis URL');
        }
        return importFile(context, source, options);
      }
      refuseFlags(command, FILE_FLAGS, 'the import of a file');
      // Only these kinds of import load the code for Redis' data types.
      if (options.follow === true) {
        const { followRedis } = await import('../redis/redis-follow.ts');
        return followRedis(context, source, options);
      }
      refuseFlags(command, ['replace'], '--follow');
      const { importRedis } = await import('../redis/redis-import.ts');
      return importRedis(context, source, options);
    });
}

async function importFile(context: CommandContext, file: string, options: ImportOptions): Promise<void> {
  const { terminal, environment } = context;
  const { disk, clock } = environment;
  const { skip, format, sort = false } = options;
  let bar = terminal.progress(sort ? 'sort' : 'import');
  const onProgress = (done: number, total: number): void => bar.show(done, total);
  const onSorted = (): void => {
    bar.stop();
    bar = terminal.progress('import');
  };
  const onSlowdown = (): void => {
    bar.pause();
    terminal.warn(SORT_HINT);
  };
  const bytes = file === '-' ? context.stdin : await openFile(disk, file, onProgress);
  const source = new ImportSource({ bytes, file, format, choices: options, skip });
  const directory = scratchDirectoryOf(context.variables, options);
  await using sorted = sort ? new SortedLines({ directory, skip, onSorted, onProgress }) : undefined;
  const { upload, showRemarks, undoTo } = createUpload(context, options, {
    lines: source.lines(),
    arrange: (lines) => sorted?.chunks(lines) ?? noticeSlowdown(lines, clock, onSlowdown),
  });
  const uploaded = await upload.run().finally(() => {
    bar.stop();
    // Close standard input, or an open pipe would keep the process alive.
    if (file === '-') context.stdin.destroy();
  });
  const { account, error } = (await sorted?.inputEndOf(uploaded)) ?? uploaded;
  for (const notice of source.notices.lines) terminal.warn(notice);
  if (error === undefined) {
    const { lines, position } = account;
    const leftOut = source.notices.leftOutCount;
    // An export also has lines for its header, its footer and the pages of large collections.
    const keyCount = source.exportedKeyCount;
    const [count, unit] = keyCount === undefined ? [lines - leftOut, source.unit] : [keyCount, 'key'];
    const subject = count === 1 ? `1 ${unit} is` : `${count} ${unit}s are`;
    if (options.json === true) terminal.json({ lines, position, ...(leftOut > 0 && { leftOut }) });
    else terminal.success(`${subject} in the cluster, at ${position ?? 'an unknown position'}`);
    showRemarks();
    return;
  }
  // The import can't be resumed if the failed line comes before the last stored line. That has two causes: the
  // node has skipped a damaged collection and continued, or `--skip N` was given for a file with fewer lines.
  const isPast = account.line !== undefined && account.line < account.lines;
  const { unit } = source;
  const message = messageOf(error).replace(/^line(?= \d+: )/, unit);
  if (options.json === true) {
    terminal.json({
      ...(isPast ? {} : account),
      code: isShiplogError(error) ? error.code : 'unreachable',
      message,
    });
  }
  const isOfSource = error === upload.sourceError || error === sorted?.inputError;
  const step = nextStep({ error, isOfSource, account, unit }, file, { ...options, undoTo: undoTo() });
  const stored =
    sorted === undefined || account.isExact
      ? describeAccount(account, unit)
      : describeSortedPart(uploaded.account, sorted.count, unit);
  terminal.fail(isPast ? message : `${message}\n${stored}\n${step}`);
  context.exitWith(exitOf(error, uploaded.account));
}

function describeSortedPart(account: ImportAccount, sortedCount: number, unit: ImportUnit): string {
  const isExact = account.isExact && account.uncertainThroughLine === undefined;
  const part = `${isExact ? '' : 'at least '}${account.lines} of ${sortedCount} sorted ${unit}s`;
  return `the cluster has ${part}; the next import sends them again`;
}

function describeAccount(
  { lines, position, isExact, uncertainThroughLine }: ImportAccount,
  unit: ImportUnit,
): string {
  const at = position === null ? '' : `, at ${position}`;
  const rest = isExact
    ? `; no later ${unit} was imported`
    : '; the node could not be asked whether there are more';
  const first = `the first ${lines === 1 ? `${unit} is` : `${lines} ${unit}s are`} in the cluster`;
  const sure =
    lines === 0 && isExact
      ? `no ${unit} is ${uncertainThroughLine === undefined ? '' : 'known to be '}in the cluster`
      : `${isExact ? '' : 'at least '}${first}${at}${uncertainThroughLine === undefined ? rest : ''}`;
  const uncertain =
    uncertainThroughLine === undefined
      ? ''
      : `; ${unit}s ${lines + 1} to ${uncertainThroughLine} may be, and can be imported again`;
  return `${sure}${uncertain}`;
}

interface ImportFailure {
  readonly error: Error;
  /** True if the error came from reading the input file. False if it came from the node or the connection. */
  readonly isOfSource: boolean;
  readonly account: ImportAccount;
  readonly unit: ImportUnit;
}

/** Returns the advice for a failed import: what to correct, and which command continues the import. */
function nextStep(failure: ImportFailure, file: string, options: ImportOptions): string {
  const { error, isOfSource, account, unit } = failure;
  const { lines, line } = account;
  if (isShiplogError(error, 'export-incomplete')) {
    return 'keys may be missing: make the export again, and import that one';
  }
  // If the node refused a line, tell the user to correct it. Do so even if the command also failed to read
  // the rest of the file, because the refused line may be the earlier problem.
  if (line !== undefined && line > lines) {
    return `correct ${unit} ${line}, then go on with: ${commandFor(file, options, lines)}`;
  }
  if (error instanceof ChoiceNeededError) {
    // Normally the suggested command skips the rows stored so far. But a new `--quotes` setting may parse
    // those rows differently. In that case, the command imports this run's rows again.
    const skip = error.suggestion.quotes === undefined ? lines : options.skip;
    return `go on with: ${commandFor(file, { ...options, ...error.suggestion }, skip)}`;
  }
  const correction = isOfSource && isShiplogError(error) ? 'correct the file, then ' : '';
  return `${correction}go on with: ${commandFor(file, options, lines)}`;
}

function commandFor(file: string, options: ImportOptions, skip: number): string {
  const { url, ack, format, leased, binary, flags, quotes, sort, scratchDir } = options;
  return commandLine(['shiplog', 'import', file, ...(sort === true ? ['--sort'] : [])], {
    'scratch-dir': scratchDir,
    format,
    leased,
    binary,
    flags,
    quotes,
    skip: skip === 0 ? undefined : skip,
    ack,
    url,
    ...flagsOf(options),
    'undo-to': options.undoTo,
  });
}

async function openFile(
  disk: Disk,
  path: string,
  onProgress: (doneBytes: number, totalBytes: number) => void,
): Promise<AsyncIterable<Uint8Array>> {
  if (!(await disk.exists(path))) {
    // A mistyped Redis URL ends up here, and may hold a password.
    const isUrl = /:\/|:.*@/.test(path);
    throw new ShiplogError(
      'bad-request',
      isUrl
        ? `${shownUrl(path)} is no file, and no URL that begins with redis:// or rediss://`
        : `there is no file ${path}`,
    );
  }
  const file = await disk.open(path, { mode: 'read' });
  const totalBytes = await file.size();
  // Read one byte now, because only a read reveals that the path is a directory or a pipe.
  await file.readAt(0, Buffer.allocUnsafe(1)).catch(async (error: unknown) => {
    await file.close();
    if ((error as NodeJS.ErrnoException).code === 'ESPIPE') {
      throw new ShiplogError(
        'bad-request',
        `${path} is a pipe, which is read as standard input: give \`-\`, and \`< ${path}\``,
      );
    }
    throw error;
  });
  return (async function* () {
    try {
      for (let offset = 0; ;) {
        const piece = Buffer.allocUnsafe(PIECE_BYTES);
        const count = await file.readAt(offset, piece);
        if (count === 0) return;
        yield piece.subarray(0, count);
        offset += count;
        onProgress(Math.min(offset, totalBytes), totalBytes);
      }
    } finally {
      await file.close();
    }
  })();
}

function parseSkip(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('Expected a number of lines.');
  return Number(text);
}
