/**
 * Sends a large transaction from SQLite's WAL to the disk, a piece at a time, after its commit.
 *
 * Syncing during the transaction would write most of it twice: once a page has changed again, the commit rewrites
 * the checksums of all later frames. And one sync afterwards would hold up the syncs of Shiplog's log for as long as
 * it takes. Node.js has no `sync_file_range`, but a write with `O_DSYNC` syncs only its own range. So each piece is
 * overwritten with its own bytes.
 */
import type { Database } from 'better-sqlite3';
import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs';
import { MIB } from '../../../base/limits.ts';
import { walPagesOf } from './wal-growth.ts';
import { FRAME_HEADER_BYTES } from './sqlite-checkpointer.ts';

const PIECE_BYTES = 2 * MIB;
const WAL_HEADER_BYTES = 32;

/**
 * Flushes the frames of the last `writtenBytes` of pages. This only spreads the disk writes over time, so it may give up.
 * @throws only for an I/O error, after which the kernel may have dropped the unwritten pages.
 */
export function flushWal(database: Database, writtenBytes: number): void {
  let descriptor: number | undefined;
  try {
    const pageBytes = database.pragma('page_size', { simple: true }) as number;
    const frameBytes = pageBytes + FRAME_HEADER_BYTES;
    const end = WAL_HEADER_BYTES + walPagesOf(database).log * frameBytes;
    // Under the write lock, no connection of any process can change the WAL.
    database.exec('BEGIN IMMEDIATE');
    descriptor = openSync(`${database.name}-wal`, constants.O_RDWR | constants.O_DSYNC);
    const piece = Buffer.allocUnsafeSlow(PIECE_BYTES);
    for (let at = Math.max(0, end - (writtenBytes / pageBytes) * frameBytes); at < end; at += PIECE_BYTES) {
      writeSync(
        descriptor,
        piece,
        0,
        readSync(descriptor, piece, 0, Math.min(PIECE_BYTES, end - at), at),
        at,
      );
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EIO') throw error;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
    if (database.inTransaction) database.exec('ROLLBACK');
  }
}
