import { LIMITS } from '../../lib/base/limits.ts';
import { parsePosition } from '../../lib/protocol/position.ts';
import type { TransportRequest, TransportResponse } from '../../lib/env/network/transport.ts';
import type { NodeApi } from '../../lib/node/node-api.ts';

/** `GET /snapshot` as http/ serves it, which isn't here. */
export async function serveSnapshotOf(node: NodeApi, request: TransportRequest): Promise<TransportResponse> {
  const min = parsePosition(new URLSearchParams(request.target.split('?')[1] ?? '').get('min') ?? '');
  if (min !== undefined) await node.reads.waitFor(min, LIMITS.positionWaitMs);
  return await node.peers.serveSnapshot(request, min);
}
