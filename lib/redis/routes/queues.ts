/** `GET /queues` describes job queues to the console and `shiplog status`: see protocol/queues-document.ts. */
import type { Router } from '@koa/router';

import { DATA_HEADERS } from '../../http/answer/data-answer.ts';
import { untilShown } from '../../http/data/until-shown.ts';
import type { HttpContext, HttpState, RouteOptions } from '../../http/http-context.ts';
import { stampedRequestOf } from '../../http/routes/koa-request.ts';
import type { RedisSupport } from '../primary/redis-support.ts';

/** On most sites, the first `shiplog status` then shows the idle queues too. */
const SEARCH_WAIT_MS = 500;

export function addQueuesRoute(router: Router<HttpState>, { node }: RouteOptions, redis: RedisSupport): void {
  router.get('/queues', async (ctx: HttpContext): Promise<void> => {
    ctx.set(DATA_HEADERS);
    const request = stampedRequestOf(ctx, node, ['prefix', 'sites']);
    const { prefix = '' } = request.head.query.keyTexts(['prefix']);
    await untilShown(request, node, request.head.reading);
    // A limited token has to name a prefix, which then counts.
    const isForSites = request.head.query.flag('sites') && prefix === '';
    const document = await (isForSites
      ? redis.queues.measureSites(SEARCH_WAIT_MS)
      : redis.queues.measure(prefix));
    ctx.type = 'application/json';
    ctx.body = `${JSON.stringify(document)}\n`;
  });
}
