/**
 * Encodes and decodes the body of `GET /wal`: log frames exactly as they are stored in a segment, with
 * control frames between them. storage/wal/FORMAT.md shows both layouts. Control frames change no data, so a
 * reader skips unknown kinds and fields.
 */
import { crc32 } from 'node:zlib';
import * as v from 'valibot';
import { CLOCK_CORRECTIONS, type ClockCorrections } from '../../protocol/clock-correction.ts';
import { ACK_BOUND, type AckBound } from '../../protocol/ack-bound.ts';
import type { ArchiveAnnouncement } from '../../protocol/archive-document.ts';
import type { DigestPoint } from '../../protocol/digest-point.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { ShiplogError, assert } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { ID, validated } from '../../base/schema.ts';
import { MEMBERS, type Member } from '../membership/member-list.ts';
import { LEASE_LENGTH, type StepGrant } from '../read-leases/step-lease.ts';
import {
  FRAME_HEADER_BYTES,
  FRAME_MAGIC,
  type FrameHeader,
  decodeFrameHeader,
  saltSeed,
} from '../../storage/wal/frame.ts';

const CONTROL_MAGIC = 0x4c525443; // "CTRL"
const CONTROL_HEADER_BYTES = 16;
const CONTROL_KINDS = [
  'salt',
  'hello',
  'heartbeat',
  'end',
  'members',
  'lease',
  'everywhere',
  'ack-bound',
  'early',
  'synced',
] as const;
type ControlKind = (typeof CONTROL_KINDS)[number];
/**
 * A heartbeat carries recent checksums of the primary's table. These constants limit the number of checksums
 * and the length of each one. The decoder drops the excess. Without the limits, a heartbeat could be too
 * large for a replica to relay.
 */
const DIGEST_COUNT_MAX = 256;
const DIGEST_LENGTH_MAX = 128;

export interface HelloFrame {
  readonly kind: 'hello';
  readonly streamId: string;
  readonly clusterId: string;
  readonly nodeId: string;
  readonly nodeName: string;
  readonly members: readonly Member[];
  /** Releases before 2.0.0 lack it, and a follower refuses them. */
  readonly writeLevel?: number;
}

/** Reports the primary's position. A replica relays the primary's last heartbeat to its own followers. */
export interface HeartbeatFrame {
  readonly kind: 'heartbeat';
  readonly lsn: number;
  readonly epoch: EpochRef;
  readonly wallMs: number;
  /** The current time on the primary's clock, as estimated by the replica that relays this heartbeat. */
  readonly timeMs?: number;
  /** The primary's clock corrections, if it has any. */
  readonly corrections?: ClockCorrections;
  /** The ids of the nodes that the heartbeat has passed through, from the primary to the sender. */
  readonly path: readonly string[];
  /**
   * The most recent checksums of the primary's table, each with its LSN. A replica compares them with its own
   * to detect a damaged table.
   */
  readonly digests?: readonly DigestPoint[];
  /**
   * True if the primary has recently had writes that waited for replicas. Replicas then store the log without
   * delay, instead of pausing to batch it.
   */
  readonly isAwaited?: boolean;
  /**
   * True if the primary grants read leases, which let a replica serve up-to-date reads for a limited time
   * (see `step-lease.ts`).
   */
  readonly keepsStep?: boolean;
  /**
   * A member of the cluster or the archive still needs the part of the log that follows this LSN. The
   * receiving replica must keep that part.
   */
  readonly neededAfterLsn?: number;
  /** It is absent if the primary has no archive. */
  readonly archive?: ArchiveAnnouncement;
  /** A hash of the primary's bounds for eviction. It is absent if the primary has none. */
  readonly boundsHash?: number;
  /**
   * The LSN through which every holder in the arbiter's record has the log, or -1 if that is not known. It is
   * absent if no other replica could take over. A replica does not relay it.
   */
  readonly heldLsn?: number | undefined;
  /** The sender's monotonic time, if it measures the round trip: see `Confirmation.echoMs`. */
  readonly sentMs?: number | undefined;
}

