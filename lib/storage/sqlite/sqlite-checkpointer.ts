/**
 * Runs SQLite's checkpoints, which copy its WAL into the database file. It has its own thread and connection,
 * so that writes can continue meanwhile.
 *
 * Each checkpoint reports a log position that survives a crash:
 *
 *  1. Read the applied position. If read later, it might include commits that step 2 has not copied.
 *  2. Run `PRAGMA wal_checkpoint(PASSIVE)`. It syncs the WAL and copies its frames. It returns `log`, the
 *     number of frames when it began, and `checkpointed`, the number that are now copied.
 *  3. Report the position if the result is not busy and `checkpointed = log`. A long reader, such as an
 *     export, makes `checkpointed` fall short.
 *
 * Why the position is durable:
 * - Step 2 synced the WAL. (`synchronous = OFF` would skip that; see `openWriter`.)
 * - The database file may not be synced yet, but SQLite always syncs it before restarting the WAL.
 * - The WAL can't be checkpointed and restarted between steps 1 and 2, as there is only one checkpointer.
 *
 * Why the WAL does not grow forever:
 * - SQLite can restart the WAL only when all frames are copied. Under constant writes, this thread never gets
 *   that far. So the writer thread copies the last frames itself (`SqliteWriter.emptyWal`), when the WAL
 *   reaches `WAL_BYTES_MAX` or writes pause.
 * - A long reader keeps the writer thread from emptying the WAL too. The WAL then grows until Shiplog's own
 *   log is too far ahead of the last checkpoint. From then on, commits wait.
 */
import type { Database } from 'better-sqlite3';
import { assert } from '../../base/errors.ts';
import { readAppliedState } from './schema.ts';
import type { CheckpointResult } from './store-calls.ts';

/**
 * If SQLite's WAL has reached this size after a checkpoint, the store empties it. This is not a strict limit,
 * because writes continue during the checkpoint.
 */
export const WAL_BYTES_MAX = 32 * 1024 * 1024;

/**
 * How many times in a row a passive checkpoint is tried. An attempt fails at once if it collides with a
 * single-row read, or with a commit that is updating the WAL index header. Such a collision is over in
 * microseconds, so an immediate retry is likely to succeed.
 */
const ATTEMPTS_MAX = 10;

const FRAME_HEADER_BYTES = 24;

export class SqliteCheckpointer {
  readonly #database: Database;
  readonly #frameBytes: number;

  /** @param database must come from `openWriter`, whose settings make a checkpoint sync the files. */
  constructor(database: Database) {
    this.#database = database;
    this.#frameBytes = (database.pragma('page_size', { simple: true }) as number) + FRAME_HEADER_BYTES;
  }

  checkpoint(): CheckpointResult {
    let walBytes = 0;
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
      const { lsn, chain } = readAppliedState(this.#database);
      const [result] = this.#database.pragma('wal_checkpoint(PASSIVE)') as [
        { readonly busy: number; readonly log: number; readonly checkpointed: number },
      ];
      // A busy checkpoint has not started, and reports -1 for the other numbers.
      if (result.busy !== 0) continue;
      assert(result.log >= 0, 'the database has left WAL mode');
      walBytes = result.log * this.#frameBytes;
      if (result.checkpointed === result.log) return { point: { lsn, chain }, walBytes };
    }
    return { point: undefined, walBytes };
  }
}
