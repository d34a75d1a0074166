/** What of a client's write goes on to the primary, and what of the primary's answer comes back. */
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import type { ForwardedResponse, ForwardedWrite } from '../../cluster/forwarding/forwarded-write.ts';
import {
  ACK_HEADER,
  DATA_HEADERS,
  type DataAnswer,
  ETAG_HEADER,
  OK,
  POSITION_HEADER,
  REPLAYED_HEADER,
  STEP_HEADER,
  writtenAnswer,
} from '../answer/data-answer.ts';
import { rangeOf } from '../answer/json-value.ts';
import { IDEMPOTENCY_HEADER } from '../request/idempotency-key.ts';
import type { DataRequest } from './data-request.ts';

/** Marks a request as passed on once already; its value is the id of the node that did it. */
export const FORWARDED_HEADER = 'shiplog-forwarded';
/** The cluster of the node that passed it on. Nodes up to 0.4.0 don't say. */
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
 * The primary's answer, without what belongs to one connection.
 * @param visible for an answer that names no position.
 */
export function relayedAnswer({ status, headers, body }: ForwardedResponse, visible: Position): DataAnswer {
  const position = parsePosition(headers['shiplog-position'] ?? '');
  const ack = headers['shiplog-ack'] ?? '';
  // Nearly all are as this node would say it of its own. Another node may say anything: what it reached is
  // remembered, so it is bounded.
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

/** Headers of one connection rather than of the answer, and those that are written anew. */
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
    'Content-Type',
    'Retry-After',
    'WWW-Authenticate',
  ].map((name) => [name.toLowerCase(), name]),
);
