/**
 * A proven primary that stops leaves a note in the arbiter's probe entry. The note says that no primary runs under
 * the current leader record, and where the log ends. So no node has a reason to object to the first process that
 * comes back with that log, and its challenge need not stand for long.
 *
 * The note works once. Any challenge replaces it, a running primary erases it, and a new leader record voids it.
 */
import { messageOf } from '../../../base/errors.ts';
import type { PeerState } from '../../peers/peer-state.ts';
import { callArbiter } from '../../record/call-arbiter.ts';
import type { StopNote } from '../../record/probe-entry.ts';
import type { Reading } from '../../record/reading.ts';
import type { FailoverState } from '../failover-state.ts';

/** The note only saves time, so it may not hold up the stop for long. */
const WRITE_TIMEOUT_MS = 500;

/** Returns the note that describes this node, or undefined unless the arbiter names it as the primary. */
export function stopNoteOf({ nodeId, end }: PeerState, reading: Reading): StopNote | undefined {
  if (reading.kind !== 'current' || reading.record.primary !== nodeId) return undefined;
  return { kind: 'stop', nonce: reading.record.nonce, lsn: end.lsn, chain: end.chain };
}

/** Call this on a proven node that acknowledges no more writes. Never rejects. */
export async function leaveStopNote(shared: FailoverState): Promise<void> {
  const { arbiter, clock, logger, facts, register } = shared;
  const note = stopNoteOf(facts.peerState(), register.reading);
  if (note === undefined) return;
  try {
    await callArbiter(clock, WRITE_TIMEOUT_MS, async (signal) => {
      const stored = await arbiter.probe.read(signal);
      await arbiter.probe.compareAndSwap(stored?.version ?? null, JSON.stringify(note), signal);
    });
  } catch (error) {
    logger.debug('the arbiter has no note of this stop', { reason: messageOf(error) });
  }
}
