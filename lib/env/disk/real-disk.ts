/**
 * The `Disk` of the local file system. Every log append goes through it, so it uses numeric descriptors and
 * callbacks, which cost less than a FileHandle.
 */
import fs from 'node:fs';
import { mkdir, readdir, rename, rm, rmdir, stat, statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { assert } from '../../base/errors.ts';
import { KIB } from '../../base/limits.ts';
import { freeBytesOf } from './free-bytes.ts';
import { descriptorReserve, isOutOfDescriptors } from './descriptor-reserve.ts';
import type { Disk, DiskEntry, DiskFile, DiskLock, OpenOptions } from './disk.ts';
import { describeSyncError, describeSystemError, isMissing } from '../system-error.ts';

const { O_CREAT, O_DIRECTORY, O_DSYNC, O_RDONLY, O_RDWR } = fs.constants;

/** Only the owner may access the files, because stored values may be secret. */
const DIRECTORY_MODE = 0o700;
const FILE_MODE = 0o600;
/** `prepareSmallWrites` would need too many system calls with smaller pieces. */
const CACHE_PIECE_BYTES_MIN = 16 * 1024;
const PIECE_BYTES = 64 * KIB;
/** With these errors, rmdir says that the path has entries, is a mount point, or is a symbolic link. */
const STAYS_CODES = ['ENOTEMPTY', 'EEXIST', 'EBUSY', 'ENOTDIR'];

export class RealDisk implements Disk {
  async open(path: string, options: OpenOptions): Promise<DiskFile> {
    // On macOS, O_DSYNC leaves the data in the drive's cache. Only F_FULLFSYNC flushes that cache, and Node.js
    // uses it for fsync and fdatasync.
    const syncsAfterWrite = options.dataSync === true && process.platform === 'darwin';
    const flags = flagsOf(syncsAfterWrite ? { mode: options.mode } : options);
    const descriptor = await openDescriptor(path, flags, ACTIONS[options.mode]);
    return new RealDiskFile(descriptor, path, { syncsAfterWrite });
  }

  async list(directory: string): Promise<string[]> {
    try {
      return (await readdir(directory)).sort();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw describeSystemError(error as Error, 'list', directory);
    }
  }

  async exists(path: string): Promise<boolean> {
    return (await this.describe(path)) !== undefined;
  }

  async describe(path: string): Promise<DiskEntry | undefined> {
    try {
      const stats = await stat(path, { bigint: true });
      if (stats.isFile()) return { kind: 'file', sizeBytes: Number(stats.size) };
      if (!stats.isDirectory()) return { kind: 'other' };
      // The mark leaves out the device's number, because that may change with each mount.
      return { kind: 'directory', mark: `${stats.ino}-${stats.birthtimeNs}` };
    } catch (error) {
      if (isMissing(error)) return undefined;
      throw describeSystemError(error as Error, 'look at', path);
    }
  }

  async isStream(path: string): Promise<boolean> {
    try {
      const stats = await stat(path);
      return !stats.isFile() && !stats.isDirectory();
    } catch {
      // Ignore the error here. The attempt to read the path reports it.
      return false;
    }
  }

  async readAll(path: string, bytesMax: number): Promise<Buffer> {
    const descriptor = await openDescriptor(path, O_RDONLY, ACTIONS.read);
    try {
      const pieces: Buffer[] = [];
      let bytes = 0;
      while (bytes <= bytesMax) {
        const piece = await readNext(descriptor, path, Math.min(PIECE_BYTES, bytesMax + 1 - bytes));
        if (piece.length === 0) break;
        pieces.push(piece);
        bytes += piece.length;
      }
      return Buffer.concat(pieces);
    } finally {
      await closeDescriptor(descriptor, path);
    }
  }

  async makeDirectory(path: string): Promise<void> {
    try {
      await makeOneDirectory(path);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || dirname(path) === path) {
        throw describeSystemError(error as Error, 'make the directory', path);
      }
      // mkdir's `recursive` option would report a misleading ENOENT on a read-only file system.
      await this.makeDirectory(dirname(path));
      await makeOneDirectory(path).catch((error: Error) => {
        throw describeSystemError(error, 'make the directory', path);
      });
    }
  }

  async remove(path: string): Promise<void> {
    try {
      await rm(path, { recursive: true, force: true });
    } catch (error) {
      throw describeSystemError(error as Error, 'remove', path);
    }
  }

  async removeIfEmpty(directory: string): Promise<boolean> {
    try {
      await rmdir(directory);
      return true;
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException;
      if (code === 'ENOENT') return true;
      if (STAYS_CODES.includes(code)) return false;
      throw describeSystemError(error as Error, 'remove', directory);
    }
  }

  async rename(from: string, to: string): Promise<void> {
    try {
      await rename(from, to);
    } catch (error) {
      throw describeSystemError(error as Error, `rename ${from} to`, to);
    }
  }

  async syncDirectory(path: string): Promise<void> {
    const descriptor = await openDescriptor(path, O_RDONLY | O_DIRECTORY, 'open the directory');
    try {
      await new Promise<void>((resolve, reject) => {
        fs.fsync(descriptor, (error) =>
          error === null ? resolve() : reject(describeSyncError(error, path)),
        );
      });
    } finally {
      await closeDescriptor(descriptor, path);
    }
  }

  async freeBytes(path: string): Promise<number> {
    try {
      return freeBytesOf(await statfs(path));
    } catch (error) {
      throw describeSystemError(error as Error, 'ask for the free space of', path);
    }
  }

  async lock(path: string): Promise<DiskLock> {
    // Import the lock lazily, because it loads SQLite, which most commands do not need.
    const { RealDiskLock } = await import('./real-disk-lock.ts');
    return RealDiskLock.take(path);
  }
}

