/**
 * A proven primary that stops leaves a note in the arbiter's probe entry. The note says that no primary runs under
 * the current leader record, and where the log ends. So no node has a reason to object to the first process that
 * comes back with that log, and its challenge need not stand for long.
 *
 * The note works once. Any challenge replaces it, a running primary erases it, and a new leader record voids it.
 */
import { messageOf } from '../../../base/errors.ts';
import type { Arbiter } from '../../../arbiter/arbiter.ts';
import type { Logger } from '../../../env/observe/logger.ts';
import type { Clock } from '../../../env/time/clock.ts';
import type { NodeFacts } from '../../peers/node-facts.ts';
import type { PeerState } from '../../peers/peer-state.ts';
import { callArbiter } from '../../record/call-arbiter.ts';
import type { LeaderRecordRegister } from '../../record/leader-record-register.ts';
import type { StopNote } from '../../record/probe-entry.ts';
import type { Reading } from '../../record/reading.ts';

/** The note only saves time, so it may not hold up the stop for long. */
const WRITE_TIMEOUT_MS = 500;

export interface StopNoteDependencies {
  readonly arbiter: Pick<Arbiter, 'probe'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly facts: Pick<NodeFacts, 'peerState'>;
  readonly register: Pick<LeaderRecordRegister, 'reading'>;
}

/** Returns the note that describes this node, or undefined unless the arbiter names it as the primary. */
export function stopNoteOf({ nodeId, end }: PeerState, reading: Reading): StopNote | undefined {
  if (reading.kind !== 'current' || reading.record.primary !== nodeId) return undefined;
  return { kind: 'stop', nonce: reading.record.nonce, lsn: end.lsn, chain: end.chain };
}

/** Call this on a proven node that acknowledges no more writes. Never rejects. */
export async function leaveStopNote(dependencies: StopNoteDependencies): Promise<void> {
  const { arbiter, clock, logger, facts, register } = dependencies;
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
