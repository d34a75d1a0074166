/** `GET /queues` tells the console the lengths of the job queues under a prefix. */
import type { Router } from '@koa/router';

import { DATA_HEADERS } from '../answer/data-answer.ts';
import { untilShown } from '../data/until-shown.ts';
import type { HttpContext, HttpState, RouteOptions } from '../http-context.ts';
import { stampedRequestOf } from './koa-request.ts';

export function addQueuesRoute(router: Router<HttpState>, { node }: RouteOptions): void {
  router.get('/queues', async (ctx: HttpContext): Promise<void> => {
    ctx.set(DATA_HEADERS);
    const request = stampedRequestOf(ctx, node, ['prefix']);
    const { prefix = '' } = request.head.query.keyTexts(['prefix']);
    await untilShown(request, node, request.head.reading);
    ctx.type = 'application/json';
    ctx.body = `${JSON.stringify(node.reads.measureQueues(prefix))}\n`;
  });
}
