import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';
import type { ReadLevel } from '../../protocol/read-level.ts';
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { Client } from '../access/client.ts';
import { noteDoubt, settleDoubt } from '../answer/step-stamp.ts';
import type { Freshness } from '../request/parameters.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import type { DataRequest, WaitingRequest } from './data-request.ts';

type ReadingNode = Pick<NodeApi, 'reads' | 'step' | 'current'>;

/** Returns whether reads on this node already see the write at `position`. */
export function isShown(node: ReadingNode, position: Position): boolean {
  const hot = node.reads.hotReads();
  return hot !== undefined && position.lsn <= hot.visibleLsn && hot.history.contains(position);
}

/** Returns whether the node has reached `min` and, for `read=step`, is in step. */
export function isFresh(node: ReadingNode, { min, level }: Freshness): boolean {
  return (min === undefined || isShown(node, min)) && (level !== 'step' || node.step.isSure);
}

/** Returns whether a read may go ahead without `untilShown`. */
export function mayReadNow(node: ReadingNode, freshness: Freshness): boolean {
  const { min } = freshness;
  return (min === undefined || isShown(node, min)) && node.current.mayAnswer(levelOf(node, freshness));
}

export function levelOf(node: ReadingNode, { level }: Freshness): ReadLevel {
  return level ?? node.current.defaultLevel;
}

/**
 * Waits until the node is as fresh as the request demands. The request is dropped if its client disconnects
 * meanwhile, because a write must not take effect minutes after the client has given up.
 * @throws ClientGoneError if the client disconnects.
 * @throws ShiplogError from `ReadService.waitFor`, `LeasedReads.untilSure`, `CurrentReads.untilCurrent` or
 * `RequestHead.checkAccess`.
 */
export async function untilShown(
  request: WaitingRequest,
  node: ReadingNode,
  freshness: Freshness,
): Promise<void> {
  const isReady = request.isRead ? mayReadNow(node, freshness) : isFresh(node, freshness);
  if (!isReady) await waitUntilFresh(request, node, freshness);
  if (!request.isRead) return;
  // The read follows now. Its response must warn even if the node catches up before sending it.
  // A bounded read may show a write that a failover will discard, so it keeps the warning in any case.
  const readIndex = levelOf(node, freshness) === 'current' ? request.readIndex : undefined;
  if (readIndex === undefined) noteDoubt(request, node.step);
  else settleDoubt(request, readIndex.isSure ? undefined : 'behind');
}

/** Works like `untilShown`, for a read of the keys under a prefix. It also waits for their fills. */
export async function untilPrefixShown(
  request: WaitingRequest,
  node: ReadingNode & Pick<NodeApi, 'fills'>,
  prefix: string,
  freshness: Freshness = request.head.parameters,
): Promise<void> {
  await untilShown(request, node, freshness);
  await node.fills.untilShown({ prefix }, freshness.seesFills);
}

/**
 * Works like `untilPrefixShown`, for an export or a snapshot. A primary that an operator may have replaced still
 * serves other reads. But an old backup goes unnoticed until a restore, so this waits for a replica to follow.
 * @throws ShiplogError `not-in-step` if none does.
 */
export async function untilBackupShown(
  request: WaitingRequest,
  node: ReadingNode & Pick<NodeApi, 'fills'>,
  prefix: string,
  parameters: Freshness,
): Promise<void> {
  await untilPrefixShown(request, node, prefix, parameters);
  if (levelOf(node, parameters) !== 'any' && node.step.mayBeDeposed) {
    await untilPrefixShown(request, node, prefix, { ...parameters, level: 'step' });
  }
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
  request: WaitingRequest,
  node: ReadingNode,
  freshness: Freshness,
): Promise<void> {
  const { head, requester, grant } = request;
  const { min, waitMs } = freshness;
  const level = levelOf(node, freshness);
  await whileConnected(requester, async (signal) => {
    if (min !== undefined) await node.reads.waitFor(min, waitMs, signal);
    if (level === 'step') await node.step.untilSure(waitMs, signal);
    else if (request.isRead && level !== 'any') {
      request.readIndex = await node.current.untilCurrent(level, waitMs, signal);
    }
  });
  const current = head.checkAccess(requester.access());
  if (!current.includes(grant)) throw current.refusal('it lost other keys while the request waited');
}

