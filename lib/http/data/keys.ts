/**
 * `GET /keys` lists keys, a page at a time. The next page is requested by naming the key to continue after,
 * so paging works across nodes and never expires.
 */
import { ShiplogError, unexpectedText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { COMPLETE_HEADER, type KeyDetail } from '../../protocol/key-range.ts';
import { type Position, formatPosition } from '../../protocol/position.ts';
import { formatDeadline } from '../../protocol/row.ts';
import type { KeyList, KeyListRequest } from '../../services/read-api.ts';
import { rangeInQuery } from '../access/prefix-rules.ts';
import { shownValue } from '../answer/binary-value.ts';
import { type DataAnswer, documentAnswer, withHeader } from '../answer/data-answer.ts';
import { encodeKeepingSlashes, encodeKey } from '../request/key.ts';
import type { ValueFormat } from '../request/media-type.ts';
import { type Query, RANGE_PARAMETERS } from '../request/query.ts';
import type { CallContext, DataCall, DataRequest } from './data-request.ts';
import { untilEverywhere, untilPrefixShown } from './until-shown.ts';
import { BYTES_PARAMETER, READ_PARAMETERS, acceptsBase64 } from '../request/parameters.ts';

const PAGE_PARAMETERS = ['after', 'reverse', 'limit', 'delimiter', 'values', 'types'] as const;

export const KEYS: DataCall = {
  methods: ['GET'],
  path: '/keys',
  scope: 'client-read',
  prefixRule: rangeInQuery,
  query: [
    ...READ_PARAMETERS,
    ...RANGE_PARAMETERS,
    ...PAGE_PARAMETERS,
    'count',
    'pages',
    'rows',
    BYTES_PARAMETER,
  ],
  input: { body: 'ignored', selectors: [...RANGE_PARAMETERS, 'after', 'limit'] },
  bodies: 'none',
  isRead: true,
  answer: keys,
};

async function keys(request: DataRequest, calls: CallContext): Promise<DataAnswer> {
  const { node, largeAnswers } = calls;
  const { parameters, query: asked, format } = request.head;
  if (asked.has('rows')) return storedKeys(request, calls);
  if (request.head.headers[COMPLETE_HEADER] === 'true') return completePage(request, calls);
  const wanted = pageOf(asked, format);
  const hasBase64 = acceptsBase64(asked);
  const isCount = asked.flag('count');
  const other = isCount ? PAGE_PARAMETERS.find((name) => asked.has(name)) : undefined;
  if (other !== undefined) {
    throw new ShiplogError(
      'bad-request',
      `count and ${other} can't be combined: count covers all keys in the range`,
    );
  }
  checkDetail(asked, format);
  await untilPrefixShown(request, node, wanted.prefix ?? '', parameters);
  const answer = (position: Position, lines: () => string, document: () => object): DataAnswer =>
    documentAnswer(
      format,
      position,
      format === 'json'
        ? `${JSON.stringify({ position: formatPosition(position), ...document() })}\n`
        : lines(),
      largeAnswers,
    );
  if (isCount) {
    const { position, count } = await node.reads.countKeys(wanted);
    await untilEverywhere(request, node, position.lsn, '');
    return answer(
      position,
      () => `${count}`,
      () => ({ count }),
    );
  }
  const page = await node.reads.listKeys(wanted);
  await untilEverywhere(request, node, page.position.lsn, '');
  const next = page.isLast ? undefined : page.entries.at(-1)!.key;
  const listed = answer(
    page.position,
    () => page.entries.map(({ key }) => `${encodeKey(key)}\n`).join(''),
    () => documentOf(page, wanted, next, hasBase64),
  );
  if (next === undefined) return listed;
  // Under a proxy's path, only a relative URL works. Elsewhere, programs may append the link to the host.
  const root = request.head.headers['x-forwarded-prefix'] === undefined ? '/' : '';
  return withHeader(listed, 'Link', `<${root}${nextTarget(asked, next)}>; rel="next"`);
}

/**
 * Answers the gateway's FLUSHDB with some keys in the order of their rows. `rows` is `all` at first, and then the
 * `next` of the previous answer.
 */
async function storedKeys(request: DataRequest, { node, largeAnswers }: CallContext): Promise<DataAnswer> {
  const { parameters, query: asked } = request.head;
  const range = asked.keyTexts(RANGE_PARAMETERS);
  const cursor = asked.matching(
    'rows',
    /^(?:all|\d{1,15}-\d{1,15})$/,
    'all, or the next of the previous answer',
  )!;
  const [fromRowId, throughRowId] = cursor.split('-').map(Number) as [number, number];
  const rows = cursor === 'all' ? undefined : { fromRowId, throughRowId };
  const limit = limitOf(asked.get('limit'));
  await untilPrefixShown(request, node, range.prefix ?? '', parameters);
  const { position, keys: found, next } = await node.reads.listStoredKeys({ ...range, rows, limit });
  await untilEverywhere(request, node, position.lsn, '');
  const document = {
    position: formatPosition(position),
    keys: found.map((key) => ({ key })),
    ...(next && { next: `${next.fromRowId}-${next.throughRowId}` }),
  };
  return documentAnswer('json', position, `${JSON.stringify(document)}\n`, largeAnswers);
}

/** Answers the gateway's FLUSHDB with a page that misses no key, and needs no sound row. */
async function completePage(request: DataRequest, { node, largeAnswers }: CallContext): Promise<DataAnswer> {
  const { parameters, query: asked } = request.head;
  const range = asked.keyTexts([...RANGE_PARAMETERS, 'after']);
  const limit = limitOf(asked.get('limit'));
  await untilPrefixShown(request, node, range.prefix ?? '', parameters);
  const { position, entries, isLast } = await node.reads.listKeys({
    ...range,
    limit,
    detail: 'key',
    isComplete: true,
  });
  await untilEverywhere(request, node, position.lsn, '');
  const document = {
    position: formatPosition(position),
    keys: entries,
    next: isLast ? undefined : entries.at(-1)!.key,
  };
  return documentAnswer('json', position, `${JSON.stringify(document)}\n`, largeAnswers);
}

function documentOf(
  { entries }: KeyList,
  { delimiter }: KeyListRequest,
  next: string | undefined,
  hasBase64: boolean,
): object {
  const found = entries.flatMap(({ isFolded, key, position, value, summary, expiresAtMs }) =>
    isFolded
      ? []
      : [
          {
            key,
            ...(value !== undefined && shownValue(key, value, hasBase64)),
            ...summary,
            position: formatPosition(position!),
            ...(typeof expiresAtMs === 'number' && { expires: formatDeadline(expiresAtMs) }),
          },
        ],
  );
  const prefixes = entries.flatMap(({ isFolded, key }) => (isFolded ? [key] : []));
  return { keys: found, ...(delimiter !== undefined && { prefixes }), ...(next !== undefined && { next }) };
}

function nextTarget(asked: Query, after: string): string {
  // The next page needs neither `min` nor `wait`, because the node has reached that position.
  const kept = [...asked].filter(([name]) => name !== 'after' && name !== 'min' && name !== 'wait');
  return `keys?${[...kept, ['after', after] as const].map(([name, value]) => `${name}=${encodeKeepingSlashes(value)}`).join('&')}`;
}

/**
 * Parses the query of a listing.
 * @throws ShiplogError `bad-request`, `bad-key`.
 */
function pageOf(asked: Query, format: ValueFormat): KeyListRequest {
  if (asked.get('delimiter') === '') {
    throw new ShiplogError('bad-request', 'delimiter is empty, expected text like /');
  }
  return {
    ...asked.keyTexts([...RANGE_PARAMETERS, 'after', 'delimiter']),
    limit: limitOf(asked.get('limit')),
    isReverse: asked.flag('reverse'),
    ...(asked.flag('pages') && { showsPages: true }),
    detail: detailOf(asked, format),
  };
}

function detailOf(asked: Query, format: ValueFormat): KeyDetail {
  if (asked.flag('values')) return 'value';
  if (asked.flag('types')) return 'type';
  return format === 'json' ? 'position' : 'key';
}

function checkDetail(asked: Query, format: ValueFormat): void {
  const wanted = ['values', 'types'].filter((name) => asked.flag(name));
  if (wanted.length > 1) throw new ShiplogError('bad-request', "values and types can't be combined");
  if (wanted.length > 0 && format !== 'json') {
    throw new ShiplogError('bad-request', `${wanted[0]} come as JSON only: send Accept: application/json`);
  }
}

function limitOf(text: string | undefined): number {
  if (text === undefined) return LIMITS.listedKeys;
  const limit = /^\d{1,9}$/.test(text) ? Number(text) : 0;
  if (limit < 1 || limit > LIMITS.listedKeysMax) {
    throw unexpectedText('limit', text, `1 to ${LIMITS.listedKeysMax}; the answer says where to go on`);
  }
  return limit;
}
