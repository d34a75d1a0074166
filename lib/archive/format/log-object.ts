/** Encodes and decodes log objects. A log object holds consecutive whole frames of one epoch. */
import { assert, ShiplogError } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { checkOperations, operationCount, OperationFormatError } from '../../protocol/operation-codec.ts';
import type { Batch } from '../../protocol/operation.ts';
import { renewedBytesOf } from '../../protocol/renewal.ts';
import {
  chainOfFrame,
  decodeFrameHeader,
  encodeFrame,
  FRAME_HEADER_BYTES,
  lastLsnOf,
} from '../../storage/wal/frame.ts';
import { packBinary, unpackBinary } from './envelope.ts';
import { damagedObject } from './object-errors.ts';
import { type EncodedObject, logName, type LogObject, type LogRef } from './object-names.ts';

const CHAIN_BYTES = 4;
/** The frames of an archive have no salt, so their bytes don't depend on the node that uploads them. */
const NO_SALT = 0;

export interface LogContent {
  /** The chain before the first batch. */
  readonly chainBefore: number;
  readonly batches: readonly Batch[];
}

/** Returns how much a batch adds to an object's content. Compare the sum with `CONTENT_BYTES_TARGET`. */
export function contentBytesOf(batch: Batch): number {
  return FRAME_HEADER_BYTES + batch.payload.length;
}

/** Returns how much a restore may have to write for a batch, including the values that renewals leave out. */
export function replayBytesOf(batch: Batch): number {
  return contentBytesOf(batch) + renewedBytesOf(batch.payload);
}

export function contentBytesOfAll(batches: readonly Batch[]): number {
  return batches.reduce((sum, batch) => sum + contentBytesOf(batch), 0);
}

/** Encodes one log object batch by batch, so that a caller can spread the work over several turns. */
export class LogEncoder {
  readonly #clusterId: string;
  readonly #epoch: EpochRef;
  #content: Buffer;
  #written: { readonly end: number; readonly chain: number };
  #ref: LogRef | undefined;
  #replayBytes = 0;

  /** @param scratch the encoder uses this buffer until `finish`, or a larger one if the frames don't fit. */
  constructor(clusterId: string, epoch: EpochRef, chainBefore: number, scratch: Buffer) {
    this.#clusterId = clusterId;
    this.#epoch = epoch;
    this.#content = scratch;
    this.#written = { end: this.#content.writeUInt32LE(chainBefore), chain: chainBefore };
  }

  /** The size of the frames so far, before compression. */
  get contentBytes(): number {
    return this.#written.end - CHAIN_BYTES;
  }

  /** The sum of `replayBytesOf` over the frames so far. */
  get replayBytes(): number {
    return this.#replayBytes;
  }

  /** @throws ShiplogError `log-damaged` if the batch does not continue the chain. */
  add(batch: Batch): void {
    const { firstLsn, epochNumber, wallMs, payload } = batch;
    assert(
      epochNumber === this.#epoch.number,
      `a batch of epoch ${epochNumber} in epoch ${this.#epoch.number}`,
    );
    const { end, chain } = this.#written;
    this.#reserve(end + contentBytesOf(batch));
    this.#written = encodeFrame(
      { firstLsn, epochNumber, wallMs, operationCount: operationCount(batch), payloads: [payload] },
      this.#content,
      end,
      { chain, seed: NO_SALT },
    );
    if (this.#written.chain !== batch.chain) {
      throw new ShiplogError(
        'log-damaged',
        `the frame at LSN ${firstLsn} gives the chain ${hex32(this.#written.chain)}, expected ${hex32(batch.chain)}`,
      );
    }
    this.#replayBytes += replayBytesOf(batch);
    this.#ref = extendedRef(this.#ref, this.#epoch, batch);
  }

  get content(): Buffer {
    return this.#content.subarray(0, this.#written.end);
  }

  /** Returns the object, which must have at least one frame. `compressed` is the compressed `content`. */
  finish(compressed: Buffer): EncodedObject & LogObject {
    const clusterId = this.#clusterId;
    const ref = this.#ref;
    assert(ref !== undefined, 'a log object has a batch');
    const body = packBinary('SHIPLOGL', this.content, compressed);
    return { kind: 'log', name: logName(clusterId, ref), sizeBytes: body.length, clusterId, ...ref, body };
  }

  #reserve(sizeBytes: number): void {
    if (sizeBytes <= this.#content.length) return;
    this.#content = Buffer.concat([this.content], Math.max(sizeBytes, 2 * this.#content.length));
  }
}

/**
 * Decodes a log object, and checks its frames against each other and against its name.
 * @throws ShiplogError `archive-damaged`.
 */
export function decodeLogObject(object: LogObject, body: Buffer): LogContent {
  const { name, clusterId, epoch } = object;
  const content = unpackBinary('SHIPLOGL', name, body);
  if (content.length <= CHAIN_BYTES) throw damagedObject(name, 'it holds no frame');
  const chainBefore = content.readUInt32LE(0);
  const batches: Batch[] = [];
  let ref: LogRef | undefined;
  for (let offset = CHAIN_BYTES; offset < content.length;) {
    const batch = decodeBatch(name, content.subarray(offset), batches.at(-1)?.chain ?? chainBefore);
    batches.push(batch);
    ref = extendedRef(ref, epoch, batch);
    offset += contentBytesOf(batch);
  }
  const ownName = logName(clusterId, ref!);
  if (ownName !== name) throw damagedObject(name, `it has the content of ${ownName}`);
  return { chainBefore, batches };
}

function decodeBatch(name: string, bytes: Buffer, chainBefore: number): Batch {
  const header = bytes.length < FRAME_HEADER_BYTES ? undefined : decodeFrameHeader(bytes, 0, NO_SALT);
  if (header === undefined) throw damagedObject(name, "a frame's header is invalid");
  const { firstLsn, epochNumber, wallMs, chain } = header;
  const frame = bytes.subarray(0, FRAME_HEADER_BYTES + header.payloadBytes);
  if (chainOfFrame(frame, chainBefore) !== chain) {
    throw damagedObject(name, `the frame at LSN ${firstLsn} does not match its chain`);
  }
  const payload = frame.subarray(FRAME_HEADER_BYTES);
  try {
    checkOperations(payload, header.operationCount);
  } catch (error) {
    if (!(error instanceof OperationFormatError)) throw error;
    const reason = `the frame at LSN ${firstLsn} is invalid, or from a newer Shiplog (${error.message})`;
    throw damagedObject(name, reason, error);
  }
  return { firstLsn, lastLsn: lastLsnOf(header), epochNumber, wallMs, chain, payload };
}

/** Describes an object that has the frames of `ref`, if any, and then `batch`. */
function extendedRef(ref: LogRef | undefined, epoch: EpochRef, batch: Batch): LogRef {
  return {
    epoch: ref?.epoch ?? { number: epoch.number, id: epoch.id },
    firstLsn: ref?.firstLsn ?? batch.firstLsn,
    lastLsn: batch.lastLsn,
    chain: batch.chain,
    wallMs: Math.max(ref?.wallMs ?? 0, batch.wallMs),
  };
}
