/** How long a cluster took to get over each fault, as its clients saw it. */
import type { MutationRecord } from '../../histories/history-record.ts';
import { longestGapMs, percentile } from './write-gap.ts';

/** The moments of one fault, on the clock of the write history. */
export interface FaultMoments {
  /** Just before the fault was ordered. */
  readonly strikeMs: number;
  /** When the fault was certainly in effect. */
  readonly struckMs: number;
  /** Just before the end of the fault was ordered. */
  readonly mendMs: number;
  /** When the arbiter's record listed all nodes as holders of every acknowledged write again. */
  readonly healedMs: number;
}

export interface RecoveryTime {
  /** From the fault to the first acknowledgement of a write that was sent after it. */
  readonly writesBackMs: number;
  /** From the end of the fault until every node could take over again. */
  readonly healingMs: number;
  /** The longest time without an acknowledgement after writes were back. */
  readonly laterPauseMs: number;
  /** The longest time in which the program on the JavaScript client made no progress. */
  readonly programPauseMs: number;
}

/**
 * Returns when the first write was acknowledged that was sent after `afterMs`, or undefined if none was. An
 * earlier write does not count, because its answer may have been on its way when the fault struck.
 */
export function firstAcknowledgedMs(writes: readonly MutationRecord[], afterMs: number): number | undefined {
  return acknowledgementsOf(writes.filter(({ invokedAt }) => invokedAt > afterMs))[0];
}

/**
 * @param turnsMs see `ClientProgram.turnsMs`.
 * @throws Error if the writers or the program made no progress after the cluster had healed.
 */
export function recoveryTimeOf(
  writes: readonly MutationRecord[],
  turnsMs: readonly number[],
  moments: FaultMoments,
): RecoveryTime {
  const { strikeMs, struckMs, mendMs, healedMs } = moments;
  const backMs = firstAcknowledgedMs(writes, struckMs);
  if (backMs === undefined) throw new Error('no write was acknowledged after the fault');
  const later = acknowledgementsOf(writes).filter((momentMs) => momentMs >= backMs);
  return {
    writesBackMs: backMs - strikeMs,
    healingMs: healedMs - mendMs,
    laterPauseMs: longestGapMs(later, backMs + 1, healedMs),
    programPauseMs: longestGapMs(turnsMs, strikeMs, healedMs),
  };
}

/** Returns one line with the median and the worst of each time. */
export function describeRecoveryTimes(times: readonly RecoveryTime[]): string {
  const spread = (name: keyof RecoveryTime): string => {
    const values = times.map((time) => time[name]);
    return `${seconds(percentile(values, 0.5))} (worst ${seconds(percentile(values, 1))})`;
  };
  return (
    `writes were back after ${spread('writesBackMs')}, ` +
    `all nodes were holders ${spread('healingMs')} after the fault's end, ` +
    `the longest later pause was ${spread('laterPauseMs')}, ` +
    `the program on the client paused for ${spread('programPauseMs')}`
  );
}

/** Returns the moments of the acknowledgements, in rising order. */
export function acknowledgementsOf(writes: readonly MutationRecord[]): number[] {
  return writes
    .filter(({ outcome }) => outcome === 'ok')
    .map(({ endedAt }) => endedAt!)
    .toSorted((a, b) => a - b);
}

function seconds(durationMs: number): string {
  return `${(durationMs / 1000).toFixed(2)} s`;
}
