/**
 * Waits for `work`, but resolves to undefined if the signal aborts first.
 *
 * In a loop, use this instead of racing `work` against a long-lived promise. `Promise.race` would leak
 * memory: the long-lived promise keeps the result of every race until it settles.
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
