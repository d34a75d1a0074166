/** Deletes the keys that a script's guarded batch has no room for. evaluator/run/bulk-script.ts chooses them. */
import { LIMITS } from '../../base/limits.ts';
import { type CallOptions, PreconditionFailed } from '../../client/index.ts';
import type { Removal } from '../../evaluator/run/bulk-script.ts';
import type { Database } from './database.ts';

/** Sends one part as one batch. It leaves out the keys that have a position and have changed since. */
export async function removePart(database: Database, part: string, options: CallOptions): Promise<void> {
  const { cluster, layout } = database;
  for (let removals = JSON.parse(part) as Removal[]; removals.length > 0;) {
    const deletes = removals.map(([key, ifMatch]) => ({
      del: layout.storedKey(key),
      ...(ifMatch && { ifMatch }),
    }));
    try {
      await cluster.write(deletes, options);
      return;
    } catch (error) {
      if (!(error instanceof PreconditionFailed)) throw error;
      const request = { keys: removals.map(([key]) => key), needsValues: false, keysMax: LIMITS.readKeysMax };
      const { items } = await database.read(request, options);
      removals = removals.filter(
        ([key, position]) => position === undefined || items.get(key)?.position === position,
      );
    }
  }
}