export type ControlFrame =
  | { readonly kind: 'salt'; readonly salt: string }
  | HelloFrame
  | HeartbeatFrame
  | { readonly kind: 'end'; readonly reason: string }
  | ({ readonly kind: 'lease' } & StepGrant)
  /** Tells a replica that all replicas with a read lease have applied the log through `lsn`. */
  | { readonly kind: 'everywhere'; readonly lsn: number; readonly heldLsn?: HeartbeatFrame['heldLsn'] }
  /** Carries the ack bound for the log frames from here on. A stream begins without one. */
  | { readonly kind: 'ack-bound'; readonly bound: AckBound | null }
  /** Says that the primary is still syncing the frames from here through `lsn`. */
  | { readonly kind: 'early'; readonly lsn: number }
  /** Says that the primary has synced the early group that ends at `lsn`. */
  | { readonly kind: 'synced'; readonly lsn: number }
  /**
   * Carries a changed member list, or the same one as a roll call. `listCount` is the list's sequence number
   * on this stream. The initial list, which is part of the hello frame, is number 1.
   */
  | { readonly kind: 'members'; readonly members: readonly Member[]; readonly listCount: number };

export type StreamRecord =
  | { readonly type: 'control'; readonly control: ControlFrame }
  | {
      readonly type: 'frame';
      readonly header: FrameHeader;
      /** The log frame's header and payload. The checksum is verified later, when the frame is appended. */
      readonly bytes: Buffer;
    };

const LSN_ONLY = /^\{"lsn":[1-9]\d{0,14}\}$/;
const INTEGER = v.pipe(v.number(), v.safeInteger());

const DIGESTS = v.pipe(
  v.array(v.object({ lsn: INTEGER, digest: v.string() })),
  v.transform((points) =>
    points.filter(({ digest }) => digest.length <= DIGEST_LENGTH_MAX).slice(-DIGEST_COUNT_MAX),
  ),
);

const ARCHIVE_TEXT_LENGTH_MAX = 1_024;
const ARCHIVE_TEXT = v.pipe(
  v.string(),
  v.transform((text) => text.slice(0, ARCHIVE_TEXT_LENGTH_MAX).replaceAll(/[^ -~]/g, '?')),
);
const ARCHIVE = v.object({
  url: ARCHIVE_TEXT,
  storedName: v.exactOptional(ARCHIVE_TEXT),
  gapBeforeLsn: v.exactOptional(INTEGER),
  keyIds: v.exactOptional(v.array(ARCHIVE_TEXT)),
});

type PayloadOf<Kind extends ControlKind> = Omit<Extract<ControlFrame, { kind: Kind }>, 'kind'>;

/**
 * Validates the JSON payload of each kind of control frame, and drops fields that a later release has added.
 */
const PAYLOADS: { readonly [Kind in ControlKind]: v.GenericSchema<unknown, PayloadOf<Kind>> } = {
  salt: v.object({ salt: v.pipe(v.string(), v.regex(/^[0-9a-f]{16}$/)) }),
  hello: v.object({
    streamId: ID,
    clusterId: ID,
    nodeId: ID,
    nodeName: v.string(),
    members: MEMBERS,
    writeLevel: v.exactOptional(INTEGER),
  }),
  heartbeat: v.object({
    lsn: INTEGER,
    epoch: v.object({ number: INTEGER, id: ID }),
    wallMs: INTEGER,
    path: v.pipe(v.array(ID), v.maxLength(LIMITS.membersMax)),
    timeMs: v.exactOptional(INTEGER),
    corrections: v.exactOptional(CLOCK_CORRECTIONS),
    digests: v.exactOptional(DIGESTS),
    isAwaited: v.exactOptional(v.boolean()),
    keepsStep: v.exactOptional(v.boolean()),
    neededAfterLsn: v.exactOptional(INTEGER),
    archive: v.exactOptional(ARCHIVE),
    boundsHash: v.exactOptional(INTEGER),
    heldLsn: v.exactOptional(INTEGER),
    sentMs: v.exactOptional(INTEGER),
  }),
  end: v.object({ reason: v.string() }),
  members: v.object({ members: MEMBERS, listCount: INTEGER }),
  lease: v.object({ ask: INTEGER, lsn: INTEGER, leaseMs: v.exactOptional(LEASE_LENGTH) }),
  everywhere: v.object({ lsn: INTEGER, heldLsn: v.exactOptional(INTEGER) }),
  'ack-bound': v.object({ bound: v.nullable(ACK_BOUND) }),
  early: v.object({ lsn: INTEGER }),
  synced: v.object({ lsn: INTEGER }),
};

