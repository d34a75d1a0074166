/**
 * Encodes and decodes the body of `POST /peer/confirm`. A replica sends a line whenever it has made more of
 * the log durable. It also sends one periodically, as a sign of life.
 *
 * A line is `<CRC-32 of the JSON> <JSON>`. The checksum matters: a corrupted LSN could make the primary
 * acknowledge a write that the replica does not have.
 *
 * Most confirmations differ from the last one only in their LSN. They are
 * short lines: `<CRC-32> <LSN>`. Such a line says that the replica has stored and applied that LSN, and that
 * its state is otherwise that of the last full line. Its checksum continues the checksum of that line.
 */
import { crc32 } from 'node:zlib';
import * as v from 'valibot';
import { ShiplogError } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import { LineSplitter } from '../../base/line-splitter.ts';
import { validated } from '../../base/schema.ts';
import type { Confirmation } from '../membership/follower.ts';
import { LEASE_LENGTH } from '../read-leases/step-lease.ts';

const LINE_BYTES_MAX = 1024;

const INTEGER = v.pipe(v.number(), v.safeInteger());

const WIRE_CONFIRMATION = v.object({
  epoch: v.string(),
  durable: INTEGER,
  applied: INTEGER,
  ready: v.boolean(),
  members: v.optional(v.string()),
  lists: v.optional(INTEGER),
  ask: v.optional(INTEGER),
  granted: v.optional(INTEGER),
  leaseMsMax: v.optional(LEASE_LENGTH),
  clockAheadMs: v.optional(v.pipe(v.number(), v.safeInteger())),
  echoMs: v.optional(INTEGER),
  table: v.optional(v.object({ isSound: v.boolean(), lsn: INTEGER })),
});

const SHORT_TEXT = /^\d{1,15}$/;

/** The last full line of a stream, to which short lines refer. */
interface FullLine {
  readonly confirmation: Confirmation;
  readonly checksum: number;
}

/** Encodes the confirmations of one stream. */
export class ConfirmationEncoder {
  #full: FullLine | undefined;

  encode(confirmation: Confirmation): Buffer {
    if (this.#full !== undefined && isOnlyProgress(confirmation, this.#full.confirmation)) {
      const text = String(confirmation.durableLsn);
      return lineOf(crc32(text, this.#full.checksum), text);
    }
    const text = jsonOf(confirmation);
    const checksum = crc32(text);
    this.#full = { confirmation, checksum };
    return lineOf(checksum, text);
  }
}

function isOnlyProgress(next: Confirmation, full: Confirmation): boolean {
  return (
    next.appliedLsn === next.durableLsn &&
    (next.leaseRequest ?? next.receivedGrant ?? next.leaseMsMax ?? next.echoMs) === undefined &&
    next.epochId === full.epochId &&
    next.isReady === full.isReady &&
    next.listCount === full.listCount &&
    next.clockAheadMs === full.clockAheadMs &&
    next.table?.isSound === full.table?.isSound &&
    next.table?.lsn === full.table?.lsn
  );
}

function jsonOf(confirmation: Confirmation): string {
  return JSON.stringify({
    epoch: confirmation.epochId,
    durable: confirmation.durableLsn,
    applied: confirmation.appliedLsn,
    ready: confirmation.isReady,
    // Release 2.0 ignores this field, but refuses a line without it.
    members: '',
    lists: confirmation.listCount,
    ask: confirmation.leaseRequest,
    granted: confirmation.receivedGrant,
    leaseMsMax: confirmation.leaseMsMax,
    clockAheadMs: confirmation.clockAheadMs,
    echoMs: confirmation.echoMs,
    table: confirmation.table,
  } satisfies v.InferInput<typeof WIRE_CONFIRMATION>);
}

function lineOf(checksum: number, text: string): Buffer {
  return Buffer.from(`${hex32(checksum)} ${text}\n`);
}

/** Decodes confirmations from chunks that may end in the middle of a line. */
export class ConfirmationDecoder {
  readonly #splitter = new LineSplitter({
    lineBytesMax: LINE_BYTES_MAX,
    tooLong: () => new ShiplogError('bad-request', 'a confirmation is too long'),
  });
  #full: FullLine | undefined;

  /**
   * Yields a confirmation for each line that `chunk` completes.
   * @throws ShiplogError `bad-request` at the first line that is not a valid confirmation.
   */
  *push(chunk: Uint8Array): Generator<Confirmation> {
    for (const line of this.#splitter.lines(chunk)) yield this.#parse(line.toString('latin1'));
  }

  #parse(line: string): Confirmation {
    const text = line.slice(9);
    const full = SHORT_TEXT.test(text) ? this.#full : undefined;
    const checksum = crc32(text, full?.checksum);
    const isIntact = line.startsWith(hex32(checksum));
    if (isIntact && full !== undefined) return progressOf(Number(text), full.confirmation);
    const wire = isIntact ? validated(WIRE_CONFIRMATION, parseJson(text)) : undefined;
    if (wire === undefined) {
      throw new ShiplogError('bad-request', `not a confirmation: ${line.slice(0, 100)}`);
    }
    this.#full = { confirmation: confirmationOf(wire), checksum };
    return this.#full.confirmation;
  }
}

function progressOf(
  lsn: number,
  { epochId, isReady, listCount, clockAheadMs, table }: Confirmation,
): Confirmation {
  return { epochId, durableLsn: lsn, appliedLsn: lsn, isReady, listCount, clockAheadMs, table };
}

function confirmationOf(wire: v.InferOutput<typeof WIRE_CONFIRMATION>): Confirmation {
  return {
    epochId: wire.epoch,
    durableLsn: wire.durable,
    appliedLsn: wire.applied,
    isReady: wire.ready,
    listCount: wire.lists,
    leaseRequest: wire.ask,
    receivedGrant: wire.granted,
    leaseMsMax: wire.leaseMsMax,
    clockAheadMs: wire.clockAheadMs,
    echoMs: wire.echoMs,
    table: wire.table,
  };
}

/** Parses JSON. Returns undefined if the text is not valid JSON. */
function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
