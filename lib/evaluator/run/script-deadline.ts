import type { Clock, Timer } from '../../env/time/clock.ts';

/** A script that gets no processor at all is ended after this many times its limit. */
const STRETCH_MAX = 5;
const RECHECK_MS_MIN = 50;

/**
 * Calls back when a script has run for `limitMs`. Time in which other programs keep the gateway from the processor
 * does not count, because a busy machine would otherwise fail scripts that work on an idle one.
 * @param cpuMs returns the processor time that the gateway has used so far.
 */
export function setScriptDeadline(
  clock: Clock,
  limitMs: number,
  onLate: () => void,
  cpuMs = processCpuMs,
): Timer {
  const latestMs = clock.monotonicMs() + STRETCH_MAX * limitMs;
  const cpuLimitMs = cpuMs() + limitMs;
  const check = (): void => {
    const leftMs = Math.min(cpuLimitMs - cpuMs(), latestMs - clock.monotonicMs());
    if (leftMs <= 0) onLate();
    else timer = clock.setTimer(Math.max(leftMs, RECHECK_MS_MIN), check);
  };
  let timer = clock.setTimer(limitMs, check);
  return { cancel: () => timer.cancel() };
}

function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
