/**
 * Runs SQLite's checkpoints, which copy SQLite's WAL into the database file. Once they are large, they get
 * their own thread and connection, so that writes can continue meanwhile.
 *
 * A checkpoint reports the position in Shiplog's log up to which the database is durable. The steps are:
 *
 *  1. Read the position that the database has applied. This step comes first, because a position read after
 *     step 2 might include commits that step 2 did not copy.
 *  2. Run `PRAGMA wal_checkpoint(PASSIVE)`, which syncs the WAL and copies the WAL's frames.
 *  3. Report the position if SQLite was not busy and copied every frame that existed when step 2 began
 *     (`result.checkpointed === result.log`). A long read, such as an export, can prevent a full copy.
 *
 * Why the position is durable:
 * - Step 2 synced the WAL. (`synchronous = OFF` would skip the sync; see `openWriter`.)
 * - The database file may not be synced yet, but SQLite always syncs it before restarting the WAL.
 * - The WAL can't be checkpointed and restarted between steps 1 and 2, as there is only one checkpointer.
 *
 * Why the WAL does not grow forever:
 * - SQLite can restart the WAL only when all frames are copied. Under constant writes, the checkpointer never
 *   catches up. So the writer thread copies the last frames itself (`SqliteWriter.emptyWal`). It does so when
 *   the WAL reaches `WAL_BYTES_MAX`, or when writes pause.
 * - During a long read, even the writer thread cannot empty the WAL. The WAL's growth is limited anyway,
 *   because commits wait when Shiplog's log gets too far ahead of the last checkpoint.
 */
import type { Database } from 'better-sqlite3';
import { assert } from '../../../base/errors.ts';
import { readAppliedState } from '../format/schema.ts';
import type { CheckpointResult } from '../store-calls.ts';

/**
 * If SQLite's WAL has reached this size after a checkpoint, the store empties it. The limit is not strict,
 * because writes continue during the checkpoint.
 */
export const WAL_BYTES_MAX = 32 * 1024 * 1024;

/**
 * An attempt fails at once if it collides with a single-row read, or with a commit that updates the WAL index
 * header. That is over in microseconds, so an immediate retry is likely to succeed.
 */
const ATTEMPTS_MAX = 10;

export const FRAME_HEADER_BYTES = 24;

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
    let copiedFrames = 0;
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
      const { lsn, chain } = readAppliedState(this.#database);
      const [result] = this.#database.pragma('wal_checkpoint(PASSIVE)') as [
        { readonly busy: number; readonly log: number; readonly checkpointed: number },
      ];
      // If SQLite reports `busy`, the checkpoint did not start, and `log` and `checkpointed` are both -1.
      if (result.busy !== 0) continue;
      assert(result.log >= 0, 'the database has left WAL mode');
      walBytes = result.log * this.#frameBytes;
      copiedFrames = result.checkpointed;
      if (result.checkpointed === result.log) return { point: { lsn, chain }, walBytes, copiedFrames };
    }
    return { point: undefined, walBytes, copiedFrames };
  }
}
