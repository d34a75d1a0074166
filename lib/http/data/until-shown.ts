import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { noteDoubt } from '../answer/step-stamp.ts';
import type { Freshness } from '../request/parameters.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import type { WaitingRequest } from './data-request.ts';

type ReadingNode = Pick<NodeApi, 'reads' | 'step'>;

/** Whether reads here show the position by now. */
export function isShown(node: ReadingNode, position: Position): boolean {
  const hot = node.reads.hotReads();
  return hot !== undefined && position.lsn <= hot.visibleLsn && hot.history.contains(position);
}

/** Whether nothing has to be waited for before a read. */
export function isFresh(node: ReadingNode, { min, isSure }: Freshness): boolean {
  return (min === undefined || isShown(node, min)) && (!isSure || node.step.isSure);
}

/**
 * Resolves once the node shows what the request asks for: a position, or all that was answered. Whoever
 * leaves meanwhile waits no longer, and nothing comes of the request: a client that gave up has looked what
 * became of its write, and must not find it minutes later.
 * @throws ClientGoneError; ShiplogError as `NodeApi.waitFor`, `StepReadsApi.untilSure` and
 * `RequestHead.checkAccess`.
 */
export async function untilShown(
  request: WaitingRequest,
  node: ReadingNode,
  freshness: Freshness,
): Promise<void> {
  if (!isFresh(node, freshness)) await waitUntilFresh(request, node, freshness);
  // A read that begins out of step may be old, even if the node is back in step when the answer leaves.
  if (request.isRead) noteDoubt(request, node.step);
}

async function waitUntilFresh(
  { head, requester }: WaitingRequest,
  node: ReadingNode,
  freshness: Freshness,
): Promise<void> {
  const { min, waitMs, isSure } = freshness;
  const leaving = new AbortController();
  const stay = requester.onGone(() => leaving.abort(new ClientGoneError()));
  try {
    if (min !== undefined) await node.reads.waitFor(min, waitMs, leaving.signal);
    if (isSure) await node.step.untilSure(waitMs, leaving.signal);
  } finally {
    stay();
  }
  leaving.signal.throwIfAborted();
  head.checkAccess(requester.access());
}

/**
 * Undefined where all nodes in step show what was read, else resolves once they do.
 * @param lsn undefined for a key that has no row
 * @throws ShiplogError `not-in-step` where the request wants to be sure, and this node has fallen out of step
 * meanwhile.
 */
export function untilEverywhere(
  request: WaitingRequest,
  node: ReadingNode,
  lsn: number | undefined,
  key: string | ByteRange,
): Promise<void> | undefined {
  const waiting = node.step.untilEverywhere(lsn, key);
  if (waiting !== undefined) return waiting.then(() => verifyStep(request, node));
  verifyStep(request, node);
  return undefined;
}

/**
 * Call this once the data is read.
 * @throws ShiplogError `not-in-step` if `read=step` can't be honoured.
 */
export function verifyStep(request: WaitingRequest, node: ReadingNode): void {
  if (!request.head.reading.isSure) return;
  request.isVerified = node.step.isSure;
  if (!request.isVerified) throw node.step.notSure();
}
