/**
 * A snapshot file ends with the SHA-256 of its pages, so that a backup carries its own proof, however it was
 * downloaded. SQLite ignores the trailer, because the file's header has the number of pages.
 *
 *   | pages, each a multiple of 512 bytes | their SHA-256 as 64 hex digits |
 *
 * The file's size alone tells whether it has a trailer, so no flipped bit can hide one.
 */
import { createHash } from 'node:crypto';
import { closeSync, openSync, readSync, writeSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { ShiplogError } from '../../../base/errors.ts';
import { MIB } from '../../../base/limits.ts';

export const TRAILER_BYTES = 64;
const PAGE_BYTES_MIN = 512;
const PIECE_BYTES = MIB;
/** Every snapshot of this table format or a later one has a trailer. */
const FIRST_TABLE_FORMAT = 14;
/** Offsets in SQLite's header. */
const HEADER = { journalMode: 18, format: 60, end: 100 } as const;
/** A node's own table is in this journal mode, and a snapshot never is. */
const WAL_MODE = 2;

/** Returns the size of a file without its trailer, if it has one. */
export function pageBytesIn(sizeBytes: number): number {
  return sizeBytes % PAGE_BYTES_MIN === TRAILER_BYTES ? sizeBytes - TRAILER_BYTES : sizeBytes;
}

/** Returns the SHA-256 of the resulting file in hex, from the same pass. */
export function appendTrailer(path: string): string {
  using writer = new TrailerWriter(path);
  return writer.append();
}

/** Hashes a file from its start, in as many steps as the caller likes, and then appends the trailer. */
export class TrailerWriter {
  readonly #descriptor: number;
  readonly #hash = createHash('sha256');
  readonly #piece = Buffer.allocUnsafe(PIECE_BYTES);
  #hashedBytes = 0;

  constructor(path: string) {
    this.#descriptor = openSync(path, 'r+');
  }

  hashUpTo(endByte: number): void {
    while (this.#hashedBytes < endByte) {
      const length = Math.min(PIECE_BYTES, endByte - this.#hashedBytes);
      const count = readSync(this.#descriptor, this.#piece, { length });
      if (count === 0) return;
      this.#hash.update(this.#piece.subarray(0, count));
      this.#hashedBytes += count;
    }
  }

  /** Returns the SHA-256 of the resulting file in hex. */
  append(): string {
    this.hashUpTo(Infinity);
    const trailer = Buffer.from(this.#hash.copy().digest('hex'));
    for (let at = 0; at < TRAILER_BYTES;) at += writeSync(this.#descriptor, trailer, at);
    return this.#hash.update(trailer).digest('hex');
  }

  [Symbol.dispose](): void {
    closeSync(this.#descriptor);
  }
}

/** Makes a downloaded snapshot a plain table, durably. A snapshot of an older format stays as it is. */
export async function removeTrailer(path: string): Promise<void> {
  await using file = await open(path, 'r+');
  const { size } = await file.stat();
  if (pageBytesIn(size) === size) return;
  await file.truncate(pageBytesIn(size));
  await file.datasync();
}

/** Checks a backup against its trailer, while the caller reads it from start to end. */
export class TrailerCheck {
  readonly #path: string;
  readonly #sizeBytes: number;
  readonly #hash = createHash('sha256');
  #header = Buffer.alloc(0);
  #trailer = '';
  #readBytes = 0;

  constructor(path: string, sizeBytes: number) {
    this.#path = path;
    this.#sizeBytes = sizeBytes;
  }

  get hasTrailer(): boolean {
    return pageBytesIn(this.#sizeBytes) < this.#sizeBytes;
  }

  /** Takes the file's next bytes, and returns those that belong to its pages. */
  take(piece: Buffer): Buffer {
    if (this.#readBytes === 0) this.#header = Buffer.from(piece.subarray(0, HEADER.end));
    const pages = piece.subarray(0, Math.max(0, pageBytesIn(this.#sizeBytes) - this.#readBytes));
    this.#readBytes += piece.length;
    if (this.hasTrailer) {
      this.#hash.update(pages);
      this.#trailer += piece.toString('latin1', pages.length);
    }
    return pages;
  }

  /**
   * Accepts a file without a trailer only if it never had one: an older backup, or a node's own table.
   * @throws ShiplogError `data-directory-invalid`.
   */
  finish(): void {
    if (this.hasTrailer) {
      if (this.#hash.digest('hex') !== this.#trailer) throw this.#changed('it does not match the SHA-256');
    } else if (
      this.#header.length === HEADER.end &&
      this.#header.readUInt32BE(HEADER.format) >= FIRST_TABLE_FORMAT &&
      this.#header[HEADER.journalMode] !== WAL_MODE
    ) {
      throw this.#changed('it lacks the SHA-256');
    }
  }

  #changed(finding: string): ShiplogError {
    return new ShiplogError(
      'data-directory-invalid',
      `${this.#path} has changed since it was saved: ${finding} at its end; use another copy or backup`,
    );
  }
}
