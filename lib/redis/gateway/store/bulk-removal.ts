/** One step of the deletes of a script that can't commit atomically (transactions/bulk-commit.ts). */
import { LIMITS } from '../../../base/limits.ts';
import { type CallOptions, PreconditionFailed } from '../../../client/index.ts';
import type { KeyAtPosition } from '../../evaluator/run/key-parts.ts';
import type { WritingStep } from '../../protocol/staging-document.ts';
import type { Database } from './database.ts';

/** Deletes the keys in one write. A key that comes with a version is spared if it has changed. */
export async function removeKeys(
  database: Database,
  keys: readonly KeyAtPosition[],
  options: CallOptions,
  transaction: WritingStep | undefined,
): Promise<void> {
  const { cluster, layout } = database;
  for (let removals = keys; removals.length > 0;) {
    const deletes = removals.map(([key, ifMatch]) => ({
      del: layout.storedKey(key),
      ...(ifMatch && { ifMatch }),
    }));
    try {
      await cluster.write(deletes, options, { transaction });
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
