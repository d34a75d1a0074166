import { messageOf } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Store } from './store.ts';

const UNUSED_SHARE_MIN = 1 / 10;
/** A vacuum must leave this much disk space free for the log. */
const FREE_BYTES_MARGIN = 64 * MIB;

/**
 * Vacuums a table that Shiplog 0.5 or earlier made, once a tenth of it is unused. Such a file does not shrink
 * after deletes. It works all the same, so a node starts even if the vacuum is impossible.
 */
export async function vacuumOldTable(
  store: Pick<Store, 'givesSpaceBack' | 'sizeBytes' | 'unusedBytes' | 'freeBytes' | 'vacuum'>,
  logger: Logger,
): Promise<void> {
  if (store.givesSpaceBack) return;
  const [sizeBytes, unusedBytes] = [store.sizeBytes(), store.unusedBytes()];
  if (unusedBytes <= (sizeBytes + unusedBytes) * UNUSED_SHARE_MIN) return;
  const giveUp = (reason: string): void =>
    logger.warn('the table keeps the space of deleted rows; the next start tries again', { reason });
  // SQLite writes the rows twice: to a temporary file, and to its WAL.
  const neededBytes = 2 * sizeBytes + FREE_BYTES_MARGIN;
  if (store.freeBytes < neededBytes) {
    return giveUp(`the disk has ${store.freeBytes} bytes free, and a vacuum needs ${neededBytes}`);
  }
  logger.info('rewriting the table, to give the space of deleted rows back', { sizeBytes, unusedBytes });
  await store.vacuum().catch((error: unknown) => giveUp(messageOf(error)));
}
