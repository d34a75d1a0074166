import type { ByteRange } from '../../base/operation-codec.ts';
import type { Position } from '../../base/position.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { Freshness } from '../request/parameters.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import type { WaitingRequest } from './data-request.ts';

/** Whether reads here show the position by now. */
export function isShown(node: NodeApi, position: Position): boolean {
  const hot = node.hotReads();
  return hot !== undefined && position.lsn <= hot.visibleLsn && hot.history.contains(position);
}

/** Whether nothing has to be waited for before a read. */
export function isFresh(node: NodeApi, { min, isSure }: Freshness): boolean {
  return (min === undefined || isShown(node, min)) && (!isSure || node.step.isSure);
}

/**
 * Resolves once the node shows what the request asks for: a position, or all that was answered. Whoever leaves meanwhile waits no longer, and
 * nothing comes of the request: a client that gave up has looked what became of its write, and must not find it minutes later.
 * @throws ClientGoneError; ShiplogError as `NodeApi.waitFor`, `StepReadsApi.untilSure` and `RequestHead.checkAccess`.
 */
export async function untilShown({ head, requester }: WaitingRequest, node: NodeApi, freshness: Freshness): Promise<void> {
  if (isFresh(node, freshness)) return;
  const { min, waitMs, isSure } = freshness;
  const leaving = new AbortController();
  const stay = requester.onGone(() => leaving.abort(new ClientGoneError()));
  try {
    if (min !== undefined) await node.waitFor(min, waitMs, leaving.signal);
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
 * @throws ShiplogError `not-in-step` where the request wants to be sure, and this node has fallen out of step meanwhile.
 */
export function untilEverywhere(node: NodeApi, { isSure }: Freshness, lsn: number | undefined, key: string | ByteRange): Promise<void> | undefined {
  const waiting = node.step.untilEverywhere(lsn, key);
  if (!isSure) return waiting;
  const check = (): void => {
    if (!node.step.isSure) throw node.step.notSure();
  };
  if (waiting !== undefined) return waiting.then(check);
  check();
  return undefined;
}
