/**
 * What flows over `GET /wal`: frames as they stand in a segment, and control frames between them.
 * storage/wal/FORMAT.md draws both. Control frames change no data, so what a reader doesn't know in them,
 * it passes over.
 */
import { crc32 } from 'node:zlib';
import type { DigestPoint } from '../../protocol/digest-point.ts';
import { type EpochRef, isEpochRef } from '../../protocol/epoch-history.ts';
import { ShiplogError, assert, unreachable } from '../../base/errors.ts';
import { isId } from '../../base/id.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Member, parseMembers } from '../membership/member-list.ts';
import type { StepGrant } from '../step/step-lease.ts';
import {
  FRAME_HEADER_BYTES,
  FRAME_MAGIC,
  type FrameHeader,
  decodeFrameHeader,
  saltSeed,
} from '../../storage/wal/frame.ts';

const CONTROL_MAGIC = 0x4c525443; // "CTRL"
const CONTROL_HEADER_BYTES = 16;
const CONTROL_KINDS = ['salt', 'hello', 'heartbeat', 'end', 'members', 'lease', 'everywhere'] as const;
type ControlKind = (typeof CONTROL_KINDS)[number];
/** A replica sends the digests of a heartbeat on, so they must stay far below the size of a frame. */
const DIGEST_COUNT_MAX = 256;
const DIGEST_LENGTH_MAX = 128;

type Fields = Readonly<Record<string, unknown>>;

export interface HelloFrame {
  readonly kind: 'hello';
  readonly streamId: string;
  readonly clusterId: string;
  readonly nodeId: string;
  readonly nodeName: string;
  readonly members: readonly Member[];
}

/** Where the primary itself is, also when a replica sends it on. */
export interface HeartbeatFrame {
  readonly kind: 'heartbeat';
  readonly lsn: number;
  readonly epoch: EpochRef;
  readonly wallMs: number;
  /**
   * Of a replica, which repeats the primary's last words: the time of the cluster by now. Nodes of 0.6 don't
   * say.
   */
  readonly timeMs?: number;
  /** Node ids from the primary to the sender. */
  readonly path: readonly string[];
  /** Of the primary's table, the last ones. Nodes of 0.2 don't say any. */
  readonly digests?: readonly DigestPoint[];
  /** Have clients of the primary waited for replicas lately? Nodes of 0.2 don't say. */
  readonly isAwaited?: boolean;
  /** Do replicas get leases? See `step-lease`. Nodes of 0.7 don't say. */
  readonly keepsStep?: boolean;
  /** The LSN after which a member still needs the log. Nodes of 0.3 don't say. */
  readonly neededAfterLsn?: number;
}

export type ControlFrame =
  | { readonly kind: 'salt'; readonly salt: string }
  | HelloFrame
  | HeartbeatFrame
  | { readonly kind: 'end'; readonly reason: string }
  | ({ readonly kind: 'lease' } & StepGrant)
  /** Up to `lsn`, all replicas in step show the log. */
  | { readonly kind: 'everywhere'; readonly lsn: number }
  /** `listCount`: which list of this stream it is; that of the hello is the first. Nodes of 0.3 don't say. */
  | { readonly kind: 'members'; readonly members: readonly Member[]; readonly listCount?: number };

export type StreamRecord =
  | { readonly type: 'control'; readonly control: ControlFrame }
  | {
      readonly type: 'frame';
      readonly header: FrameHeader;
      /** Header and payload. The chain is not verified here: the log does it before it appends. */
      readonly bytes: Buffer;
    };

export function encodeControl(control: ControlFrame): Buffer {
  const { kind, ...content } = control;
  const payload = Buffer.from(JSON.stringify(content));
  assert(payload.length <= LIMITS.controlPayloadBytesMax, `control frame of ${payload.length} bytes`);
  const bytes = Buffer.alloc(CONTROL_HEADER_BYTES + payload.length);
  bytes.writeUInt32LE(CONTROL_MAGIC, 0);
  bytes[4] = CONTROL_KINDS.indexOf(kind) + 1;
  bytes.writeUInt32LE(payload.length, 8);
  bytes.writeUInt32LE(crc32(payload, crc32(bytes.subarray(0, 12))), 12);
  payload.copy(bytes, CONTROL_HEADER_BYTES);
  return bytes;
}

