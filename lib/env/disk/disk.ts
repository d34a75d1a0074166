/**
 * The file system interface that the rest of the program uses.
 *
 * Recovery assumes only this about a crash:
 * - Written bytes are sure to survive only after `sync`.
 * - Creating, renaming or removing a file is sure to survive only after `syncDirectory`.
 * - Unsynced bytes may survive in any combination, whatever their write order. Where bytes were lost, the
 *   file may hold zeros or other data.
 */
import { dirname } from 'node:path';
import { DiskFullError } from '../../base/errors.ts';

export interface Disk {
  open(path: string, options: OpenOptions): Promise<DiskFile>;
  /** Returns the sorted names in a directory, or an empty list if the directory does not exist. */
  list(directory: string): Promise<string[]>;
  exists(path: string): Promise<boolean>;
  /** Says what is at a path, following symbolic links. Returns undefined if the path does not exist. */
  describe(path: string): Promise<DiskEntry | undefined>;
  /**
   * Returns true for a pipe, socket or terminal, which can be read only once, and false for a missing path.
   */
  isStream(path: string): Promise<boolean>;
  /**
   * Reads a file or stream to its end, without asking for its size. Returns at most `bytesMax` + 1 bytes, so
   * that the caller can detect an input that is too large.
   */
  readAll(path: string, bytesMax: number): Promise<Buffer>;
  /** Creates a directory and any missing parents. Each is durable after `syncDirectory` of its parent. */
  makeDirectory(path: string): Promise<void>;
  /** Removes a file, or a directory with its contents. A missing path is not an error. */
  remove(path: string): Promise<void>;
  /** Removes a directory if it is empty, in one atomic step. Returns true if the directory is gone. */
  removeIfEmpty(directory: string): Promise<boolean>;
  /** Replaces `to` if it exists. The rename is durable after `syncDirectory` of the parent. */
  rename(from: string, to: string): Promise<void>;
  syncDirectory(path: string): Promise<void>;
  /** Returns the bytes that an unprivileged process can still write to the file system of `path`. */
  freeBytes(path: string): Promise<number>;
  /**
   * Takes an exclusive lock that lasts until `release` or the end of the process.
   * @throws ShiplogError `data-directory-in-use` if the lock is already held.
   */
  lock(path: string): Promise<DiskLock>;
}

export type DiskEntry =
  | { readonly kind: 'file'; readonly sizeBytes: number }
  /** The `mark` tells this directory from another at the same path, such as the one under a mount. */
  | { readonly kind: 'directory'; readonly mark: string }
  | { readonly kind: 'other' };

export interface OpenOptions {
  /** `write` also allows reading. Only `create` creates a missing file. */
  readonly mode: 'read' | 'write' | 'create';
  /** If true, every write is durable before it returns: by O_DSYNC, or on macOS by a sync. */
  readonly dataSync?: boolean;
}

export interface DiskFile {
  /**
   * Writes the buffers consecutively at `offset`. The write may be short; `writeFully` handles that.
   * @returns the number of bytes written.
   * @throws DiskFullError, or another system error.
   */
  writeAt(offset: number, buffers: readonly Uint8Array[]): Promise<number>;
  /**
   * Reads up to `into.length` bytes; fewer only at the end of the file.
   * @returns bytes read.
   */
  readAt(offset: number, into: Uint8Array): Promise<number>;
  size(): Promise<number>;
  /**
   * Prepares a range past the end of the file, so that small writes to the range are cheaper to sync.
   * `writeBytes` is the typical size of one write. The method may extend the file with zeros, and does not
   * sync the zeros. It never rejects.
   */
  prepareSmallWrites?(offset: number, length: number, writeBytes: number): Promise<void>;
  truncate(sizeBytes: number): Promise<void>;
  /** Flushes the file's data and the metadata needed to read it back (fdatasync). */
  sync(): Promise<void>;
  close(): Promise<void>;
}

export interface DiskLock {
  /** The locked file's mark (see `fileMarkOf`). */
  readonly fileMark: string;
  /** Returns false if the locked file or a parent directory was removed, renamed, unmounted or replaced. */
  isInPlace(): Promise<boolean>;
  release(): Promise<void>;
}

/**
 * EIO, EBADMSG and EUCLEAN. File systems report checksum failures by the last two, for which Node.js has no
 * names.
 */
const UNREADABLE: readonly unknown[] = [-5, -74, -117];

/** Returns true if the disk has lost the data, and false for a temporary failure. */
export function isUnreadable(error: unknown): boolean {
  const { code, errno } = error as NodeJS.ErrnoException;
  return code === 'EIO' || UNREADABLE.includes(errno);
}

/** Writes all buffers consecutively at `offset`, continuing after short writes. */
export async function writeFully(
  file: DiskFile,
  offset: number,
  ...buffers: readonly Uint8Array[]
): Promise<void> {
  let at = offset;
  let rest = buffers.filter(({ length }) => length > 0);
  while (rest.length > 0) {
    const count = await file.writeAt(at, rest);
    // Treat a write of zero bytes as a full disk. Otherwise this loop would never end.
    if (count === 0) throw new DiskFullError('the file takes no more bytes');
    at += count;
    rest = withoutFirst(rest, count);
  }
}

function withoutFirst(buffers: readonly Uint8Array[], bytes: number): Uint8Array[] {
  const rest: Uint8Array[] = [];
  let left = bytes;
  for (const buffer of buffers) {
    if (left < buffer.length) rest.push(left === 0 ? buffer : buffer.subarray(left));
    left = Math.max(0, left - buffer.length);
  }
  return rest;
}

export async function readWhole(disk: Disk, path: string): Promise<Buffer> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    const content = Buffer.alloc(await file.size());
    let filled = 0;
    while (filled < content.length) {
      const count = await file.readAt(filled, content.subarray(filled));
      if (count === 0) break;
      filled += count;
    }
    return content.subarray(0, filled);
  } finally {
    await file.close();
  }
}

/**
 * Creates a directory and its missing parents. Syncs the parent of every new directory, because a power cut
 * could otherwise lose the new directory and the acknowledged writes in it.
 */
export async function makeDurableDirectory(disk: Disk, path: string): Promise<void> {
  const parents: string[] = [];
  for (let each = path; !(await disk.exists(each)) && dirname(each) !== each; each = dirname(each)) {
    parents.push(dirname(each));
  }
  await disk.makeDirectory(path);
  for (const parent of parents) await disk.syncDirectory(parent);
}
