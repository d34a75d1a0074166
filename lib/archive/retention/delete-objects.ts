import { messageOf } from '../../base/errors.ts';
import type { ListedObject, ObjectStore } from '../object-store.ts';

const REQUESTS_MAX = 16;

export interface Deletion {
  readonly deleted: readonly ListedObject[];
  /** Why the first deletion that failed did so. */
  readonly failure: string | undefined;
}

/**
 * Deletes objects, several at a time. An object that the store refuses to delete does not keep the others. If
 * all requests of a round fail, the store is taken to be down, and the rest is left.
 */
export async function deleteObjects(
  store: ObjectStore,
  objects: readonly ListedObject[],
  signal: AbortSignal,
): Promise<Deletion> {
  const deleted: ListedObject[] = [];
  let failure: string | undefined;
  for (let start = 0; start < objects.length; start += REQUESTS_MAX) {
    const round = objects.slice(start, start + REQUESTS_MAX);
    const results = await Promise.allSettled(round.map(({ name }) => store.delete(name, signal)));
    signal.throwIfAborted();
    for (const [index, result] of results.entries()) {
      if (result.status === 'fulfilled') deleted.push(round[index]!);
      else failure ??= messageOf(result.reason);
    }
    if (results.every(({ status }) => status === 'rejected')) break;
  }
  return { deleted, failure };
}