class RealDiskFile implements DiskFile {
  readonly #descriptor: number;
  readonly #path: string;
  readonly #syncsAfterWrite: boolean;
  #closing: Promise<void> | undefined;
  #callsUnderWay = 0;
  #onIdle: (() => void) | undefined;

  constructor(descriptor: number, path: string, { syncsAfterWrite = false } = {}) {
    this.#syncsAfterWrite = syncsAfterWrite;
    this.#descriptor = descriptor;
    this.#path = path;
  }

  writeAt(offset: number, buffers: readonly Uint8Array[]): Promise<number> {
    this.#begin('write to');
    return new Promise((resolve, reject) => {
      const done = (error: NodeJS.ErrnoException | null, writtenBytes: number): void => {
        if (error === null && this.#syncsAfterWrite) {
          this.#syncAndEnd().then(() => resolve(writtenBytes), reject);
          return;
        }
        this.#end();
        if (error === null) resolve(writtenBytes);
        else reject(describeSystemError(error, 'write to', this.#path));
      };
      fs.writev(this.#descriptor, buffers, offset, done);
    });
  }

  readAt(offset: number, into: Uint8Array): Promise<number> {
    this.#begin('read');
    return new Promise((resolve, reject) => {
      let filled = 0;
      const readOn = (): void =>
        fs.read(this.#descriptor, into, filled, into.length - filled, offset + filled, done);
      const done = (error: NodeJS.ErrnoException | null, readBytes: number): void => {
        filled += readBytes;
        // A read can be short at any offset. Only a read of zero bytes means the end of the file.
        if (error === null && readBytes > 0 && filled < into.length) {
          readOn();
          return;
        }
        this.#end();
        if (error === null) resolve(filled);
        else reject(describeSystemError(error, 'read', this.#path));
      };
      readOn();
    });
  }

  /**
   * Writes the zeros in small pieces. Linux caches a file in folios, each as large as the write that first
   * filled it, and a sync scans every changed folio in full.
   *
   * The zeros need not be durable, so they go through a second descriptor without O_DSYNC.
   */
  async prepareSmallWrites(offset: number, length: number, writeBytes: number): Promise<void> {
    const pieceBytes = Math.max(CACHE_PIECE_BYTES_MIN, 2 ** Math.floor(Math.log2(writeBytes)));
    const zeros = Buffer.alloc(pieceBytes);
    // Reopen through /proc, because the file may have been renamed. Outside Linux the open fails, and no
    // zeros are written.
    const path = `/proc/self/fd/${this.#descriptor}`;
    this.#begin('write to');
    try {
      const file = new RealDiskFile(await openDescriptor(path, O_RDWR, 'write'), this.#path);
      const writes = [];
      const end = offset + length;
      for (let at = Math.ceil(offset / pieceBytes) * pieceBytes; at + pieceBytes <= end; at += pieceBytes) {
        writes.push(file.writeAt(at, [zeros]));
      }
      await Promise.allSettled(writes);
      await file.close();
    } catch {
      // The preparation is optional. The caller's own write reports any real problem.
    } finally {
      this.#end();
    }
  }

  size(): Promise<number> {
    this.#begin('ask for the size of');
    return new Promise((resolve, reject) => {
      fs.fstat(this.#descriptor, (error, stats) => {
        this.#end();
        if (error === null) resolve(stats.size);
        else reject(describeSystemError(error, 'ask for the size of', this.#path));
      });
    });
  }

  truncate(sizeBytes: number): Promise<void> {
    this.#begin('truncate');
    return new Promise((resolve, reject) => {
      fs.ftruncate(this.#descriptor, sizeBytes, (error) => {
        this.#end();
        if (error === null) resolve();
        else reject(describeSystemError(error, 'truncate', this.#path));
      });
    });
  }

  sync(): Promise<void> {
    this.#begin('sync');
    return this.#syncAndEnd();
  }

  #syncAndEnd(): Promise<void> {
    return new Promise((resolve, reject) => {
      fs.fdatasync(this.#descriptor, (error) => {
        this.#end();
        if (error === null) resolve();
        else reject(describeSyncError(error, this.#path));
      });
    });
  }

  /** Closes the file. Closing twice is allowed, but any other call after `close` fails an assertion. */
  close(): Promise<void> {
    this.#closing ??= this.#closeWhenIdle();
    return this.#closing;
  }

  async #closeWhenIdle(): Promise<void> {
    // Wait for pending calls. The system reuses a closed descriptor's number, so a write that is still queued
    // in the thread pool could go to another file.
    if (this.#callsUnderWay > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    await closeDescriptor(this.#descriptor, this.#path);
  }

  #begin(action: string): void {
    assert(this.#closing === undefined, `can not ${action} ${this.#path} after close`);
    this.#callsUnderWay += 1;
  }

  #end(): void {
    this.#callsUnderWay -= 1;
    if (this.#callsUnderWay === 0) this.#onIdle?.();
  }
}

/** Creates one directory. An existing directory is not an error. */
async function makeOneDirectory(path: string): Promise<void> {
  try {
    await mkdir(path, { mode: DIRECTORY_MODE });
  } catch (error) {
    const exists = (error as NodeJS.ErrnoException).code === 'EEXIST' && (await stat(path)).isDirectory();
    if (!exists) throw error;
  }
}

/** The verb that an error message uses when opening a file fails, as in "can not read PATH". */
const ACTIONS = { read: 'read', write: 'write', create: 'make' } as const;

function flagsOf({ mode, dataSync = false }: OpenOptions): number {
  const access = mode === 'read' ? O_RDONLY : mode === 'write' ? O_RDWR : O_RDWR | O_CREAT;
  return dataSync ? access | O_DSYNC : access;
}

function openDescriptor(path: string, flags: number, action: string): Promise<number> {
  descriptorReserve.fill();
  return new Promise((resolve, reject) => {
    fs.open(path, flags, FILE_MODE, (error, descriptor) => {
      try {
        if (error === null) resolve(descriptor);
        else if (isOutOfDescriptors(error)) resolve(descriptorReserve.open(path, flags, FILE_MODE));
        else throw error;
      } catch (cause) {
        reject(describeSystemError(cause as Error, action, path));
      }
    });
  });
}

/** Reads from the descriptor's current position, because a pipe does not support offsets. */
function readNext(descriptor: number, path: string, bytesMax: number): Promise<Buffer> {
  const into = Buffer.allocUnsafe(bytesMax);
  return new Promise((resolve, reject) => {
    fs.read(descriptor, into, 0, bytesMax, null, (error, readBytes) => {
      if (error === null) resolve(into.subarray(0, readBytes));
      else reject(describeSystemError(error, 'read', path));
    });
  });
}

function closeDescriptor(descriptor: number, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const done = (error?: Error | null): void => {
      if (error == null) resolve();
      else reject(describeSystemError(error, 'close', path));
    };
    if (descriptorReserve.isFull) {
      fs.close(descriptor, done);
      return;
    }
    try {
      descriptorReserve.close(descriptor);
      done();
    } catch (error) {
      done(error as Error);
    }
  });
}
