/**
 * Copies SQLite's WAL into the database file while the writer continues. Runs in its own thread, on its own
 * connection.
 *
 * A checkpoint reports a log position that survives a crash. It finds that position as follows:
 *
 *  1. It reads the applied position *before* the checkpoint begins. That commit is then in the WAL already.
 *     Reading it afterwards would be wrong, because the writer may have committed more in between.
 *  2. `PRAGMA wal_checkpoint(PASSIVE)` notes where the WAL ends, and returns that frame count as `log`. It
 *     syncs the WAL, and copies the frames up to `log` that no reader blocks. It returns how far it got as
 *     `checkpointed`. Frames that the writer appends meanwhile lie beyond `log`.
 *  3. If `checkpointed = log` and the result is not busy, the database file has the position from step 1.
 *  4. That position is durable, because the WAL was synced in step 2. The database file may not be synced
 *     yet: if the writer was active, only the later checkpoint that reaches the WAL's end syncs it. SQLite
 *     never restarts the WAL before then. (`synchronous = OFF` would skip these syncs; see `openWriter`.)
 *
 * A reader with an older view, such as VACUUM INTO or a digest, causes `checkpointed < log`. No position is
 * reported then. The WAL can't be checkpointed and restarted between steps 1 and 2, because that would take a
 * second checkpointer.
 *
 * Under constant writes there are always frames beyond `log`. The WAL would then never be copied completely,
 * never restart, and grow forever. So once it reaches `WAL_BYTES_MAX`, the writer thread copies the few
 * remaining frames between two transactions (`SqliteWriter.emptyWal`). It also does so if nothing was written
 * after the checkpoint, so that an idle table has an empty WAL.
 *
 * A long reader prevents this, and the WAL grows until that reader is done. The growth is bounded, because
 * commits wait once Shiplog's own log is too far ahead of the last checkpoint.
 */
import type { Database } from 'better-sqlite3';
import { assert } from '../../base/errors.ts';
import { readAppliedState } from './schema.ts';
import type { CheckpointResult } from './store-calls.ts';

/**
 * After a checkpoint, the store empties SQLite's WAL if it has reached this size. The WAL can exceed the size
 * by what is applied during one checkpoint.
 */
export const WAL_BYTES_MAX = 32 * 1024 * 1024;

/**
 * A passive checkpoint is tried up to this many times in a row. It gives up at once when it meets a
 * single-row read, or a commit that is updating the WAL index header. Both last only microseconds.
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
