import type { Clock, Timer } from '../../env/time/clock.ts';

/** A script that gets no processor at all is ended after this many times its limit. */
const STRETCH_MAX = 5;
/**
 * A script with processor time left may wait at least this long. Each row that it asks for needs a turn of the main
 * thread, and those turns are slow after a failover. Replacing its thread would only add to that load.
 */
const ELAPSED_MS_MIN = 3_000;
const RECHECK_MS_MIN = 10;

/**
 * Calls back when a script has run for `limitMs`. Only the processor time of its own thread counts, because a busy
 * machine or a busy main thread would otherwise end scripts that work on an idle one.
 * @param usedCpuMs resolves with the processor time that the script has used so far. It never rejects.
 */
export function setScriptDeadline(
  clock: Clock,
  limitMs: number,
  onLate: () => void,
  usedCpuMs: () => Promise<number>,
): Timer {
  const latestMs = clock.monotonicMs() + Math.max(STRETCH_MAX * limitMs, ELAPSED_MS_MIN);
  let isOver = false;
  let timer = clock.setTimer(limitMs, () => void check());
  return { cancel };

  async function check(): Promise<void> {
    // A thread that gets no processor does not answer either.
    timer = clock.setTimer(latestMs - clock.monotonicMs(), expire);
    const leftMs = Math.min(limitMs - (await usedCpuMs()), latestMs - clock.monotonicMs());
    if (isOver) return;
    if (leftMs <= 0) return expire();
    timer.cancel();
    timer = clock.setTimer(Math.max(leftMs, RECHECK_MS_MIN), () => void check());
  }

  function expire(): void {
    cancel();
    onLate();
  }

  function cancel(): void {
    isOver = true;
    timer.cancel();
  }
}

export function cpuMsOf({ user, system }: NodeJS.CpuUsage): number {
  return (user + system) / 1_000;
}