/** Cuts a stream of bytes into records, however the bytes are split. */
export class StreamDecoder {
  #seed: number | undefined;
  /** Bytes of a record that is not complete yet. */
  #partial: Buffer = Buffer.alloc(0);
  #partialFilled = 0;

  /**
   * Takes bytes and yields the records that they complete.
   * @throws ShiplogError `peer-protocol` at the first byte that does not fit; lengths are bounded before
   * anything is allocated.
   */
  *push(chunk: Buffer): Generator<StreamRecord> {
    let at = 0;
    while (at < chunk.length) {
      if (this.#partialFilled === 0) {
        const size = this.#recordSize(chunk, at);
        if (size !== undefined && chunk.length - at >= size) {
          yield* this.#decode(chunk.subarray(at, at + size));
          at += size;
          continue;
        }
      }
      at += this.#keep(chunk.subarray(at));
      const size = this.#recordSize(this.#partial.subarray(0, this.#partialFilled), 0);
      if (size !== undefined && this.#partialFilled === size) {
        const record = this.#partial.subarray(0, size);
        this.#partial = Buffer.alloc(0);
        this.#partialFilled = 0;
        yield* this.#decode(record);
      }
    }
  }

  /**
   * Copies what is missing for the next decision: first a header, then the rest.
   * @returns bytes taken.
   */
  #keep(chunk: Buffer): number {
    const wanted =
      this.#recordSize(this.#partial.subarray(0, this.#partialFilled), 0) ?? this.#headerSize(chunk);
    if (this.#partial.length < wanted) {
      const larger = Buffer.allocUnsafeSlow(wanted);
      this.#partial.copy(larger, 0, 0, this.#partialFilled);
      this.#partial = larger;
    }
    const count = Math.min(chunk.length, wanted - this.#partialFilled);
    chunk.copy(this.#partial, this.#partialFilled, 0, count);
    this.#partialFilled += count;
    return count;
  }

  #headerSize(chunk: Buffer): number {
    const first = this.#partialFilled > 0 ? this.#partial : chunk;
    const available = this.#partialFilled > 0 ? this.#partialFilled : chunk.length;
    if (available < 4) return 4;
    return first.readUInt32LE(0) === CONTROL_MAGIC ? CONTROL_HEADER_BYTES : FRAME_HEADER_BYTES;
  }

  /** Size of the record at `at`, or undefined while its header is not complete. */
  #recordSize(source: Buffer, at: number): number | undefined {
    const available = source.length - at;
    if (available < 4) return undefined;
    const magic = source.readUInt32LE(at);
    if (magic === CONTROL_MAGIC) {
      if (available < CONTROL_HEADER_BYTES) return undefined;
      const payloadBytes = source.readUInt32LE(at + 8);
      if (payloadBytes > LIMITS.controlPayloadBytesMax) {
        throw protocolError(`a control frame of ${payloadBytes} bytes`);
      }
      return CONTROL_HEADER_BYTES + payloadBytes;
    }
    if (magic !== FRAME_MAGIC) throw protocolError(`a record that begins with 0x${magic.toString(16)}`);
    if (available < FRAME_HEADER_BYTES) return undefined;
    return FRAME_HEADER_BYTES + this.#frameHeader(source, at).payloadBytes;
  }

  #frameHeader(source: Buffer, at: number): FrameHeader {
    if (this.#seed === undefined) throw protocolError('a frame before any salt');
    const header = decodeFrameHeader(source, at, this.#seed);
    if (header === undefined) throw protocolError('a frame header with a wrong checksum');
    return header;
  }

  *#decode(record: Buffer): Generator<StreamRecord> {
    if (record.readUInt32LE(0) === FRAME_MAGIC) {
      yield { type: 'frame', header: this.#frameHeader(record, 0), bytes: record };
      return;
    }
    const payload = record.subarray(CONTROL_HEADER_BYTES);
    if (crc32(payload, crc32(record.subarray(0, 12))) !== record.readUInt32LE(12)) {
      throw protocolError('a control frame with a wrong checksum');
    }
    const kind = CONTROL_KINDS[record[4]! - 1];
    if (kind === undefined) return;
    const control = parseControl(kind, payload);
    if (control.kind === 'salt') this.#seed = saltSeed(Buffer.from(control.salt, 'hex'));
    yield { type: 'control', control };
  }
}

