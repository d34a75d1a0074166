/** What http/ does for other nodes, without HTTP: the routes that a node's requests lead to. */
import { parseAckLevel } from '../../../lib/protocol/ack-level.ts';
import { ShiplogError, unreachable } from '../../../lib/base/errors.ts';
import { formatPosition, parsePosition } from '../../../lib/protocol/position.ts';
import { valueOf } from '../../../lib/protocol/value.ts';
import type {
  TransportHandler,
  TransportRequest,
  TransportResponse,
} from '../../../lib/env/network/transport.ts';
import { positionAfterWrite } from '../../../lib/http/answer/data-answer.ts';
import type { Node } from '../../../lib/node/node.ts';
import { type WriteCondition, type WriteDurability, executeBatch } from '../../../lib/services/write-api.ts';
import { batchIn, resultBody } from './batch-exchange.ts';
import { incrementHere } from './counting-client.ts';
import { executeBy } from '../../support/execute-by.ts';
import { serveSnapshotOf } from '../../support/snapshot-route.ts';
import { executeSingle } from '../../support/execute.ts';

export function nodeHandler(node: Node): TransportHandler {
  return async (request) => {
    const path = request.target.split('?')[0]!;
    if (path === '/wal') return await node.peers.serveLog(request);
    if (path === '/snapshot') return await serveSnapshotOf(node, request);
    if (path === '/peer/writes' && request.method === 'POST') {
      return node.peers.serveWrites(
        request,
        executeBy(
          (write) => dataCall(node, write),
          () => refuseUnlessPrimary(node),
        ),
      );
    }
    if (path.startsWith('/peer/')) return await node.peers.servePeer(request);
    if (path === '/status') {
      return { status: 200, headers: {}, body: once(Buffer.from(JSON.stringify(node.report.status()))) };
    }
    return await dataCall(node, request);
  };
}

async function dataCall(node: Node, request: TransportRequest): Promise<TransportResponse> {
  const path = request.target.split('?')[0]!;
  if (path.startsWith('/set/') || path.startsWith('/del/')) return await forwardedWrite(node, request);
  if (path.startsWith('/incr/')) return await forwardedIncrement(node, request);
  if (path === '/batch') return await forwardedBatch(node, request);
  throw new ShiplogError('no-such-route', path);
}

/** A write that another node has passed on: it is carried out here or refused, and never goes on. */
async function forwardedWrite(node: Node, request: TransportRequest): Promise<TransportResponse> {
  const { pathname } = new URL(request.target, 'http://node');
  await refuseUnlessPrimary(node);
  const key = decodeURIComponent(pathname.slice('/set/'.length));
  const operation = pathname.startsWith('/set/')
    ? ({ kind: 'put', key, value: valueOf(Buffer.from(request.body as Uint8Array)) } as const)
    : ({ kind: 'delete', key } as const);
  const result = await executeSingle(
    node.writes,
    operation,
    conditionOf(request.headers),
    durabilityOf(request),
  );
  const visible = node.reads.visiblePosition();
  const headers: Record<string, string> = { 'shiplog-position': formatPosition(visible) };
  switch (result.outcome) {
    case 'written':
      headers['shiplog-position'] = formatPosition(positionAfterWrite(result, visible));
      if (result.position !== null) headers['etag'] = `"${formatPosition(result.position)}"`;
      headers['shiplog-ack'] = String(result.ack ?? 'local');
      return { status: 200, headers, body: once(Buffer.from('OK')) };
    case 'absent':
      return { status: 404, headers, body: once(Buffer.from('not-found')) };
    case 'precondition-failed':
      return { status: 412, headers, body: once(Buffer.from('precondition-failed')) };
    default:
      return unreachable(result);
  }
}

async function forwardedIncrement(node: Node, request: TransportRequest): Promise<TransportResponse> {
  await refuseUnlessPrimary(node);
  const key = decodeURIComponent(new URL(request.target, 'http://node').pathname.slice('/incr/'.length));
  const { position, count } = await incrementHere(
    node,
    key,
    request.headers['idempotency-key'],
    durabilityOf(request).ack === 1 ? 1 : 'local',
  );
  return {
    status: 200,
    headers: { 'shiplog-position': formatPosition(position) },
    body: once(Buffer.from(`${count} ${count}`)),
  };
}

async function forwardedBatch(node: Node, request: TransportRequest): Promise<TransportResponse> {
  await refuseUnlessPrimary(node);
  const result = await executeBatch(node.writes, batchIn(request.body as Uint8Array), durabilityOf(request));
  const visible = node.reads.visiblePosition();
  if (result.outcome === 'precondition-failed') {
    return {
      status: 412,
      headers: { 'shiplog-position': formatPosition(visible) },
      body: once(Buffer.from('precondition-failed')),
    };
  }
  return {
    status: 200,
    headers: {
      'shiplog-position': formatPosition(positionAfterWrite(result, visible)),
      'shiplog-ack': String(result.ack),
    },
    body: once(resultBody(result)),
  };
}

async function refuseUnlessPrimary(node: Node): Promise<void> {
  const route = await node.routing.writeRoute();
  if (route.kind !== 'local') {
    throw new ShiplogError('not-primary', 'this write was forwarded here, but this node is not the primary');
  }
}

function durabilityOf({ target }: TransportRequest): WriteDurability {
  const { searchParams } = new URL(target, 'http://node');
  const ack = parseAckLevel(searchParams.get('ack') ?? '');
  const timeout = searchParams.get('timeout')?.replace('ms', '') ?? null;
  return { ...(ack !== undefined && { ack }), ...(timeout !== null && { timeoutMs: Number(timeout) }) };
}

/** The two conditions that the simulation's clients know, each with one position or `*`. */
function conditionOf(headers: Readonly<Record<string, string>>): WriteCondition {
  return { ...listOf('ifMatch', headers['if-match']), ...listOf('ifNoneMatch', headers['if-none-match']) };
}

function listOf(name: 'ifMatch' | 'ifNoneMatch', text: string | undefined): WriteCondition {
  if (text === undefined) return {};
  return { [name]: text === '*' ? '*' : [parsePosition(text.replaceAll('"', ''))!] };
}

async function* once(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}
