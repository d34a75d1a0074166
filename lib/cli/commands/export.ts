import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import type { Writable } from 'node:stream';
import { type Command, Option } from 'commander';
import { counted } from '../../base/counted.ts';
import { describeDamage } from '../../protocol/damage-search.ts';
import { ExportDownload } from '../../client/admin/export-download.ts';
import { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import { type Disk, writeFully } from '../../env/disk/disk.ts';
import type { CommandContext } from '../command-context.ts';
import { MIN_OPTION, parseText, withNodeOptions } from '../arguments/common-options.ts';
import { directoryParser } from '../arguments/directory-argument.ts';
import {
  REDIS_CA_OPTION,
  REDIS_CERT_OPTION,
  REDIS_INSECURE_OPTION,
  REDIS_KEY_OPTION,
  REDIS_TLS_FLAGS,
  refuseFlags,
} from '../arguments/redis-options.ts';
import { FAIL_IF_BEHIND_OPTION, allowStaleOption, checkLag, readOption } from '../connection/lag-check.ts';
import { connectionOf } from '../connection/node-client.ts';
import type { RedisExportOptions } from '../redis/redis-export.ts';
import { checkOutput } from '../files/output-file.ts';
import { beginPartFile } from '../files/part-file.ts';
import { isRedisUrl } from '../../redis/import/redis-address.ts';
import { readableBytes } from '../../base/readable-units.ts';
import { writeResults } from '../terminal/write-results.ts';

interface ExportOptions extends RedisExportOptions {
  readonly dataDir?: string;
}

/** Adds `shiplog export`. Without a file argument, the export goes to the `results` stream. */
export function addExportCommand(program: Command, context: CommandContext, results: Writable): void {
  withNodeOptions(program.command('export'))
    .summary('export keys and values as JSON lines, or to Redis')
    .description(
      'Exports a consistent snapshot of all keys and values as JSON lines. Clients can keep ' +
        'writing during the export. With a Redis URL, the command copies the keys into a running ' +
        'Redis or Valkey.',
    )
    .argument(
      '[file]',
      'a new file, - for standard output, or redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE]',
      '-',
    )
    .option('--prefix <prefix>', 'export only keys with this prefix (default: all keys)', parseText)
    .option(
      '--strip-prefix <prefix>',
      'remove only this beginning of --prefix from the keys that go to Redis (default: all of --prefix)',
      parseText,
    )
    .option(...MIN_OPTION)
    .option(...FAIL_IF_BEHIND_OPTION)
    .addOption(readOption())
    .addOption(allowStaleOption())
    .addOption(
      new Option(
        '--data-dir <directory>',
        'read the files of a stopped node, even damaged ones, instead of asking a node',
      )
        .argParser(directoryParser('For a running node, use --url.'))
        .conflicts(['url', 'min', 'failIfBehind', 'allowStale', 'read']),
    )
    .option(...REDIS_CA_OPTION)
    .option(...REDIS_CERT_OPTION)
    .option(...REDIS_KEY_OPTION)
    .option(...REDIS_INSECURE_OPTION)
    .addHelpText(
      'after',
      `
The first line is a header with the log position, and the last line is a footer with the number of keys.
Between them is one line for each key, in key order: {"key":"…","value":"…"}. A value that is not UTF-8 is
in "base64" instead of "value". \`shiplog import\` reads this format. Until the export is complete, the file
is named FILE.shiplog-PID.part.

With --data-dir, the command saves every row that is still readable. If anything is missing, it says what,
keeps the file, and exits with code 5. With --json, it names every missing key.

An export to Redis keeps types and TTLs, removes the --prefix from each key, and overwrites existing keys.
The gateway stores its database N under the prefix redis/N/. rediss:// uses TLS. Other users of this machine
can see a password in the URL, so put the password in REDISCLI_AUTH instead.

Examples:
  $ shiplog export all.ndjson --url http://127.0.0.1:4466
  $ shiplog export --prefix user/ | jq -r 'select(.key) | .value'
  $ shiplog export | shiplog import - --url http://other.example:4455
  $ shiplog export rescued.ndjson --data-dir /var/lib/shiplog/node1
  $ shiplog export redis://127.0.0.1:6380/0 --prefix redis/0/
  $ shiplog export redis://127.0.0.1:6380/0 --prefix redis/0/session: --strip-prefix redis/0/`,
    )
    .action(async (file: string, options: ExportOptions, command: Command) => {
      if (isRedisUrl(file)) {
        refuseFlags(command, ['data-dir'], 'an export to a file');
        // The Redis client takes a while to load, so only this kind of export loads it.
        const { exportRedis } = await import('../redis/redis-export.ts');
        return exportRedis(context, file, options);
      }
      refuseFlags(command, ['strip-prefix', ...REDIS_TLS_FLAGS], 'an export to a Redis URL');
      if (options.dataDir !== undefined) {
        return exportFiles(context, options.dataDir, { ...options, file, results });
      }
      const { url, prefix, min, json } = options;
      const { terminal, environment } = context;
      const { disk } = environment;
      const connection = connectionOf(context, url, options);
      const download = new ExportDownload({
        ...connection,
        ...(prefix !== undefined && { prefix }),
        ...(min !== undefined && { min }),
      });
      const output = await checkOutput(file, 'export', options);
      await checkLag(context, new ShiplogClient(connection), options);
      if (output === 'standard-output') {
        await writeResults(results, download.chunks());
        return warnOfDamage(context, download);
      }
      const partPath = await beginPartFile(context, file);
      const bar = terminal.progress('export', (keys) => counted(keys, 'key'));
      try {
        await writeToFile(disk, { file, partPath }, download.chunks(), () => {
          const { keys, totalKeys } = download.progress;
          if (totalKeys !== undefined) bar.show(Math.min(keys, totalKeys), totalKeys);
        });
        bar.stop();
        const { count, pages = 0, damaged, position } = download.footer!;
        const { sizeBytes } = download.progress;
        const keys = count - pages;
        if (json === true) {
          terminal.json({
            file,
            keys,
            ...(pages > 0 && { pages }),
            ...(damaged && { damaged }),
            sizeBytes,
            position,
          });
        } else {
          terminal[damaged === undefined ? 'success' : 'note'](
            summaryOf({ file, keys, pages, position, sizeBytes }),
          );
        }
        warnOfDamage(context, download);
      } finally {
        bar.stop();
      }
    });
}

/** Exports the data directory at `path`. */
async function exportFiles(
  context: CommandContext,
  path: string,
  { file, results, ...options }: ExportOptions & { readonly file: string; readonly results: Writable },
): Promise<void> {
  const { terminal, environment, pid } = context;
  // This loads SQLite, which no other export needs.
  const { describeLacks, exportDirectory } = await import('../inspect/directory-export.ts');
  const output = await checkOutput(file, 'export', options);
  const partPath = output === 'new-file' ? await beginPartFile(context, file) : undefined;
  let sizeBytes = 0;
  const { keys, pages, position, lacks } = await exportDirectory(context, {
    path,
    prefix: options.prefix ?? '',
    sortPath: `${partPath ?? `${tmpdir()}/shiplog-export-${pid}`}.sort`,
    write: (chunks) =>
      partPath === undefined
        ? writeResults(results, chunks)
        : writeToFile(environment.disk, { file, partPath }, chunks, (bytes) => (sizeBytes = bytes)),
  });
  if (options.json === true) {
    terminal.json({ file, keys, ...(pages > 0 && { pages }), sizeBytes, position, ...(lacks && { lacks }) });
  } else if (partPath !== undefined) {
    terminal[lacks === undefined ? 'success' : 'note'](summaryOf({ file, keys, pages, position, sizeBytes }));
  }
  if (lacks === undefined) return;
  for (const line of describeLacks(lacks)) terminal.fail(`the export lacks ${line}`);
  context.exitWith('notEqual');
}

interface Summary {
  readonly file: string;
  readonly keys: number;
  readonly pages: number;
  readonly position: string;
  readonly sizeBytes: number;
}

function summaryOf({ file, keys, pages, position, sizeBytes }: Summary): string {
  const withPages = pages === 0 ? '' : ` and ${counted(pages, 'page')} of large collections`;
  return `${file}: ${counted(keys, 'key')}${withPages} at ${position}, ${readableBytes(sizeBytes)}`;
}

/** The export still succeeds, because a script would otherwise discard the backup of all other keys. */
function warnOfDamage({ terminal }: CommandContext, { footer }: ExportDownload): void {
  if (footer?.damaged === undefined) return;
  terminal.warn(`an import will skip damaged collections; ${describeDamage(footer.damaged)}`);
}

/**
 * Writes the export to a unique temporary file, syncs it, renames it and syncs the directory. A file with the
 * final name is therefore complete, even after a power cut.
 */
async function writeToFile(
  disk: Disk,
  { file, partPath }: { readonly file: string; readonly partPath: string },
  chunks: AsyncIterable<Uint8Array>,
  onProgress: (writtenBytes: number) => void,
): Promise<void> {
  const opened = await disk.open(partPath, { mode: 'create' });
  try {
    await opened.truncate(0);
    let offset = 0;
    for await (const chunk of chunks) {
      await writeFully(opened, offset, chunk);
      offset += chunk.length;
      onProgress(offset);
    }
    await opened.sync();
    await opened.close();
    await disk.rename(partPath, file);
    await disk.syncDirectory(dirname(file));
  } catch (error) {
    // Remove the partial file. It is of no use to a later export, because the cluster's data may have changed
    // in between.
    await opened.close().catch(() => {});
    await disk.remove(partPath).catch(() => {});
    throw error;
  }
}
