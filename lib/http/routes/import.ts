/**
 * `POST /import` stores keys from a body with any number of JSON lines.
 *
 * The response reports progress during the upload, and its last line gives the outcome. For example,
 * `"lines":500` means that the first 500 lines were stored, and no others. A client that misses the outcome
 * can get it from `GET /import?id=…`.
 */
import { ShiplogError } from '../../base/errors.ts';
import { ALLOW_EMPTY_HEADER, PROBE_HEADER } from '../../protocol/import-headers.ts';
import { formatPosition } from '../../protocol/position.ts';
import { bulkChangeFields } from '../../env/observe/bulk-change.ts';
import { loggedMessage } from '../../env/observe/logged-key.ts';
import { callerOf } from '../access/caller.ts';
import type { Grant } from '../access/grant.ts';
import { keysInBody, noKeys } from '../access/prefix-rules.ts';
import { DATA_HEADERS, POSITION_HEADER } from '../answer/data-answer.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import { ProgressLines } from '../answer/progress-lines.ts';
import { ClientGoneError, RequestChunks } from '../request/request-chunks.ts';
import { announcesBody } from '../request/request-body.ts';
import { MIN_HEADER, WRITE_PARAMETERS, refuseUnsynced } from '../request/parameters.ts';
import type { Query } from '../request/query.ts';
import { bodyKindOf } from '../request/value.ts';
import { BulkRelay } from './bulk-relay.ts';
import { redirect, routeOfBulkRequest, stampedRequestOf } from './koa-request.ts';
import { drainAfter } from '../connection/lingering-close.ts';

const NEWLINE = 0x0a;

export const IMPORT_ROUTES: readonly KoaRoute[] = [
  {
    methods: ['POST'],
    path: '/import',
    usesKeys: true,
    scope: 'client-write',
    prefixRule: keysInBody,
    query: [...WRITE_PARAMETERS, 'skip', 'id', 'progress'],
    input: { headers: [MIN_HEADER], fields: ['ttl'], body: 'parsed' },
    handle: runImport,
  },
  {
    methods: ['GET'],
    path: '/import',
    usesKeys: true,
    scope: 'client-write',
    // `idIn` confines the id to the token's namespace.
    prefixRule: noKeys,
    query: ['id'],
    handle: showImport,
  },
];

async function runImport(ctx: HttpContext, options: RouteOptions): Promise<void> {
  const { node, clock, streams, logger, requestBodies, bodyIdleMs } = options;
  ctx.set(DATA_HEADERS);
  const request = stampedRequestOf(ctx, node);
  const {
    parameters: { durability },
    query,
  } = request.head;
  const { grant } = request;
  const skip = Number(query.matching('skip', /^\d{1,15}$/, 'a number of lines') ?? 0);
  const id = idIn(query, grant);
  const isProbe = ctx.req.headers[PROBE_HEADER] === 'primary' && !announcesBody(ctx.req);
  refuseUnsynced(durability, 'an import');
  bodyKindOf(ctx.req.headers);
  if (!announcesBody(ctx.req) && ctx.req.headers['content-length'] === undefined) {
    throw new ShiplogError(
      'length-required',
      'the request has no body, expected lines of JSON (with curl: -T FILE -X POST)',
    );
  }
  const route = await routeOfBulkRequest(request, node);
  if (route.kind === 'redirect' || (route.kind === 'forward' && isProbe)) {
    return redirect(ctx, route.primaryUrl, node);
  }
  if (isProbe) {
    ctx.set(POSITION_HEADER, formatPosition(node.reads.visiblePosition()));
    ctx.body = '';
    return;
  }
  if (id !== undefined) await node.imports.supersede(id);
  if (route.kind === 'forward') {
    if (id !== undefined) node.imports.noteForwarded(id, route.primaryUrl);
    return await relayImport(ctx, new BulkRelay(ctx, request, route.primaryUrl, options), skip, options);
  }

  const caller = callerOf(ctx);
  const positionBefore = formatPosition(node.reads.visiblePosition());
  if (announcesBody(ctx.req)) logger.info('an import begins', { ...caller, positionBefore });
  const signal = streams.open(ctx.res);
  if (ctx.req.headers.expect !== undefined) ctx.res.writeContinue();
  const progress = new ProgressLines(ctx, { node, request, clock, stallMs: bodyIdleMs() });
  const body = new RequestChunks(ctx.req, { clock, idleMs: bodyIdleMs() });
  const run = node.imports.begin({
    id,
    durability,
    quotaName: grant.quotaName,
    skip,
    // An empty body is what a failed export leaves in a pipe.
    refusesEmpty: ctx.req.headers[ALLOW_EMPTY_HEADER] !== 'true',
    body,
    budget: requestBodies,
    checkKey: (key) => grant.checkKey(key),
    onProgress: ({ durableLines, position }) => progress.show({ lines: durableLines, position }),
  });
  signal.addEventListener('abort', () =>
    run.stop(
      ctx.res.destroyed
        ? new ClientGoneError()
        : new ShiplogError('stopping', 'this node is stopping; go on at another one'),
    ),
  );
  if (signal.aborted) run.stop(new ShiplogError('stopping', 'this node is stopping; ask another one'));
  const failure = await run.ended;
  body.stop(new Error('the import has ended'));

  const { durableLines: lines, position } = run;
  const { prefix, keyCount: keys, hasOtherWriter } = run.footprint;
  const to = formatPosition(run.footprint.positionBefore);
  const change = { range: { prefix }, keys, hasOtherWriter, positionBefore: to };
  const undo = id !== undefined && keys > 0 && !hasOtherWriter && { undo: { prefix, to } };
  logger.info(failure === undefined ? 'an import is done' : 'an import broke off', {
    ...caller,
    lines,
    ...bulkChangeFields({ ...change, position: formatPosition(position) }),
    ...(failure !== undefined && { reason: loggedMessage(failure.cause) }),
  });
  if (ctx.res.destroyed) throw new ClientGoneError();
  if (failure === undefined) {
    await progress.end({ type: 'done', lines, position, ...undo });
    return;
  }
  await progress.fail(failure, { ...failure.extra, position, ...undo });
}

