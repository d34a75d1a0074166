import type { Clock, Timer } from '../../../env/time/clock.ts';

/**
 * A script's wall-clock limit, as a multiple of its CPU time limit. It stops a script that is starved of CPU.
 */
const STRETCH_MAX = 5;
/**
 * The minimum wall-clock limit for a script. It is generous, because a script waits for the main thread to
 * fetch its rows, which is slow just after a failover. Aborting the script then would force a restart of its
 * worker thread, and add to the load.
 */
const ELAPSED_MS_MIN = 3_000;
const RECHECK_MS_MIN = 10;

/**
 * Calls `onLate` when a script has used `limitMs` of CPU time, or reaches a much longer wall-clock limit. CPU
 * time is used so that a busy machine does not abort scripts that would succeed on an idle machine.
 * @param usedCpuMs resolves with the CPU time that the script has used so far. It never rejects.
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
    // `usedCpuMs` waits for an answer from the script's thread, which may never come if the thread gets no
    // CPU time. So first set the timer that enforces the wall-clock limit.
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
