/**
 * A mark is a small log record that holds no data. It states up to which LSN the log had been synced when the
 * mark was written. Recovery uses marks to tell damage from an unfinished write. They are not replicated.
 * FORMAT.md shows the layout.
 */
import { crc32 } from 'node:zlib';
import type { LogPoint } from '../../protocol/epoch-history.ts';
import { isZero, readU64, writeU64 } from '../../base/integers.ts';

export const MARK_BYTES = 40;
export const MARK_MAGIC = 0x4b52414d; // "MARK"
const MARK_MAGIC_BYTES = Buffer.from('MARK');
const CHECKED_BYTES = 36;

export type MarkKind = 'sync' | 'clean-stop' | 'seal';
const KINDS: readonly (MarkKind | undefined)[] = [undefined, 'sync', 'clean-stop', 'seal'];

export interface Mark {
  readonly kind: MarkKind;
  readonly durable: LogPoint;
}

/**
 * Encodes a mark into `target` at `offset`.
 * @param position the offset that the mark will have in its segment file.
 * @returns the offset in `target` after the mark.
 */
export function encodeMark(
  mark: Mark,
  target: Buffer,
  offset: number,
  position: number,
  seed: number,
): number {
  target.fill(0, offset, offset + MARK_BYTES);
  target.writeUInt32LE(MARK_MAGIC, offset);
  target.writeUInt32LE(KINDS.indexOf(mark.kind), offset + 4);
  writeU64(target, mark.durable.lsn, offset + 8);
  target.writeUInt32LE(mark.durable.chain, offset + 16);
  writeU64(target, position, offset + 24);
  target.writeUInt32LE(crc32(target.subarray(offset, offset + CHECKED_BYTES), seed), offset + CHECKED_BYTES);
  return offset + MARK_BYTES;
}

export function decodeMark(source: Buffer, offset: number, position: number, seed: number): Mark | undefined {
  if (source.readUInt32LE(offset) !== MARK_MAGIC) return undefined;
  const checksum = crc32(source.subarray(offset, offset + CHECKED_BYTES), seed);
  if (source.readUInt32LE(offset + CHECKED_BYTES) !== checksum) return undefined;
  const kind = KINDS[source.readUInt32LE(offset + 4)];
  const lsn = readU64(source, offset + 8);
  if (kind === undefined || Number.isNaN(lsn) || readU64(source, offset + 24) !== position) return undefined;
  if (!isZero(source, offset + 20, offset + 24) || !isZero(source, offset + 32, offset + 36)) {
    return undefined;
  }
  return { kind, durable: { lsn, chain: source.readUInt32LE(offset + 16) } };
}

/** Searches every byte position of `source`, which was read from the file offset `start`. */
export function* findMarks(
  source: Buffer,
  start: number,
  seed: number,
): Generator<{ position: number; mark: Mark }> {
  let at = source.indexOf(MARK_MAGIC_BYTES);
  while (at !== -1 && at + MARK_BYTES <= source.length) {
    const mark = decodeMark(source, at, start + at, seed);
    if (mark !== undefined) yield { position: start + at, mark };
    at = source.indexOf(MARK_MAGIC_BYTES, at + 1);
  }
}