async function showImport(ctx: HttpContext, options: RouteOptions): Promise<void> {
  const { node } = options;
  ctx.set(DATA_HEADERS);
  const request = stampedRequestOf(ctx, node);
  const parameters = request.head.query;
  const id = idIn(parameters, ctx.state.grant);
  if (id === undefined || parameters.size !== 1) {
    throw new ShiplogError('bad-request', 'name the import: /import?id=ID');
  }
  const primaryUrl = node.imports.forwardedTo(id);
  if (primaryUrl !== undefined && !request.head.isForwarded) {
    return await new BulkRelay(ctx, request, primaryUrl, options).ask();
  }
  const account = node.imports.account(id);
  if (account === undefined) {
    throw new ShiplogError(
      'not-found',
      `there is no import ${JSON.stringify(parameters.get('id'))}: this node has not seen it, or was started anew`,
    );
  }
  ctx.set(POSITION_HEADER, formatPosition(node.reads.visiblePosition()));
  ctx.set('Content-Type', 'application/json');
  ctx.body = `${JSON.stringify(account)}\n`;
}

/** Returns the id within the token's namespace, so that no client can stop or query another's import. */
function idIn(query: Query, { namespace }: Grant): string | undefined {
  const id = query.matching('id', /^[\w.-]{1,64}$/, '1 to 64 letters, digits, dots, dashes or underscores');
  return id === undefined ? undefined : namespace + id;
}

/** Streams an import from a replica's client to the primary, and counts the lines that have left. */
async function relayImport(
  ctx: HttpContext,
  relay: BulkRelay,
  skip: number,
  options: RouteOptions,
): Promise<void> {
  // The primary should be the first to time out a slow client, because it knows exactly what it has written.
  const body = new RequestChunks(ctx.req, { clock: options.clock, idleMs: 2 * options.bodyIdleMs() });
  let sentLines = 0;

  async function* chunks(): AsyncGenerator<Uint8Array> {
    if (ctx.req.headers.expect !== undefined) ctx.res.writeContinue();
    let hasOpenLine = false;
    for (let chunk = await body.next(); chunk !== undefined; chunk = await body.next()) {
      for (let at = chunk.indexOf(NEWLINE); at !== -1; at = chunk.indexOf(NEWLINE, at + 1)) sentLines += 1;
      hasOpenLine = chunk.at(-1) !== NEWLINE;
      yield chunk;
    }
    if (hasOpenLine) sentLines += 1;
  }

  const stop = (): void => body.stop(new Error('the import has ended'));
  try {
    await relay.run({
      chunks: chunks(),
      uncertainty: (reported) => {
        // No line may leave after the count.
        stop();
        return { lines: reported?.['lines'] ?? skip, uncertainThroughLine: Math.max(skip, sentLines) };
      },
    });
  } finally {
    stop();
  }
  if (ctx.res.headersSent && !ctx.req.complete) drainAfter(ctx.req, options);
}
