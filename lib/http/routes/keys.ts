/**
 * `DELETE /keys` deletes all keys in a range, in many batches. The response streams the progress meanwhile.
 */
import type { Router } from '@koa/router';

import { ShiplogError, messageOf, publicErrorOf } from '../../base/errors.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { KeyRemoval } from '../../data/write-api.ts';
import { callerOf } from '../access/caller.ts';
import { DATA_HEADERS } from '../answer/data-answer.ts';
import { type Progress, ProgressLines } from '../answer/progress-lines.ts';
import type { HttpContext, HttpState, RouteOptions } from '../http-context.ts';
import { refuseUnsynced } from '../request/parameters.ts';
import { RANGE_PARAMETERS } from '../request/query.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import { redirectsToPrimary, stampedRequestOf } from './koa-request.ts';

export function addKeysRoute(
  router: Router<HttpState>,
  { node, clock, streams, logger, stallMs }: RouteOptions,
): void {
  router.delete('/keys', async (ctx: HttpContext): Promise<void> => {
    ctx.set(DATA_HEADERS);
    const request = stampedRequestOf(ctx, node, [...RANGE_PARAMETERS, 'all']);
    const {
      writing: { durability },
      query: asked,
    } = request.head;
    const range = asked.writtenRange('delete');
    refuseUnsynced(durability, 'a range delete');
    if (await redirectsToPrimary(ctx, request, node)) return;

    const logFields = { ...callerOf(ctx), ...range };
    logger.info('a deletion of many keys begins', {
      ...logFields,
      positionBefore: formatPosition(node.reads.visiblePosition()),
    });
    const signal = streams.open(ctx.res, { hasWrites: true });
    const progress = new ProgressLines(ctx, { node, request, clock, stallMs });
    let removal: KeyRemoval = { deleted: 0, position: null };
    const document = (): Progress => ({
      deleted: removal.deleted,
      position: removal.position ?? node.reads.visiblePosition(),
    });
    try {
      for await (removal of node.writes.deleteKeys(range, durability)) {
        signal.throwIfAborted();
        progress.show(document());
      }
    } catch (error) {
      logger.info('a deletion of many keys broke off', {
        ...logFields,
        deleted: removal.deleted,
        reason: messageOf(error),
      });
      if (ctx.res.destroyed) throw new ClientGoneError();
      const known = publicErrorOf(error);
      const extra = {
        ...known.extra,
        deleted: removal.deleted,
        position: formatPosition(document().position),
      };
      if (!progress.hasBegun) {
        throw new ShiplogError(known.code, known.message, {
          cause: error,
          extra,
          ...(known.retryAfterS !== undefined && { retryAfterS: known.retryAfterS }),
        });
      }
      await progress.end({
        ...known.extra,
        type: 'failed',
        ...document(),
        code: known.code,
        message: known.message,
      });
      return;
    }
    logger.info('a deletion of many keys is done', { ...logFields, deleted: removal.deleted });
    await progress.end({ type: 'done', ...document() });
  });
}
