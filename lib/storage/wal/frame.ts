/**
 * Encodes and decodes frames. A frame holds one batch, and a chain checksum that covers the frame and all
 * frames before it. FORMAT.md shows the layout.
 */
import { crc32 } from 'node:zlib';
import { assert } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { readU64, writeU64 } from '../../base/integers.ts';

export const FRAME_HEADER_BYTES = 48;
export const FRAME_MAGIC = 0x4d415246; // "FRAM"
const CHAINED_BYTES = 40;
const CHECKED_BYTES = 44;

export interface FrameHeader {
  readonly payloadBytes: number;
  readonly firstLsn: number;
  readonly operationCount: number;
  readonly epochNumber: number;
  readonly wallMs: number;
  /** The chain checksum of the log up to and including this frame. */
  readonly chain: number;
}

/**
 * Returns the CRC-32 of a segment's salt, which is the initial value for the segment's header checksums.
 * Callers compute it once per segment or stream.
 */
export function saltSeed(salt: Uint8Array): number {
  return crc32(salt);
}

export function lastLsnOf(header: FrameHeader): number {
  return header.firstLsn + header.operationCount - 1;
}

export interface FrameContent {
  readonly firstLsn: number;
  readonly epochNumber: number;
  readonly wallMs: number;
  readonly operationCount: number;
  /** The frame's payload is the concatenation of these buffers. */
  readonly payloads: readonly Buffer[];
}

/**
 * Writes a frame into `target` at `offset`.
 * @returns the offset after the frame, and the log's chain checksum including the frame.
 */
export function encodeFrame(
  frame: FrameContent,
  target: Buffer,
  offset: number,
  before: { readonly chain: number; readonly seed: number },
): { end: number; chain: number } {
  let end = offset + FRAME_HEADER_BYTES;
  for (const payload of frame.payloads) end += payload.copy(target, end);
  const payloadBytes = end - offset - FRAME_HEADER_BYTES;
  assert(payloadBytes <= LIMITS.framePayloadBytesMax, `frame of ${payloadBytes} bytes`);
  target.writeUInt32LE(FRAME_MAGIC, offset);
  target.writeUInt32LE(payloadBytes, offset + 4);
  writeU64(target, frame.firstLsn, offset + 8);
  target.writeUInt32LE(frame.operationCount, offset + 16);
  target.writeUInt32LE(0, offset + 20);
  writeU64(target, frame.epochNumber, offset + 24);
  writeU64(target, frame.wallMs, offset + 32);
  const chain = crc32(
    target.subarray(offset + FRAME_HEADER_BYTES, end),
    crc32(target.subarray(offset, offset + CHAINED_BYTES), before.chain),
  );
  target.writeUInt32LE(chain, offset + 40);
  sealFrameHeader(target, offset, before.seed);
  return { end, chain };
}

/**
 * Writes the checksum of a frame header. The checksum depends on the segment's random salt, so it is the only
 * field of a frame that differs between nodes.
 */
export function sealFrameHeader(target: Buffer, offset: number, seed: number): void {
  target.writeUInt32LE(crc32(target.subarray(offset, offset + CHECKED_BYTES), seed), offset + CHECKED_BYTES);
}

/** Decodes the frame header at `offset`. Returns undefined if its magic, checksum or bounds are wrong. */
export function decodeFrameHeader(source: Buffer, offset: number, seed: number): FrameHeader | undefined {
  if (source.readUInt32LE(offset) !== FRAME_MAGIC) return undefined;
  const checksum = crc32(source.subarray(offset, offset + CHECKED_BYTES), seed);
  if (source.readUInt32LE(offset + CHECKED_BYTES) !== checksum) return undefined;
  const header: FrameHeader = {
    payloadBytes: source.readUInt32LE(offset + 4),
    firstLsn: readU64(source, offset + 8),
    operationCount: source.readUInt32LE(offset + 16),
    epochNumber: readU64(source, offset + 24),
    wallMs: readU64(source, offset + 32),
    chain: source.readUInt32LE(offset + 40),
  };
  // Check the bounds of the fields even though the checksum matches: a hostile peer can compute checksums
  // too.
  const isWithinBounds =
    header.payloadBytes >= 8 &&
    header.payloadBytes <= LIMITS.framePayloadBytesMax &&
    header.firstLsn >= 1 &&
    header.operationCount >= 1 &&
    header.operationCount <= LIMITS.frameOperationsMax &&
    header.operationCount * 8 <= header.payloadBytes &&
    Number.isSafeInteger(header.firstLsn + header.operationCount) &&
    header.epochNumber >= 1 &&
    !Number.isNaN(header.wallMs) &&
    source.readUInt32LE(offset + 20) === 0;
  return isWithinBounds ? header : undefined;
}

/** Returns the chain checksum after a complete frame, given as header and payload in one buffer. */
export function chainOfFrame(frame: Buffer, chainBefore: number): number {
  return crc32(frame.subarray(FRAME_HEADER_BYTES), chainOverHeader(frame, 0, chainBefore));
}

/**
 * Extends the log's chain checksum over a frame's header. The caller extends the result over the payload with
 * `crc32(payload, …)`.
 */
export function chainOverHeader(source: Buffer, offset: number, chainBefore: number): number {
  return crc32(source.subarray(offset, offset + CHAINED_BYTES), chainBefore);
}
