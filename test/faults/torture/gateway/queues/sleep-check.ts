/** Finds workers that sleep beside a job while nothing fails. These functions are pure. */
import type { Finding } from '../../checks/history-check.ts';
import type { QueueContent, QueueHistory } from './queue-check.ts';

export interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** A time in which one consumer has asked for a job without a pause, in one call or several, and has got none. */
export interface Wait extends Span {
  readonly gateway: string;
}

/**
 * Returns the times in which every gateway could write.
 * @param probes for each gateway, the times at which it has acknowledged a write, in their order.
 * @param gapMsMax a longer time between two acknowledgements ends a span.
 */
export function calmSpansOf(probes: readonly (readonly number[])[], gapMsMax: number): Span[] {
  return probes
    .map((own) => servedSpansOf(own, gapMsMax))
    .reduce((spans, others) =>
      spans.flatMap((span) =>
        others.map((other) => overlapOf(span, other)).filter((each) => lengthOf(each) > 0),
      ),
    );
}

/** A job counts from its acknowledgement until a consumer has it. One that has vanished is left to the other judge. */
export function checkSleep(
  { key, pushes, dequeues, waits }: QueueHistory & { readonly waits: readonly Wait[] },
  { waiting }: QueueContent,
  calmSpans: readonly Span[],
  sleepMsMax: number,
): Finding[] {
  return pushes.flatMap(({ job, outcome, answeredMs }): Finding[] => {
    const untilMs = waiting.includes(job)
      ? Infinity
      : dequeues.find((dequeue) => dequeue.job === job)?.answeredMs;
    if (outcome !== 'acknowledged' || untilMs === undefined) return [];
    for (const wait of waits) {
      const sleep = overlapOf(wait, { fromMs: answeredMs, untilMs });
      const sleepMs = Math.max(...calmSpans.map((calm) => lengthOf(overlapOf(sleep, calm))));
      if (sleepMs <= sleepMsMax) continue;
      const detail = `a consumer of gateway ${wait.gateway} has slept for ${Math.round(sleepMs)} ms beside ${job}`;
      return [{ kind: 'late', key, detail }];
    }
    return [];
  });
}

export function lengthOf({ fromMs, untilMs }: Span): number {
  return untilMs - fromMs;
}

function servedSpansOf(probes: readonly number[], gapMsMax: number): Span[] {
  const spans: { fromMs: number; untilMs: number }[] = [];
  for (const untilMs of probes) {
    const last = spans.at(-1);
    if (last !== undefined && untilMs - last.untilMs <= gapMsMax) last.untilMs = untilMs;
    else spans.push({ fromMs: untilMs, untilMs });
  }
  return spans;
}

/** The length of the result is negative if the spans are apart. */
function overlapOf(one: Span, other: Span): Span {
  return { fromMs: Math.max(one.fromMs, other.fromMs), untilMs: Math.min(one.untilMs, other.untilMs) };
}
