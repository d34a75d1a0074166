/**
 * Settles as `work` does, or resolves to undefined when the signal aborts first.
 *
 * Use it in loops in place of `Promise.race`, which leaks memory there: a promise that stays pending keeps
 * the result of every race that it took part in.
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
