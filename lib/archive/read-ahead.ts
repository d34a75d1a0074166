/** Fetches objects ahead of their use, so that a store's latency is not paid once for each object. */
import { MIB } from '../base/limits.ts';
import { getOrDamage, type ListedObject, type ObjectStore } from './object-store.ts';

const REQUESTS_MAX = 16;
const AHEAD_BYTES_MAX = 16 * MIB;

/** Yields each object with its body as `getOrDamage` returns it, in the given order. */
export async function* readAhead<Listed extends ListedObject>(
  store: ObjectStore,
  objects: readonly Listed[],
  signal: AbortSignal,
): AsyncGenerator<{ readonly object: Listed; readonly body: Buffer | Error | null }> {
  const leaving = new AbortController();
  const requests: Promise<Buffer | Error | null>[] = [];
  let requestedCount = 0;
  let aheadBytes = 0;
  try {
    for (const object of objects) {
      signal.throwIfAborted();
      while (
        requestedCount < objects.length &&
        requests.length < REQUESTS_MAX &&
        aheadBytes < AHEAD_BYTES_MAX
      ) {
        const { name, sizeBytes } = objects[requestedCount]!;
        const request = getOrDamage(store, name, AbortSignal.any([signal, leaving.signal]));
        // A failure is thrown when its object is next. Until then it must not count as unhandled.
        request.catch(() => undefined);
        requests.push(request);
        requestedCount += 1;
        aheadBytes += sizeBytes;
      }
      const body = await requests.shift()!;
      aheadBytes -= object.sizeBytes;
      yield { object, body };
    }
  } finally {
    leaving.abort();
  }
}
