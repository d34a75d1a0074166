/**
 * Finds out whether a node's tail can hold a write that a client was told had succeeded. If it provably can't,
 * the tail needs no operator. In any doubt, it counts as acknowledged.
 */
import * as v from 'valibot';
import { ERROR_KINDS, ShiplogError, isShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { ID, validated } from '../../base/schema.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import { checkOperations, operationCount } from '../../protocol/operation-codec.ts';
import type { Engine } from '../../storage/engine.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import { PeerCalls, peerAnswer, readPeerCall } from '../peers/peer-calls.ts';
import type { PeerState } from '../peers/peer-state.ts';
import { type LogTail, readTail } from './log-tail.ts';

export const EPOCH_PATH = '/peer/epoch';

/** `begin` is an `EpochBeginKind`, or null if the peer's log no longer has the epoch's first log record. */
const EPOCH_ANSWER = v.object({ begin: v.nullable(v.string()) });

export interface JudgedTail {
  /** Undefined if the log is too damaged to tell what the tail holds. */
  readonly tail: LogTail | undefined;
  /** True if no write of the tail was acknowledged. */
  readonly isUnacknowledged: boolean;
  /** True if the primary's history is known to go on after the fork with a forced promotion. */
  readonly wasForcedOut: boolean;
}

/**
 * Judges the operations after `forkLsn`, which `primary` lacks.
 * @throws if the primary does not answer.
 */
export async function judgeTail(
  { environment, arbiter }: Pick<ClusterOptions, 'environment' | 'arbiter'>,
  engine: Engine,
  { forkLsn, primary }: { readonly forkLsn: number; readonly primary: PeerState },
): Promise<JudgedTail> {
  const tail = await readTail(environment.disk, engine.wal, forkLsn);
  const isComplete = tail !== undefined && !differsAtFork(tail, primary);
  const isBounded = isComplete && isAfterAckBound(tail, engine);
  // The kind of the promotion matters only in these two cases, so spare the primary the question otherwise.
  const begin =
    isBounded || arbiter !== undefined
      ? await askHowSucceeded(new PeerCalls(environment), primary, forkLsn)
      : null;
  return {
    tail,
    isUnacknowledged: isComplete && (tail.firstWriteLsn === null || (isBounded && begin === 'failover')),
    wasForcedOut: begin === 'forced',
  };
}

/** Returns true if the two logs differ even before the tail. The epochs don't show what else would be lost. */
function differsAtFork({ cut: { point } }: LogTail, { history }: PeerState): boolean {
  return history.epochs.some(({ lastLsn, endChain }) => lastLsn === point.lsn && endChain !== point.chain);
}

/** Returns true if the tail has writes, and each was to be acknowledged only after a replica had it. */
function isAfterAckBound({ firstWriteLsn, hasForcedEpoch }: LogTail, { ackBound, history }: Engine): boolean {
  const bound = ackBound.current;
  return (
    bound !== undefined &&
    bound.epochId === history.current?.id &&
    firstWriteLsn !== null &&
    firstWriteLsn > bound.acknowledgedLsn &&
    // After a forced promotion, the nodes on the other side need not know of this epoch's replicas.
    !hasForcedEpoch
  );
}

/** Returns how the primary's first epoch after the fork began, or null if the primary can't tell. */
async function askHowSucceeded(
  calls: PeerCalls,
  primary: PeerState,
  forkLsn: number,
): Promise<string | null> {
  const epoch = primary.history.epochs.find(({ firstLsn }) => firstLsn > forkLsn);
  if (epoch === undefined) return null;
  try {
    const answer = await calls.ask(primary.url, EPOCH_PATH, { epochId: epoch.id }, LIMITS.primarySilentMs);
    return validated(EPOCH_ANSWER, answer)?.begin ?? null;
  } catch (error) {
    // Asking again would not help if a proxy refuses the route.
    const isLasting =
      isShiplogError(error) && (!ERROR_KINDS[error.code].retryable || 'status' in error.extra);
    if (isLasting) return null;
    throw error;
  }
}

/** Serves `POST /peer/epoch`, which tells how an epoch of this node's history began. */
export async function serveEpoch(request: TransportRequest, { wal }: Engine): Promise<TransportResponse> {
  const epochId = validated(ID, (await readPeerCall(request))['epochId']);
  if (epochId === undefined) throw new ShiplogError('bad-request', 'the question names the id of an epoch');
  const epoch = wal.history.find(epochId);
  if (epoch === undefined || epoch.firstLsn <= wal.start.lsn) return peerAnswer({ begin: null });
  for await (const batch of wal.readBatches(epoch.firstLsn - 1)) {
    const control = checkOperations(batch.payload, operationCount(batch));
    if (control?.kind === 'epoch-begin') return peerAnswer({ begin: control.begin });
    break;
  }
  return peerAnswer({ begin: null });
}
