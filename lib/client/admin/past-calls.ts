/** The calls that look into a cluster's past: `POST /undo` and `GET /history/KEY`. Both stream lines of JSON. */
import * as v from 'valibot';
import { LIMITS } from '../../base/limits.ts';
import { WHOLE_NUMBER } from '../../base/schema.ts';
import type { Transport } from '../../env/network/transport.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { SyncedAck } from '../../protocol/ack-level.ts';
import type { HistoryLine } from '../../protocol/history-document.ts';
import { UNDO_OUTCOMES, type UndoLine } from '../../protocol/undo-document.ts';
import { isBase64 } from '../../protocol/value.ts';
import type { KeysRange } from '../call-types.ts';
import { queryOf } from '../calls/calls.ts';
import { protocolError, unexpected } from '../errors.ts';
import { Exchange } from '../request/exchange.ts';
import { jsonLines } from '../request/json-lines.ts';
import { transportChannel } from './transport-channel.ts';

export interface NodeConnection {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly url: string;
}

export type UndoKeys = KeysRange | { readonly key: string } | { readonly all: 'yes' };

/** A moment is an ISO 8601 time with a zone, a position, or a duration followed by ` ago`. */
export interface UndoRequest {
  readonly keys: UndoKeys;
  readonly to: string;
  readonly until?: string | undefined;
  readonly isDryRun: boolean;
  readonly ack?: SyncedAck | undefined;
}

export interface HistoryRequest {
  readonly key: string;
  readonly limit: number;
  readonly until?: string | undefined;
}

/** A request without a body. */
interface PastRequest {
  readonly method: 'GET' | 'POST';
  readonly path: string;
  readonly parameters: Readonly<Record<string, string | number | undefined>>;
}

/** A node reports progress every second, but it may first wait for a slow archive. */
const SILENCE_MS_MAX = 2 * 60_000;

const FAILURE = { type: v.literal('failed'), code: v.string(), message: v.string() };

const UNDO_REPORT = {
  to: v.string(),
  until: v.string(),
  positionBefore: v.string(),
  position: v.string(),
  counts: v.object(v.entriesFromList(UNDO_OUTCOMES, WHOLE_NUMBER)),
};

/** The schemas of each type of line check the fields that tell a node's response from another server's. */
const UNDO_LINES = {
  progress: v.object(UNDO_REPORT),
  done: v.object({ ...UNDO_REPORT, samples: v.array(v.object({ key: v.string() })) }),
  failed: v.object({ ...UNDO_REPORT, ...FAILURE }),
};

const HISTORY_LINES = {
  set: v.union([
    v.object({ position: v.string(), value: v.string() }),
    v.object({ position: v.string(), base64: v.pipe(v.string(), v.check(isBase64)) }),
  ]),
  delete: v.object({ position: v.string() }),
  expire: v.object({ position: v.string() }),
  gap: v.object({ after: v.string(), through: v.string() }),
  progress: v.object({ position: v.string() }),
  done: v.object({ count: WHOLE_NUMBER }),
  failed: v.object(FAILURE),
};

/**
 * Runs an undo, and yields its reports. The last one is `done` or `failed`.
 * @throws the node's ShiplogError; `peer-protocol` or TransportError if the last report does not arrive.
 */
export function undoLines(
  node: NodeConnection,
  { keys, to, until, isDryRun, ack }: UndoRequest,
  signal?: AbortSignal,
): AsyncGenerator<UndoLine, void> {
  const parameters = { ...keys, to, until, 'dry-run': isDryRun ? 'true' : undefined, ack };
  return linesOf(node, { method: 'POST', path: '/undo', parameters }, UNDO_LINES, signal);
}

/**
 * Yields the writes of a key, newest first. The last line is `done` or `failed`.
 * @throws the same errors as `undoLines`.
 */
export function historyLines(
  node: NodeConnection,
  { key, limit, until }: HistoryRequest,
): AsyncGenerator<HistoryLine, void> {
  const path = `/history/${encodeURIComponent(key)}`;
  return linesOf(node, { method: 'GET', path, parameters: { limit, until } }, HISTORY_LINES);
}

async function* linesOf<Line extends { readonly type: string }>(
  node: NodeConnection,
  { method, path, parameters }: PastRequest,
  schemas: Readonly<Record<Line['type'], v.GenericSchema>>,
  signal?: AbortSignal,
): AsyncGenerator<Line, void> {
  const limits = { headMs: SILENCE_MS_MAX, idleMs: SILENCE_MS_MAX, signal };
  const exchange = new Exchange(transportChannel(node.transport, node.clock), node.url, limits);
  await exchange.sendExpectingOk({ method, target: path + queryOf({ ...parameters, bytes: 'base64' }) });
  for await (const document of jsonLines(exchange.chunks(), LIMITS.importLineBytesMax)) {
    const type = String((document as Partial<Line> | null)?.type) as Line['type'];
    // An unknown type is no error, because a later release may add lines.
    if (!Object.hasOwn(schemas, type)) continue;
    if (!v.is(schemas[type], document)) unexpected(JSON.stringify(document), `a complete "${type}" line`);
    yield document as Line;
    if (type === 'done' || type === 'failed') return;
  }
  throw protocolError('the answer ended too early');
}
