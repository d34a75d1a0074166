/** `GET /usage` says what takes the space under a prefix. protocol/usage-document.ts describes the call. */
import type { Router } from '@koa/router';

import { ShiplogError, unexpectedText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { UsageRequest } from '../../protocol/usage-document.ts';
import { DATA_HEADERS } from '../answer/data-answer.ts';
import { untilPrefixShown } from '../data/until-shown.ts';
import type { HttpContext, HttpState, RouteOptions } from '../http-context.ts';
import type { Query } from '../request/query.ts';
import { stampedRequestOf } from './koa-request.ts';

export function addUsageRoute(router: Router<HttpState>, { node, streams }: RouteOptions): void {
  router.get('/usage', async (ctx: HttpContext): Promise<void> => {
    ctx.set(DATA_HEADERS);
    const request = stampedRequestOf(ctx, node, ['prefix', 'delimiter', 'limit']);
    const asked = usageRequestOf(request.head.query);
    await untilPrefixShown(request, node, asked.prefix);
    const usage = await node.reads.measureUsage(asked, streams.open(ctx.res));
    ctx.type = 'application/json';
    ctx.body = `${JSON.stringify(usage)}\n`;
  });
}

function usageRequestOf(query: Query): UsageRequest {
  const { prefix = '', delimiter = '/' } = query.keyTexts(['prefix', 'delimiter']);
  if (delimiter === '') throw new ShiplogError('bad-request', 'delimiter is empty, expected text like /');
  const expected = `a number from 1 to ${LIMITS.usageFoldersMax}`;
  const limit = Number(query.matching('limit', /^[1-9]\d*$/, expected) ?? LIMITS.usageFolders);
  if (limit > LIMITS.usageFoldersMax) throw unexpectedText('limit', query.get('limit')!, expected);
  return { prefix, delimiter, limit };
}
