import type { Clock, Timer } from '../../../env/time/clock.ts';

/**
 * A script's wall-clock limit, as a multiple of its CPU time limit. It stops a script that is starved of CPU.
 */
const STRETCH_MAX = 5;
/**
 * The minimum wall-clock limit is generous, because fetching rows is slow just after a failover. Aborting a
 * script then would restart its thread, and add to the load.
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
    // A starved thread may never answer `usedCpuMs`, so set the wall-clock timer first.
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
