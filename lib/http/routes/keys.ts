/**
 * `DELETE /keys` deletes all keys in a range, in many batches. The response streams the progress meanwhile.
 */
import { publicErrorOf } from '../../base/errors.ts';
import { type Position, formatPosition } from '../../protocol/position.ts';
import { bulkChangeFields } from '../../env/observe/bulk-change.ts';
import { loggedMessage } from '../../env/observe/logged-key.ts';
import type { LogFields } from '../../env/observe/logger.ts';
import type { KeyRemoval } from '../../services/write-api.ts';
import { callerOf } from '../access/caller.ts';
import { rangeInQuery } from '../access/prefix-rules.ts';
import { DATA_HEADERS } from '../answer/data-answer.ts';
import { type Progress, ProgressLines, wantsProgress } from '../answer/progress-lines.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import { MIN_HEADER, WRITE_PARAMETERS, refuseUnsynced } from '../request/parameters.ts';
import { RANGE_PARAMETERS } from '../request/query.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import { BulkRelay } from './bulk-relay.ts';
import { redirect, routeOfBulkRequest, stampedRequestOf } from './koa-request.ts';

export const DELETE_KEYS: KoaRoute = {
  methods: ['DELETE'],
  path: '/keys',
  usesKeys: true,
  endsAtHalfClose: (query) => !wantsProgress(query),
  scope: 'client-write',
  prefixRule: rangeInQuery,
  query: [...WRITE_PARAMETERS, ...RANGE_PARAMETERS, 'all', 'progress'],
  input: { headers: [MIN_HEADER], body: 'ignored', lacks: ['after', 'limit', 'count'] },
  handle,
};

async function handle(ctx: HttpContext, options: RouteOptions): Promise<void> {
  const { node, clock, streams, logger, stallMs } = options;
  ctx.set(DATA_HEADERS);
  const request = stampedRequestOf(ctx, node);
  const {
    parameters: { durability },
    query: asked,
  } = request.head;
  const range = asked.writtenRange('delete');
  refuseUnsynced(durability, 'a range delete');
  const route = await routeOfBulkRequest(request, node);
  if (route.kind === 'redirect') return redirect(ctx, route.primaryUrl, node);
  if (route.kind === 'forward') return await new BulkRelay(ctx, request, route.primaryUrl, options).run();

  const progress = new ProgressLines(ctx, { node, request, clock, stallMs });
  const caller = callerOf(ctx);
  const change = { range, positionBefore: formatPosition(node.reads.visiblePosition()) };
  logger.info('a deletion of many keys begins', { ...caller, ...bulkChangeFields(change) });
  const signal = streams.open(ctx.res, { hasWrites: true });
  let removal: KeyRemoval = { deleted: 0, position: null };
  const document = (): Progress => ({
    deleted: removal.deleted,
    position: removal.position ?? node.reads.visiblePosition(),
  });
  const logFields = ({ deleted }: KeyRemoval, position: Position): LogFields => ({
    ...caller,
    ...bulkChangeFields({ ...change, keys: deleted, position: formatPosition(position) }),
  });
  try {
    for await (removal of node.writes.deleteKeys(range, durability)) {
      signal.throwIfAborted();
      progress.show(document());
    }
  } catch (error) {
    // The batches that were in flight have ended, but `removal` lacks them.
    logger.info('a deletion of many keys broke off', {
      ...logFields(removal, node.reads.visiblePosition()),
      reason: loggedMessage(error),
    });
    if (ctx.res.destroyed) throw new ClientGoneError();
    const known = publicErrorOf(error);
    return await progress.fail(known, { ...known.extra, ...document() });
  }
  logger.info('a deletion of many keys is done', logFields(removal, document().position));
  await progress.end({ type: 'done', ...document() });
}
