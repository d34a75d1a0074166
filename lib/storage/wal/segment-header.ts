/** Encodes and decodes the 128-byte header of a segment. FORMAT.md shows the layout. */
import { crc32 } from 'node:zlib';
import { DAMAGE_REMEDY } from '../damage-remedy.ts';
import type { EpochRef, LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError } from '../../base/errors.ts';
import { isZero, readU64, writeU64 } from '../../base/integers.ts';

export const SEGMENT_HEADER_BYTES = 128;
export const SALT_BYTES = 8;
const MAGIC = 'SHIPLOGW';
/** Version 1 has the same layout. */
const FORMAT = 2;
const CHECKED_BYTES = 124;

export interface SegmentHeader {
  readonly clusterId: string;
  /** The epoch of the write for which this segment was created. After a crash, that write may be missing. */
  readonly epoch: EpochRef;
  /** The position at which the previous segment ends. */
  readonly before: LogPoint;
  readonly createdMs: number;
  /** The salt for the checksums of frame headers. Replicas receive it with the frames. */
  readonly frameSalt: Buffer;
  /**
   * The salt for the checksums of marks. It never leaves the node, so a client can't forge a mark inside a
   * value to mislead recovery.
   */
  readonly markSalt: Buffer;
}

export function segmentFileName(firstLsn: number): string {
  return `${String(firstLsn).padStart(20, '0')}.wal`;
}

/** Returns undefined if the file is not a segment. */
export function firstLsnOfFileName(name: string): number | undefined {
  const match = /^(\d{20})\.wal$/.exec(name);
  return match === null ? undefined : Number(match[1]);
}

export function encodeSegmentHeader(header: SegmentHeader): Buffer {
  const bytes = Buffer.alloc(SEGMENT_HEADER_BYTES);
  bytes.write(MAGIC, 0, 'latin1');
  bytes.writeUInt32LE(FORMAT, 8);
  bytes.writeUInt32LE(SEGMENT_HEADER_BYTES, 12);
  bytes.write(header.clusterId, 16, 'hex');
  writeU64(bytes, header.epoch.number, 32);
  bytes.write(header.epoch.id, 40, 'hex');
  writeU64(bytes, header.before.lsn + 1, 56);
  bytes.writeUInt32LE(header.before.chain, 64);
  writeU64(bytes, header.createdMs, 72);
  header.frameSalt.copy(bytes, 80);
  header.markSalt.copy(bytes, 88);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, CHECKED_BYTES)), CHECKED_BYTES);
  return bytes;
}

/** @throws ShiplogError `log-damaged`, naming `path` and what is wrong with the header. */
export function decodeSegmentHeader(bytes: Buffer, path: string): SegmentHeader {
  const damaged = (what: string): ShiplogError =>
    new ShiplogError('log-damaged', `${path}: ${what} in the segment header at offset 0; ${DAMAGE_REMEDY}`);
  if (bytes.length < SEGMENT_HEADER_BYTES) {
    throw damaged(`got ${bytes.length} bytes, expected ${SEGMENT_HEADER_BYTES}`);
  }
  if (bytes.toString('latin1', 0, 8) !== MAGIC) throw damaged('wrong magic');
  if (bytes.readUInt32LE(CHECKED_BYTES) !== crc32(bytes.subarray(0, CHECKED_BYTES))) {
    throw damaged('wrong checksum');
  }
  const version = bytes.readUInt32LE(8);
  if (version < 1 || version > FORMAT) {
    throw damaged(
      `got format version ${version}, this program reads up to ${FORMAT}: it needs a newer Shiplog`,
    );
  }
  const epochNumber = readU64(bytes, 32);
  const firstLsn = readU64(bytes, 56);
  const createdMs = readU64(bytes, 72);
  const isPlausible =
    bytes.readUInt32LE(12) === SEGMENT_HEADER_BYTES &&
    firstLsn >= 1 &&
    epochNumber >= 1 &&
    !Number.isNaN(createdMs) &&
    isZero(bytes, 68, 72) &&
    isZero(bytes, 96, CHECKED_BYTES);
  if (!isPlausible) throw damaged('a field out of range');
  return {
    clusterId: bytes.toString('hex', 16, 32),
    epoch: { number: epochNumber, id: bytes.toString('hex', 40, 56) },
    before: { lsn: firstLsn - 1, chain: bytes.readUInt32LE(64) },
    createdMs,
    frameSalt: Buffer.from(bytes.subarray(80, 88)),
    markSalt: Buffer.from(bytes.subarray(88, 96)),
  };
}
