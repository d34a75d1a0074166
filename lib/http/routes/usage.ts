/** `GET /usage` says what takes the space under a prefix. protocol/usage-document.ts describes the call. */
import { ShiplogError, unexpectedText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { UsageRequest } from '../../protocol/usage-document.ts';
import { prefixInQuery } from '../access/prefix-rules.ts';
import { DATA_HEADERS } from '../answer/data-answer.ts';
import { untilPrefixShown } from '../data/until-shown.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import { READ_PARAMETERS } from '../request/parameters.ts';
import type { Query } from '../request/query.ts';
import { stampedRequestOf } from './koa-request.ts';

export const USAGE: KoaRoute = {
  methods: ['GET'],
  path: '/usage',
  usesKeys: true,
  endsAtHalfClose: () => true,
  scope: 'client-read',
  prefixRule: prefixInQuery,
  query: [...READ_PARAMETERS, 'prefix', 'delimiter', 'limit'],
  input: { body: 'ignored', selectors: [] },
  handle,
};

async function handle(ctx: HttpContext, { node, streams }: RouteOptions): Promise<void> {
  ctx.set(DATA_HEADERS);
  const request = stampedRequestOf(ctx, node);
  const asked = usageRequestOf(request.head.query);
  await untilPrefixShown(request, node, asked.prefix);
  const usage = await node.reads.measureUsage(asked, streams.open(ctx.res));
  ctx.type = 'application/json';
  ctx.body = `${JSON.stringify(usage)}\n`;
}

function usageRequestOf(query: Query): UsageRequest {
  const { prefix = '', delimiter = '/' } = query.keyTexts(['prefix', 'delimiter']);
  if (delimiter === '') throw new ShiplogError('bad-request', 'delimiter is empty, expected text like /');
  const expected = `a number from 1 to ${LIMITS.usageFoldersMax}`;
  const limit = Number(query.matching('limit', /^[1-9]\d*$/, expected) ?? LIMITS.usageFolders);
  if (limit > LIMITS.usageFoldersMax) throw unexpectedText('limit', query.get('limit')!, expected);
  return { prefix, delimiter, limit };
}
