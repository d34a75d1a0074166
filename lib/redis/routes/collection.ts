/** `GET /collection/KEY` returns a page of members. redis/protocol/collection-document.ts describes this inner route. */
import { ShiplogError, unexpectedText } from '../../base/errors.ts';
import {
  type CollectionPage,
  type CollectionRequest,
  MEMBER_ORDERS,
  PAGE_MEMBERS_MAX,
} from '../protocol/collection-document.ts';
import { keyInPath } from '../../http/access/prefix-rules.ts';
import { READ_PARAMETERS } from '../../http/request/parameters.ts';
import { textOf } from '../../protocol/operation-codec.ts';
import { formatPosition } from '../../protocol/position.ts';
import { type DataAnswer, documentAnswer } from '../../http/answer/data-answer.ts';
import { untilTurn } from '../../http/answer/large-answer.ts';
import { type Query, quoted } from '../../http/request/query.ts';
import type { CallContext, DataCall, DataRequest } from '../../http/data/data-request.ts';
import { untilEverywhere, untilPrefixShown } from '../../http/data/until-shown.ts';
import type { RedisSupport } from '../primary/redis-support.ts';

export function collectionCall(redis: RedisSupport): DataCall {
  return {
    methods: ['GET'],
    path: '/collection/',
    scope: 'client-read',
    prefixRule: keyInPath,
    // Commands of 2.0 send `groups`, which has no effect.
    query: [...READ_PARAMETERS, 'order', 'limit', 'cursor', 'match', 'groups'],
    bodies: 'none',
    isRead: true,
    answer: (request, calls) => answer(redis, request, calls),
  };
}

async function answer(redis: RedisSupport, request: DataRequest, calls: CallContext): Promise<DataAnswer> {
  const { node, clock, largeAnswers } = calls;
  const key = textOf(request.key);
  const asked = collectionRequestOf(request.head.query);
  calls.noteKey(request, key);
  request.keep();
  await untilPrefixShown(request, node, key);
  await untilTurn(request.requester, clock);
  const found = await redis.readCollection(key, asked);
  const visible = node.reads.visiblePosition();
  await untilEverywhere(request, node, visible.lsn, key);
  if (found === undefined) throw new ShiplogError('not-found', `there is no collection ${quoted(key)}`);
  const page: CollectionPage = { ...found, position: formatPosition(found.position) };
  return documentAnswer('json', visible, `${JSON.stringify(page)}\n`, largeAnswers);
}

/** @throws ShiplogError `bad-request`. */
export function collectionRequestOf(query: Query): CollectionRequest {
  const order = MEMBER_ORDERS.find((each) => each === (query.get('order') ?? 'stored'));
  if (order === undefined) throw unexpectedText('order', query.get('order')!, MEMBER_ORDERS.join(' or '));
  const expected = `a number from 1 to ${PAGE_MEMBERS_MAX}`;
  const limit = Number(query.matching('limit', /^[1-9]\d*$/, expected) ?? PAGE_MEMBERS_MAX);
  if (limit > PAGE_MEMBERS_MAX) throw unexpectedText('limit', query.get('limit')!, expected);
  return {
    order,
    limit,
    cursor: query.get('cursor'),
    match: query.get('match') || undefined,
  };
}
