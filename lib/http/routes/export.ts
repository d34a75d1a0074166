/**
 * `GET /export` sends a consistent snapshot of all keys and values, as JSON lines that `POST /import`
 * accepts. The format is in protocol/export-document.ts.
 */
import { isDiskFull, ShiplogError, publicErrorOf } from '../../base/errors.ts';
import { exportChunks, exportLine } from '../../protocol/export-document.ts';
import { formatPosition } from '../../protocol/position.ts';
import { loggedMessage } from '../../env/observe/logged-key.ts';
import type { TableExport } from '../../services/read-api.ts';
import type { ReadService } from '../../services/read-service.ts';
import type { Grant } from '../access/grant.ts';
import { prefixInQuery } from '../access/prefix-rules.ts';
import { breakOff } from '../answer/break-off.ts';
import { DATA_HEADERS, POSITION_HEADER } from '../answer/data-answer.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import { NDJSON_TYPE, PROGRESS_PARAMETER } from '../answer/progress-lines.ts';
import { ResponseWriter } from '../answer/response-writer.ts';
import { untilBackupShown, untilEverywhere, verifyStep } from '../data/until-shown.ts';
import { READ_PARAMETERS } from '../request/parameters.ts';
import { stampedRequestOf } from './koa-request.ts';

export const EXPORT: KoaRoute = {
  methods: ['GET'],
  path: '/export',
  usesKeys: true,
  scope: 'client-read',
  prefixRule: prefixInQuery,
  query: [...READ_PARAMETERS, 'prefix', PROGRESS_PARAMETER],
  input: { body: 'ignored', selectors: ['prefix'], lacks: ['from', 'before'] },
  handle,
};

async function handle(ctx: HttpContext, options: RouteOptions): Promise<void> {
  const { node, streams } = options;
  ctx.set(DATA_HEADERS);
  const request = stampedRequestOf(ctx, node);
  // Reading `parameters` refuses an unknown one, which comes before any fault of a value.
  const { query, parameters } = request.head;
  const prefix = query.get('prefix') ?? '';
  // An export has no progress lines, so only the parameter's form matters.
  query.flag(PROGRESS_PARAMETER);
  await untilBackupShown(request, node, prefix, parameters);
  ctx.set('Content-Type', NDJSON_TYPE);
  if (ctx.method === 'HEAD') {
    verifyStep(request, node);
    ctx.status = 200;
    ctx.set(POSITION_HEADER, formatPosition(node.reads.visiblePosition()));
    return;
  }

  const signal = streams.open(ctx.res);
  signal.throwIfAborted();
  const { table, keys } = await openExport(node.reads, prefix, request.grant);
  try {
    await untilEverywhere(request, node, table.position.lsn, '');
    signal.throwIfAborted();
    ctx.set(POSITION_HEADER, formatPosition(table.position));
    ctx.status = 200;
    ctx.respond = false;
    await send(ctx, table, { ...options, prefix, keys, signal });
  } finally {
    await table.close();
  }
}

/**
 * Opens the export, and returns the number of keys for its header. A limited token must not learn the size of
 * the whole table, from that number or from an error.
 */
async function openExport(
  reads: ReadService,
  prefix: string,
  grant: Grant,
): Promise<{ readonly table: TableExport; readonly keys: number }> {
  const ownKeys = grant.isLimited ? (await reads.countKeys({ prefix, showsPages: true })).count : undefined;
  try {
    const table = await reads.exportTable(prefix);
    return { table, keys: ownKeys ?? table.rowCount };
  } catch (cause) {
    if (!grant.isLimited || !isDiskFull(cause)) throw cause;
    throw new ShiplogError('disk-full', 'this node has no disk space for an export', { cause });
  }
}

interface SendOptions extends RouteOptions {
  readonly prefix: string;
  readonly keys: number;
  readonly signal: AbortSignal;
}

async function send(
  ctx: HttpContext,
  table: TableExport,
  { prefix, keys, signal, clock, stallMs, logger }: SendOptions,
): Promise<void> {
  const { res } = ctx;
  const writer = new ResponseWriter(res, { clock, stallMs });
  const header = {
    clusterId: table.clusterId,
    position: formatPosition(table.position),
    keys,
    ...(prefix !== '' && { prefix }),
  };
  try {
    for await (const chunk of exportChunks(header, table.rows())) {
      if (signal.aborted) {
        throw new ShiplogError('stopping', 'this node is stopping: the export is not complete');
      }
      if (!(await writer.write(Buffer.from(chunk)))) return;
    }
  } catch (error) {
    if (res.destroyed) return;
    logger.warn('an export broke off', { error: loggedMessage(error) });
    const { code, message } = publicErrorOf(error);
    await writer.write(Buffer.from(exportLine({ type: 'failed', code, message })));
    // The table's copy need not wait for the connection.
    return void breakOff(res, clock);
  }
  res.end();
}
