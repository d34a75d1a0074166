/**
 * Waits for `work`, but resolves to undefined if the signal aborts first.
 *
 * A loop should use this function instead of `Promise.race([work, stopped])`, which leaks memory. Each race
 * keeps its result in memory for as long as the promise `stopped` is pending.
 */
export function unlessAborted<Result>(
  work: Promise<Result>,
  signal: AbortSignal,
): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => resolve(undefined);
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
    work.finally(() => signal.removeEventListener('abort', onAbort)).then(resolve, reject);
  });
}