export function encodeControl(control: ControlFrame): Buffer {
  const payload = payloadOf(control);
  const payloadBytes = Buffer.byteLength(payload);
  assert(payloadBytes <= LIMITS.controlPayloadBytesMax, 'a control frame is within its limit');
  const bytes = Buffer.allocUnsafe(CONTROL_HEADER_BYTES + payloadBytes);
  bytes.writeUInt32LE(CONTROL_MAGIC, 0);
  bytes.writeUInt32LE(CONTROL_KINDS.indexOf(control.kind) + 1, 4);
  bytes.writeUInt32LE(payloadBytes, 8);
  bytes.writeUInt32LE(crc32(payload, crc32(bytes.subarray(0, 12))), 12);
  bytes.write(payload, CONTROL_HEADER_BYTES);
  return bytes;
}

function payloadOf(control: ControlFrame): string {
  if (control.kind === 'early' || control.kind === 'synced') return `{"lsn":${control.lsn}}`;
  return JSON.stringify({ ...control, kind: undefined });
}

/** Splits a byte stream into records. A chunk may end anywhere within a record. */
export class StreamDecoder {
  #seed: number | undefined;
  /** Buffers the start of a record that has not arrived completely. */
  #partial: Buffer = Buffer.alloc(0);
  #partialFilled = 0;

  /**
   * Yields the records that this chunk completes. Lengths are checked before any memory is allocated.
   * @throws ShiplogError `peer-protocol` at the first invalid record.
   */
  *push(chunk: Buffer): Generator<StreamRecord> {
    let at = 0;
    while (at < chunk.length) {
      if (this.#partialFilled === 0) {
        const size = this.#recordSize(chunk, at);
        if (size !== undefined && chunk.length - at >= size) {
          const record = this.#decode(chunk.subarray(at, at + size));
          if (record !== undefined) yield record;
          at += size;
          continue;
        }
      }
      at += this.#buffer(chunk.subarray(at));
      const size = this.#recordSize(this.#partial.subarray(0, this.#partialFilled), 0);
      if (size !== undefined && this.#partialFilled === size) {
        const record = this.#decode(this.#partial.subarray(0, size));
        this.#partial = Buffer.alloc(0);
        this.#partialFilled = 0;
        if (record !== undefined) yield record;
      }
    }
  }

  /**
   * Adds bytes from `chunk` to the partly received record. If the record's header is incomplete, the call
   * copies no further than the end of the header. Otherwise it copies no further than the end of the record.
   * @returns the number of bytes consumed.
   */
  #buffer(chunk: Buffer): number {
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

  /** Returns the size of the record at offset `at`, or undefined if its header is incomplete. */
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

  /** Returns undefined for a control frame of an unknown kind. */
  #decode(record: Buffer): StreamRecord | undefined {
    if (record.readUInt32LE(0) === FRAME_MAGIC) {
      return { type: 'frame', header: this.#frameHeader(record, 0), bytes: record };
    }
    const payload = record.subarray(CONTROL_HEADER_BYTES);
    if (crc32(payload, crc32(record.subarray(0, 12))) !== record.readUInt32LE(12)) {
      throw protocolError('a control frame with a wrong checksum');
    }
    const kind = CONTROL_KINDS[record[4]! - 1];
    if (kind === undefined) return undefined;
    const control = parseControl(kind, payload.toString('utf8'));
    if (control.kind === 'salt') this.#seed = saltSeed(Buffer.from(control.salt, 'hex'));
    return { type: 'control', control };
  }
}

function parseControl(kind: ControlKind, payload: string): ControlFrame {
  // Each write brings these two frames, so their usual form skips the parser and the schema.
  if ((kind === 'early' || kind === 'synced') && LSN_ONLY.test(payload)) {
    return { kind, lsn: Number(payload.slice('{"lsn":'.length, -1)) };
  }
  let content: unknown;
  try {
    content = JSON.parse(payload);
  } catch (error) {
    throw protocolError(`a ${kind} control frame that is not JSON`, error);
  }
  if (content === null) throw protocolError(`a ${kind} control frame that is not JSON with members`);
  const fields = validated<object>(PAYLOADS[kind], content);
  if (fields === undefined) throw protocolError(`a ${kind} control frame with missing or wrong members`);
  return { kind, ...fields } as ControlFrame;
}

function protocolError(what: string, cause?: unknown): ShiplogError {
  return new ShiplogError('peer-protocol', `the peer sent ${what}`, { cause });
}