/** @throws ClientGoneError if the client disconnects before `wait` has ended. */
async function whileConnected(client: Client, wait: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const disconnect = new AbortController();
  const removeListener = client.onGone(() => disconnect.abort(new ClientGoneError()));
  await wait(disconnect.signal).finally(removeListener);
  disconnect.signal.throwIfAborted();
}

/**
 * Waits until all in-step nodes have applied the key's last write. Otherwise a client could read the new value
 * here, and then the old one on another node.
 * @param lsn the LSN of that write, or undefined if the key is missing.
 * @param isInStep true if the caller has just seen that, in the same turn as the read.
 * @returns undefined if no wait is needed.
 * @throws ShiplogError `not-in-step` unless the read accepts old data, if this node can't find that out.
 */
export function untilEverywhere(
  request: WaitingRequest,
  node: ReadingNode,
  lsn: number | undefined,
  key: string | ByteRange,
  isInStep = false,
): Promise<void> | undefined {
  const { parameters } = request.head;
  const waiting = node.step.untilEverywhere(lsn, key);
  if (levelOf(node, parameters) === 'current') {
    const isSettled = isInStep && (lsn ?? Number.POSITIVE_INFINITY) <= node.step.minAppliedLsn;
    const doubt = isSettled ? undefined : node.step.doubt;
    const needsPrimary = doubt !== undefined && node.step.mayBeStale;
    if (!needsPrimary) settleDoubt(request, request.earlierDoubt ?? doubt);
    if (!needsPrimary && waiting === undefined) return undefined;
    return untilConfirmed(request, node, node.step.dependsOnLsn(lsn, key), waiting);
  }
  if (waiting !== undefined) {
    // The data is already read. It stays doubtful, even if the node gets into step during the wait.
    request.earlierDoubt ??= node.step.doubt;
    return waiting.then((doubt) => {
      request.earlierDoubt ??= doubt;
      if (doubt !== undefined && parameters.level === 'step') throw node.step.notSure();
      verifyStep(request, node);
    });
  }
  verifyStep(request, node);
  return undefined;
}

/** Ends `untilEverywhere` for a current read. A node that is not in step, or falls out of it, asks the primary. */
async function untilConfirmed(
  request: WaitingRequest,
  node: ReadingNode,
  dependsOnLsn: number,
  waiting: Promise<StepDoubt | undefined> | undefined,
): Promise<void> {
  const shown = positionOf(node, dependsOnLsn);
  if (waiting !== undefined && (await waiting) === undefined && node.step.doubt === undefined) return;
  const { requester, readIndex, head } = request;
  await whileConnected(requester, async (signal) => {
    const doubt = await node.current.untilEverywhere(shown, readIndex, head.parameters.waitMs, signal);
    settleDoubt(request, request.earlierDoubt ?? doubt);
  });
}

/** Returns false if an automatic failover could discard a write that reads on this node see. */
export function isReplicated(request: WaitingRequest, node: ReadingNode): boolean {
  const replicatedLsn = replicatedLsnOf(request, node);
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
  const minLsn = request.head.parameters.min?.lsn ?? 0;
  return positionOf(node, Math.max(replicatedLsnOf(request, node), dependsOnLsn, minLsn));
}

function replicatedLsnOf({ readIndex }: WaitingRequest, node: ReadingNode): number {
  return readIndex?.position.lsn ?? node.step.replicatedLsn;
}

function positionOf(node: ReadingNode, lsn: number): Position {
  return node.reads.hotReads()?.history.positionOf(lsn) ?? node.reads.visiblePosition();
}

/**
 * Call this after the data is read.
 * @throws ShiplogError `not-in-step` for `read=step`, if this node may be missing acknowledged writes.
 */
export function verifyStep(request: WaitingRequest, node: ReadingNode): void {
  if (request.head.parameters.level !== 'step') return;
  request.isVerified = node.step.isSure;
  if (!request.isVerified) throw node.step.notSure();
}