function parseControl(kind: ControlKind, payload: Buffer): ControlFrame {
  let content: unknown;
  try {
    content = JSON.parse(payload.toString('utf8'));
  } catch (error) {
    throw protocolError(`a ${kind} control frame that is not JSON`, error);
  }
  if (content === null) throw protocolError(`a ${kind} control frame that is not JSON with members`);
  const control = copyKnownFields(kind, content as Fields);
  if (control === undefined) throw protocolError(`a ${kind} control frame with missing or wrong members`);
  return control;
}

/**
 * Leaves out what a later release has added.
 * @returns undefined if a known field is missing or wrong.
 */
function copyKnownFields(kind: ControlKind, fields: Fields): ControlFrame | undefined {
  switch (kind) {
    case 'salt': {
      const { salt } = fields;
      return typeof salt === 'string' && /^[0-9a-f]{16}$/.test(salt) ? { kind, salt } : undefined;
    }
    case 'hello':
      return copyHello(fields);
    case 'heartbeat':
      return copyHeartbeat(fields);
    case 'end': {
      const { reason } = fields;
      return typeof reason === 'string' ? { kind, reason } : undefined;
    }
    case 'lease': {
      const { ask, lsn } = fields;
      return isInteger(ask) && isInteger(lsn) ? { kind, ask, lsn } : undefined;
    }
    case 'everywhere': {
      const { lsn } = fields;
      return isInteger(lsn) ? { kind, lsn } : undefined;
    }
    case 'members': {
      const { listCount } = fields;
      const members = parseMembers(fields['members']);
      if (members === undefined || !isOptionalInteger(listCount)) return undefined;
      return { kind, members, ...(listCount !== undefined && { listCount }) };
    }
    default:
      return unreachable(kind);
  }
}

function copyHello(fields: Fields): HelloFrame | undefined {
  const { streamId, clusterId, nodeId, nodeName } = fields;
  const members = parseMembers(fields['members']);
  if (!isId(streamId) || !isId(clusterId) || !isId(nodeId)) return undefined;
  if (typeof nodeName !== 'string' || members === undefined) return undefined;
  return { kind: 'hello', streamId, clusterId, nodeId, nodeName, members };
}

function copyHeartbeat(fields: Fields): HeartbeatFrame | undefined {
  const { lsn, epoch, wallMs, timeMs, path, digests, isAwaited, keepsStep, neededAfterLsn } = fields;
  if (!isInteger(lsn) || !isEpochRef(epoch) || !isInteger(wallMs) || !isPath(path)) return undefined;
  if (!isOptionalInteger(timeMs) || !isOptionalInteger(neededAfterLsn)) return undefined;
  if (!isOptionalBoolean(isAwaited) || !isOptionalBoolean(keepsStep)) return undefined;
  if (digests !== undefined && !isDigestList(digests)) return undefined;
  return {
    kind: 'heartbeat',
    lsn,
    epoch: { number: epoch.number, id: epoch.id },
    wallMs,
    path,
    ...(timeMs !== undefined && { timeMs }),
    ...(digests !== undefined && { digests: copyDigests(digests) }),
    ...(isAwaited !== undefined && { isAwaited }),
    ...(keepsStep !== undefined && { keepsStep }),
    ...(neededAfterLsn !== undefined && { neededAfterLsn }),
  };
}

function copyDigests(points: readonly DigestPoint[]): readonly DigestPoint[] {
  return points
    .filter(({ digest }) => digest.length <= DIGEST_LENGTH_MAX)
    .slice(-DIGEST_COUNT_MAX)
    .map(({ lsn, digest }) => ({ lsn, digest }));
}

function isInteger(value: unknown): value is number {
  return Number.isSafeInteger(value);
}

function isOptionalInteger(value: unknown): value is number | undefined {
  return value === undefined || isInteger(value);
}

function isOptionalBoolean(value: unknown): value is boolean | undefined {
  return value === undefined || typeof value === 'boolean';
}

/** Each node adds itself before it sends it on. */
function isPath(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.length <= LIMITS.membersMax && value.every(isId);
}

function isDigestList(value: unknown): value is readonly DigestPoint[] {
  const isPoint = (each: Partial<DigestPoint> | null): boolean =>
    isInteger(each?.lsn) && typeof each.digest === 'string';
  return Array.isArray(value) && value.every(isPoint);
}

function protocolError(what: string, cause?: unknown): ShiplogError {
  return new ShiplogError('peer-protocol', `the peer sent ${what}`, { cause });
}
