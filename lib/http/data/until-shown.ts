import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { noteDoubt } from '../answer/step-stamp.ts';
import type { Freshness } from '../request/parameters.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import type { DataRequest, WaitingRequest } from './data-request.ts';

type ReadingNode = Pick<NodeApi, 'reads' | 'step'>;

/** Returns whether reads on this node already see the write at `position`. */
export function isShown(node: ReadingNode, position: Position): boolean {
  const hot = node.reads.hotReads();
  return hot !== undefined && position.lsn <= hot.visibleLsn && hot.history.contains(position);
}

/** Returns whether the node has reached `min` and, if `isSure` is set, has every acknowledged write. */
export function isFresh(node: ReadingNode, { min, isSure }: Freshness): boolean {
  return (min === undefined || isShown(node, min)) && (!isSure || node.step.isSure);
}

/**
 * Waits until `isFresh` holds. The request is dropped if its client disconnects meanwhile, because a write must not
 * take effect minutes after the client has given up.
 * @throws ClientGoneError if the client disconnects.
 * @throws ShiplogError from `Reads.waitFor`, `LeasedReadsApi.untilSure` or `RequestHead.checkAccess`.
 */
export async function untilShown(
  request: WaitingRequest,
  node: ReadingNode,
  freshness: Freshness,
): Promise<void> {
  if (!isFresh(node, freshness)) await waitUntilFresh(request, node, freshness);
  // The read follows now. Its response must warn even if the node catches up before sending it.
  if (request.isRead) noteDoubt(request, node.step);
}

/** Works like `untilShown`, for a read of the keys under a prefix. It also waits for their fills. */
export async function untilPrefixShown(
  request: WaitingRequest,
  node: ReadingNode & Pick<NodeApi, 'fills'>,
  prefix: string,
  freshness: Freshness = request.head.parameters,
): Promise<void> {
  const filling = node.fills.untilShown({ prefix }, freshness.seesFills);
  if (filling !== undefined) await filling;
  await untilShown(request, node, freshness);
}

/**
 * Call this when a read has missed keys. If the result is a promise, a fill may have created one of them, and the
 * caller has to read again after it.
 */
export function untilFillsShown(
  request: DataRequest,
  { fills }: Pick<NodeApi, 'fills'>,
  missedKeys: () => readonly string[],
): Promise<void> | undefined {
  if (!fills.mayExist || request.hasAwaitedFills) return undefined;
  request.hasAwaitedFills = true;
  return fills.untilShown({ keys: missedKeys() }, request.head.parameters.seesFills);
}

async function waitUntilFresh(
  { head, requester, grant }: WaitingRequest,
  node: ReadingNode,
  freshness: Freshness,
): Promise<void> {
  const { min, waitMs, isSure } = freshness;
  const disconnect = new AbortController();
  const removeListener = requester.onGone(() => disconnect.abort(new ClientGoneError()));
  try {
    if (min !== undefined) await node.reads.waitFor(min, waitMs, disconnect.signal);
    if (isSure) await node.step.untilSure(waitMs, disconnect.signal);
  } finally {
    removeListener();
  }
  disconnect.signal.throwIfAborted();
  const current = head.checkAccess(requester.access());
  if (!current.includes(grant)) throw current.refusal('it lost other keys while the request waited');
}

/**
 * Waits until all in-step nodes have applied the key's last write. Otherwise a client could read the new value
 * here, and then the old one on another node.
 * @param lsn the LSN of that write, or undefined if the key is missing.
 * @returns undefined if no wait is needed.
 * @throws ShiplogError `not-in-step` for `read=step`, if this node may be missing acknowledged writes.
 */
export function untilEverywhere(
  request: WaitingRequest,
  node: ReadingNode,
  lsn: number | undefined,
  key: string | ByteRange,
): Promise<void> | undefined {
  const waiting = node.step.untilEverywhere(lsn, key);
  if (waiting !== undefined) {
    // The data is already read. It stays doubtful, even if the node gets into step during the wait.
    request.earlierDoubt ??= node.step.doubt;
    return waiting.then((doubt) => {
      request.earlierDoubt ??= doubt;
      if (doubt !== undefined && request.head.parameters.isSure) throw node.step.notSure();
      verifyStep(request, node);
    });
  }
  verifyStep(request, node);
  return undefined;
}

/** Returns false if an automatic failover could discard a write that reads on this node see. */
export function isReplicated(node: ReadingNode): boolean {
  const { replicatedLsn } = node.step;
  return replicatedLsn === Number.POSITIVE_INFINITY || node.reads.visiblePosition().lsn <= replicatedLsn;
}

/**
 * Returns the position for the response to a read, if an automatic failover could discard the node's visible
 * position. The read shows the same at this earlier position.
 * @param dependsOnLsn the LSN of the last write that decides what the read shows.
 */
export function replicatedPosition(
  request: WaitingRequest,
  node: ReadingNode,
  dependsOnLsn: number,
): Position {
  const lsn = Math.max(node.step.replicatedLsn, dependsOnLsn, request.head.parameters.min?.lsn ?? 0);
  return node.reads.hotReads()?.history.positionOf(lsn) ?? node.reads.visiblePosition();
}

/**
 * Call this after the data is read.
 * @throws ShiplogError `not-in-step` for `read=step`, if this node may be missing acknowledged writes.
 */
export function verifyStep(request: WaitingRequest, node: ReadingNode): void {
  if (!request.head.parameters.isSure) return;
  request.isVerified = node.step.isSure;
  if (!request.isVerified) throw node.step.notSure();
}
