import { unlessAborted } from '../../base/async/unless-aborted.ts';
import type { Clock } from '../../env/time/clock.ts';

export const CALL_TIMEOUT_MS = 3_000;

/**
 * Runs one call of the arbiter with a fixed time limit. The wait ends in time even if the call can't be
 * aborted, as on a network file system that hangs.
 * @throws Error if the call fails, takes longer than `timeoutMs`, or `stopping` aborts.
 */
export async function callArbiter<Result>(
  clock: Clock,
  timeoutMs: number,
  call: (signal: AbortSignal) => Promise<Result>,
  stopping?: AbortSignal,
): Promise<Result> {
  stopping?.throwIfAborted();
  const controller = new AbortController();
  const stop = (): void => controller.abort(stopping!.reason);
  const timer = clock.setTimer(timeoutMs, () =>
    controller.abort(new Error(`no answer within ${timeoutMs} ms`)),
  );
  stopping?.addEventListener('abort', stop, { once: true });
  try {
    const answer = await unlessAborted(
      call(controller.signal).then((result) => ({ result })),
      controller.signal,
    );
    if (answer === undefined) throw controller.signal.reason;
    return answer.result;
  } finally {
    timer.cancel();
    stopping?.removeEventListener('abort', stop);
  }
}
