/**
 * Converts a client's request into a forwarded write, and the primary's response into the client's response.
 */
import type { ForwardedResponse, ForwardedWrite } from '../../cluster/forwarding/forwarded-write.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import {
  ACK_HEADER,
  DATA_HEADERS,
  type DataAnswer,
  ETAG_HEADER,
  OK,
  POSITION_HEADER,
  REPLAYED_HEADER,
  STEP_HEADER,
  WARNING_HEADER,
  writtenAnswer,
} from '../answer/data-answer.ts';
import { rangeOf } from '../answer/json-value.ts';
import { FORWARDED_HEADER } from '../request/forwarded-headers.ts';
import { IDEMPOTENCY_HEADER } from '../request/idempotency-key.ts';
import type { DataRequest } from './data-request.ts';

/** This header names the cluster of the forwarding node. */
export const CLUSTER_HEADER = 'shiplog-cluster';

export function forwardedWriteOf(
  { head, target, idempotencyKey }: DataRequest,
  body: ByteRange | undefined,
): ForwardedWrite {
  const headers =
    idempotencyKey === undefined
      ? head.forwardedHeaders
      : { ...head.forwardedHeaders, [IDEMPOTENCY_HEADER]: idempotencyKey };
  return { method: head.method, target, headers, body: body?.bytes.subarray(body.start, body.end) };
}

/**
 * Converts the primary's response into a response for the client. Hop-by-hop headers are removed.
 * @param visible the log position to report if the primary's response has no `Shiplog-Position` header.
 */
export function relayedAnswer({ status, headers, body }: ForwardedResponse, visible: Position): DataAnswer {
  const position = parsePosition(headers['shiplog-position'] ?? '');
  const ack = headers['shiplog-ack'] ?? '';
  // The usual plain OK uses a cached template for each `Shiplog-Ack`. Four digits at most keep a faulty primary
  // from growing the cache without bound.
  if (
    status === 200 &&
    position !== undefined &&
    headers['etag'] !== undefined &&
    headers['shiplog-replayed'] === undefined &&
    headers['shiplog-step'] === undefined &&
    OK.bytes.equals(body) &&
    /^(?:local|\d{1,4})$/.test(ack)
  ) {
    return writtenAnswer({ position, ack: ack === 'local' ? ack : Number(ack) }, true, position);
  }
  const named = (headers['connection'] ?? '')
    .toLowerCase()
    .split(',')
    .map((name) => name.trim());
  const relayed: Record<string, string> = { ...DATA_HEADERS, [POSITION_HEADER]: formatPosition(visible) };
  for (const [name, value] of Object.entries(headers)) {
    if (!NOT_RELAYED.has(name) && !named.includes(name)) relayed[SPELLED.get(name) ?? name] = value;
  }
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.length);
  return { status, headers: { ...relayed, 'Content-Length': String(bytes.length) }, body: rangeOf(bytes) };
}

/** These headers are not relayed: they are hop-by-hop, or this node sets them itself. */
const NOT_RELAYED: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'date',
  'keep-alive',
  'proxy-authenticate',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
  FORWARDED_HEADER,
]);

const SPELLED = new Map(
  [
    ...Object.keys(DATA_HEADERS),
    POSITION_HEADER,
    ACK_HEADER,
    ETAG_HEADER,
    REPLAYED_HEADER,
    STEP_HEADER,
    WARNING_HEADER,
    'Content-Type',
    'Retry-After',
    'WWW-Authenticate',
  ].map((name) => [name.toLowerCase(), name]),
);
