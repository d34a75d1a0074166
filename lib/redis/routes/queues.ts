/** `GET /queues` describes job queues to the console and `shiplog status`: see protocol/queues-document.ts. */
import { prefixInQuery } from '../../http/access/prefix-rules.ts';
import { DATA_HEADERS } from '../../http/answer/data-answer.ts';
import { untilShown } from '../../http/data/until-shown.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../../http/http-context.ts';
import { READ_PARAMETERS } from '../../http/request/parameters.ts';
import { stampedRequestOf } from '../../http/routes/koa-request.ts';
import type { RedisSupport } from '../primary/redis-support.ts';

/** On most sites, the first `shiplog status` then shows the idle queues too. */
const SEARCH_WAIT_MS = 500;

export function queuesRoute(redis: RedisSupport): KoaRoute {
  return {
    methods: ['GET'],
    path: '/queues',
    scope: 'client-read',
    prefixRule: prefixInQuery,
    query: [...READ_PARAMETERS, 'prefix', 'sites'],
    handle: (ctx, options) => handle(redis, ctx, options),
  };
}

async function handle(redis: RedisSupport, ctx: HttpContext, { node }: RouteOptions): Promise<void> {
  ctx.set(DATA_HEADERS);
  const request = stampedRequestOf(ctx, node);
  const { prefix = '' } = request.head.query.keyTexts(['prefix']);
  await untilShown(request, node, request.head.parameters);
  // A limited token has to name a prefix, which then counts.
  const isForSites = request.head.query.flag('sites') && prefix === '';
  const document = await (isForSites
    ? redis.queues.measureSites(SEARCH_WAIT_MS)
    : redis.queues.measure(prefix));
  ctx.type = 'application/json';
  ctx.body = `${JSON.stringify(document)}\n`;
}
