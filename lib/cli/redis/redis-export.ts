/**
 * Runs `shiplog export redis://…`, and tells the user how it went.
 *
 *   GET /export ─▶ gatewayEntries ─▶ RedisWriter ─▶ Redis
 */
import { counted } from '../../base/counted.ts';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { ExportDownload } from '../../client/admin/export-download.ts';
import { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import { jsonLines } from '../../client/request/json-lines.ts';
import { randomId } from '../../env/random.ts';
import type { ExportFailure, ExportFooter, ExportHeader } from '../../protocol/export-document.ts';
import type { RowDocument } from '../../protocol/row.ts';
import { bytesOfText } from '../../redis/evaluator/resp/reply.ts';
import { isDatabasePrefix } from '../../redis/evaluator/stored/key-layout.ts';
import type { RedisTlsFlags } from '../arguments/redis-options.ts';
import { doubtAboutStripping } from '../arguments/renaming-doubts.ts';
import type { CommandContext } from '../command-context.ts';
import { type LagFlags, checkLag } from '../connection/lag-check.ts';
import { connectionOf } from '../connection/node-client.ts';
import { exitCodeOf } from '../exit-codes.ts';
import { type RedisAddress, nameOf, parseRedisUrl } from '../../redis/import/redis-address.ts';
import { RedisConnection, RedisError } from '../../redis/import/redis-connection.ts';
import { codeOf, readTls } from './redis-import.ts';
import { isInClusterMode } from '../../redis/import/redis-role.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { gatewayEntries } from '../../redis/export/gateway-entries.ts';
import { RedisWriter } from '../../redis/export/redis-writer.ts';

export interface RedisExportOptions extends LagFlags, RedisTlsFlags {
  readonly url?: string;
  readonly prefix?: string;
  readonly stripPrefix?: string;
  readonly min?: string;
  readonly json?: boolean;
}

type ExportLine = ExportHeader | RowDocument | ExportFooter | ExportFailure;

/** These prefixes select several databases of a gateway, or end within the name of one. */
const NO_DATABASE = /^redis(?:\/(\d*))?$/;
/** Matches the part of a prefix that names a gateway's database, or else a whole prefix that ends in a slash. */
const CONTAINER = /^.*?\d\/|^.*\/$/s;
const SCAN_CURSORS = 'redis/cursors/';

export async function exportRedis(
  context: CommandContext,
  url: string,
  options: RedisExportOptions,
): Promise<void> {
  const { terminal } = context;
  const { min, json } = options;
  const address = parseRedisUrl(url, context.variables['REDISCLI_AUTH']);
  const credentials = readTls(address, options);
  const prefix = prefixOf(options, address);
  const stripped = strippedPartOf(context, prefix, options);
  const keptPart = bytesOfText(prefix.slice(stripped.length));
  // The gateway's hashed keys lie elsewhere in their database, and only their values tell their names.
  const readPrefix = isDatabasePrefix(stripped) ? stripped : prefix;
  const node = connectionOf(context, options.url, options);
  await checkLag(context, new ShiplogClient(node), options);

  let position: string | null = null;
  async function* rows(): AsyncGenerator<RowDocument, void> {
    const download = new ExportDownload({ ...node, prefix: readPrefix, ...(min !== undefined && { min }) });
    for await (const line of jsonLines(
      download.chunks(),
      LIMITS.importLineBytesMax,
    ) as AsyncIterable<ExportLine>) {
      if ('position' in line) position = line.position;
      else if ('key' in line && !line.key.startsWith(SCAN_CURSORS)) yield line;
    }
  }

  const activity = terminal.activity();
  let redis: RedisConnection | undefined;
  let writer: RedisWriter | undefined;
  try {
    redis = await RedisConnection.open(
      address,
      address.usesTls ? { credentials, host: address.host } : undefined,
    );
    await checkTarget(redis, address);
    await warnOfOldKeys(context, redis, address);
    const evictedBefore = await readEvictedCount(redis);
    writer = new RedisWriter(redis, randomId(context.environment.random));
    for await (const entry of gatewayEntries(rows(), stripped)) {
      if (!entry.key.startsWith(keptPart)) continue;
      const countBefore = writer.keyCount;
      await writer.write(entry);
      if (writer.keyCount > countBefore) activity.show(`export: wrote ${counted(writer.keyCount, 'key')}`);
    }
    await writer.flush();
    const evictedCount = (await readEvictedCount(redis)) - evictedBefore;
    if (evictedCount > 0) {
      throw new RedisError(
        'failed',
        `${nameOf(address)} has evicted ${counted(evictedCount, 'key')} during the export: raise its maxmemory`,
      );
    }
  } catch (error) {
    activity.stop();
    return reportFailure(context, options, { keys: writer?.keyCount ?? 0, position }, error as Error);
  } finally {
    redis?.close();
  }
  activity.stop();
  const keys = writer.keyCount;
  if (keys === 0) terminal.warn(`no key begins with ${JSON.stringify(prefix)}; see \`shiplog du\``);
  if (json === true) terminal.json({ keys, position });
  else terminal.success(`${counted(keys, 'key')} arrived in ${nameOf(address)}, as of ${position}`);
}

/** @throws ShiplogError `bad-flag` unless the user has chosen the keys of one database. */
function prefixOf({ prefix }: RedisExportOptions, { database = 0 }: RedisAddress): string {
  if (prefix !== undefined && !NO_DATABASE.test(prefix)) return prefix;
  const suggested = NO_DATABASE.exec(prefix ?? '')?.[1] || database;
  throw new ShiplogError(
    'bad-flag',
    `an export to Redis copies one database: pass --prefix redis/${suggested}/ for the gateway's database ` +
      `${suggested}. \`shiplog du redis/\` lists the databases, and --prefix '' copies all keys under their full names`,
  );
}

/**
 * Returns the beginning of `prefix` that the keys lose on their way to Redis.
 * @throws ShiplogError `bad-flag` if `prefix` does not begin with `--strip-prefix`.
 */
function strippedPartOf(
  { terminal }: CommandContext,
  prefix: string,
  { stripPrefix }: RedisExportOptions,
): string {
  if (stripPrefix !== undefined) {
    if (!prefix.startsWith(stripPrefix)) {
      throw new ShiplogError('bad-flag', '--prefix has to begin with --strip-prefix');
    }
    const doubt = doubtAboutStripping(prefix, stripPrefix);
    if (doubt !== undefined) terminal.warn(doubt);
    return stripPrefix;
  }
  const [container = ''] = CONTAINER.exec(prefix) ?? [];
  const name = prefix.slice(container.length);
  if (name !== '') {
    terminal.warn(
      `the keys lose all of --prefix, so ${JSON.stringify(`${name}1`)} arrives as "1"; ` +
        `to keep the names, add ${commandLine([], { 'strip-prefix': container })}`,
    );
  }
  return prefix;
}

/** Fails before the node copies its table for the export. */
async function checkTarget(redis: RedisConnection, address: RedisAddress): Promise<void> {
  await redis.transact([]);
  if (!(await isInClusterMode(redis))) return;
  throw new RedisError(
    'failed',
    `${nameOf(address)} is part of a Redis Cluster: export to a single server, ` +
      'and move its keys with `redis-cli --cluster import`',
  );
}

async function warnOfOldKeys(
  { terminal }: CommandContext,
  redis: RedisConnection,
  address: RedisAddress,
): Promise<void> {
  const count = await redis.tryCall(['DBSIZE']);
  if (typeof count !== 'number' || count === 0) return;
  terminal.warn(
    `${nameOf(address)} already has ${counted(count, 'key')}, and the export deletes none: ` +
      'if an old job queue is among them, its jobs may run again',
  );
}

/** A full Redis accepts each write, and drops other keys for it. Returns NaN if the user may not run INFO. */
async function readEvictedCount(redis: RedisConnection): Promise<number> {
  const info = await redis.tryCall(['INFO', 'stats']);
  return Number(/^evicted_keys:(\d+)/m.exec(typeof info === 'string' ? info : '')?.[1]);
}

function reportFailure(
  context: CommandContext,
  { json }: RedisExportOptions,
  result: { readonly keys: number; readonly position: string | null },
  error: Error,
): void {
  const { terminal } = context;
  const message = messageOf(error);
  if (json === true) terminal.json({ ...result, code: codeOf(error), message });
  // Redis may have executed a transaction whose reply was lost.
  const isExact = !(
    error instanceof RedisError &&
    error.exitReason === 'unreachable' &&
    result.position !== null
  );
  terminal.fail(message);
  terminal.fail(
    `the export is incomplete: ${isExact ? '' : 'at least '}${counted(result.keys, 'key')} arrived`,
  );
  context.exitWith(error instanceof RedisError ? error.exitReason : exitCodeOf(error));
}
