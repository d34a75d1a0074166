/**
 * What a replica says to its upstream, in the body of `POST /peer/confirm`: a line for each group that is
 * durable there, and one now and then as a sign of life. `<crc32 of what follows> <JSON>`: acknowledged
 * writes rest on these digits.
 */
import { crc32 } from 'node:zlib';
import type { TableFinding } from '../../protocol/digest-point.ts';
import { ShiplogError } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';

export interface Confirmation {
  readonly epochId: string;
  readonly durableLsn: number;
  readonly appliedLsn: number;
  /** False while it has no consistent state: it then counts for no acknowledgement. */
  readonly isReady: boolean;
  /**
   * Digest of the list of members that is on its disk; empty where it keeps none. All that nodes up to 0.3
   * say of it.
   */
  readonly membersDigest: string;
  /**
   * How many lists of members have come on this stream, where the last of them is on its disk; 0 where it is
   * not yet.
   */
  readonly listCount?: number | undefined;
  /** The number of its question for a lease: see `step-lease`. */
  readonly ask?: number | undefined;
  /** The question whose grant has come. */
  readonly granted?: number | undefined;
  /** What it has found about its own table; undefined while nothing could be checked, and of nodes of 0.2. */
  readonly table?: TableFinding | undefined;
}

const LINE_BYTES_MAX = 1024;

export function encodeConfirmation(confirmation: Confirmation): Buffer {
  const { epochId, durableLsn, appliedLsn, isReady, membersDigest, listCount, ask, granted, table } =
    confirmation;
  const text = JSON.stringify({
    epoch: epochId,
    durable: durableLsn,
    applied: appliedLsn,
    ready: isReady,
    members: membersDigest,
    lists: listCount,
    ask,
    granted,
    table,
  });
  return Buffer.from(`${hex32(crc32(text))} ${text}\n`);
}

/** Reads confirmations from chunks that may end anywhere. */
export class ConfirmationDecoder {
  #rest = '';

  /** @throws ShiplogError `bad-request` at the first line that is no confirmation. */
  *push(chunk: Uint8Array): Generator<Confirmation> {
    const lines = (
      this.#rest + Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length).toString('latin1')
    ).split('\n');
    this.#rest = lines.pop()!;
    if (this.#rest.length > LINE_BYTES_MAX) {
      throw new ShiplogError('bad-request', 'a confirmation is too long');
    }
    for (const line of lines) yield parseConfirmation(line);
  }
}

function parseConfirmation(line: string): Confirmation {
  const [checksum, text] = [line.slice(0, 8), line.slice(9)];
  try {
    const value = JSON.parse(text) as Record<string, unknown>;
    const { epoch, durable, applied, ready, members, lists, ask, granted, table } = value;
    const isComplete =
      typeof epoch === 'string' &&
      Number.isSafeInteger(durable) &&
      Number.isSafeInteger(applied) &&
      typeof ready === 'boolean' &&
      typeof members === 'string' &&
      (table === undefined || isFinding(table));
    if (
      isComplete &&
      [lists, ask, granted].every((each) => each === undefined || Number.isSafeInteger(each)) &&
      checksum === hex32(crc32(text))
    ) {
      const [listCount, asked, taken] = [lists, ask, granted] as readonly (number | undefined)[];
      const finding = table && { isSound: table.isSound, lsn: table.lsn };
      return {
        epochId: epoch,
        durableLsn: durable as number,
        appliedLsn: applied as number,
        isReady: ready,
        membersDigest: members,
        listCount,
        ask: asked,
        granted: taken,
        table: finding,
      };
    }
  } catch {
    // Said below, together with what parsed but doesn't fit.
  }
  throw new ShiplogError('bad-request', `not a confirmation: ${line.slice(0, 100)}`);
}

function isFinding(value: unknown): value is TableFinding {
  const finding = value as Partial<TableFinding> | null;
  return typeof finding?.isSound === 'boolean' && Number.isSafeInteger(finding.lsn);
}
