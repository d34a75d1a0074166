/**
 * Syncs a copy of the table while it is being written. The copy need not be durable, but the kernel would
 * otherwise write all of it in one burst, and the log's syncs would wait behind that.
 */
import { RealClock } from '../../../env/time/real-clock.ts';
import { EarlyFlush } from '../write/early-flush.ts';
import { errorOf } from '../store-thread.ts';

/**
 * Awaits `copying`, which writes the file at `path`.
 * @throws ShiplogError `store-failed` if a sync fails. The file may then lack pages.
 */
export async function flushingCopy<Result>(path: string, copying: Promise<Result>): Promise<Result> {
  const flush = new EarlyFlush(path, new RealClock());
  try {
    return await flush.during(copying);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code !== 'EIO') throw error;
    throw errorOf(code, `can't sync ${path}: ${message}`, error);
  } finally {
    // This drops SQLite's locks on the copy, which no other process uses.
    await flush.close();
  }
}
