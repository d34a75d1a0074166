/**
 * The pages of a database as of its last commit, read without SQLite. A killed node leaves the newest ones in SQLite's
 * WAL, so those take the place of the file's. The formats are those of sqlite.org/fileformat2.html.
 */
import { closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs';
import { PAGE_BYTES } from './page-file.ts';

const WAL_HEADER = { checksum: 24, bytes: 32 } as const;
/** `pageCount` is 0 unless the frame ends a transaction. */
const FRAME_HEADER = { pageCount: 4, salts: 8, checksum: 16, bytes: 24 } as const;
const FRAME_BYTES = FRAME_HEADER.bytes + PAGE_BYTES;

export class CommittedPages implements Disposable {
  #pageCount: number;
  readonly #file: number;
  readonly #wal: number | undefined;
  readonly #walOffsets = new Map<number, number>();

  /** This process must have no connection to the file: see sqlite-connection.ts. */
  constructor(path: string) {
    this.#file = openSync(path, 'r');
    this.#pageCount = Math.floor(fstatSync(this.#file).size / PAGE_BYTES);
    this.#wal = existsSync(`${path}-wal`) ? openSync(`${path}-wal`, 'r') : undefined;
    if (this.#wal !== undefined) this.#indexWal(this.#wal);
  }

  get pageCount(): number {
    return this.#pageCount;
  }

  /** Returns undefined if there is no such page, or if the disk can't read it. */
  page(number: number): Buffer | undefined {
    if (number < 1 || number > this.#pageCount) return undefined;
    const walOffset = this.#walOffsets.get(number);
    return walOffset === undefined
      ? bytesAt(this.#file, (number - 1) * PAGE_BYTES, PAGE_BYTES)
      : bytesAt(this.#wal!, walOffset, PAGE_BYTES);
  }

  [Symbol.dispose](): void {
    closeSync(this.#file);
    if (this.#wal !== undefined) closeSync(this.#wal);
  }

  /** As in SQLite's recovery, the WAL ends at the first frame that does not continue its checksum. */
  #indexWal(wal: number): void {
    const header = bytesAt(wal, 0, WAL_HEADER.bytes);
    if (header === undefined) return;
    const checksum = new WalChecksum(header);
    const uncommitted = new Map<number, number>();
    for (let offset: number = WAL_HEADER.bytes; ; offset += FRAME_BYTES) {
      const frame = bytesAt(wal, offset, FRAME_BYTES);
      if (frame === undefined || !checksum.continuesWith(frame)) return;
      uncommitted.set(frame.readUInt32BE(0), offset + FRAME_HEADER.bytes);
      const pageCount = frame.readUInt32BE(FRAME_HEADER.pageCount);
      if (pageCount === 0) continue;
      this.#pageCount = pageCount;
      for (const [number, pageOffset] of uncommitted) this.#walOffsets.set(number, pageOffset);
      uncommitted.clear();
    }
  }
}

/** It begins with the header's salts, so no frame from an earlier use of the file continues it. */
class WalChecksum {
  readonly #isLittleEndian: boolean;
  #first = 0;
  #second = 0;

  constructor(header: Buffer) {
    this.#isLittleEndian = header.readUInt32BE(0) % 2 === 0;
    this.#add(header.subarray(0, WAL_HEADER.checksum));
  }

  continuesWith(frame: Buffer): boolean {
    this.#add(frame.subarray(0, FRAME_HEADER.salts));
    this.#add(frame.subarray(FRAME_HEADER.bytes));
    const at = FRAME_HEADER.checksum;
    return this.#first === frame.readInt32BE(at) && this.#second === frame.readInt32BE(at + 4);
  }

  #add(bytes: Buffer): void {
    const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let at = 0; at < bytes.length; at += 8) {
      this.#first = (this.#first + words.getInt32(at, this.#isLittleEndian) + this.#second) | 0;
      this.#second = (this.#second + words.getInt32(at + 4, this.#isLittleEndian) + this.#first) | 0;
    }
  }
}

function bytesAt(descriptor: number, offset: number, length: number): Buffer | undefined {
  const bytes = Buffer.allocUnsafe(length);
  try {
    return readSync(descriptor, bytes, 0, length, offset) === length ? bytes : undefined;
  } catch {
    // File systems report a bad sector by various codes. The caller accounts for what is missing.
    return undefined;
  }
}
