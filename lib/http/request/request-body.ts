/**
 * Reads a whole request body, and counts it against the memory budget. Chunks are copied into one growing
 * buffer. Keeping them as separate objects would take gigabytes if a 16 MiB body came one byte at a time.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';

import { ShiplogError } from '../../base/errors.ts';
import { KIB } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { BodyReservation } from '../../base/body-budget.ts';
import type { BodyBounds } from './body-bounds.ts';
import { RequestChunks } from './request-chunks.ts';

export interface RequestBodyOptions {
  readonly reservation: BodyReservation;
  readonly clock: Clock;
  /** The time for each portion of the body: Content-Length divided by `PERIODS_MAX`, but at least 1 KiB, or the rest. */
  readonly idleMs: number;
}

/** Limits a body with a Content-Length to about `PERIODS_MAX * idleMs`, so a slow client can't tie up its memory. */
const PERIODS_MAX = 60;

/** Returns whether the headers announce a chunked body or a length other than zero. */
export function announcesBody(req: IncomingMessage): boolean {
  const length = req.headers['content-length'];
  return (length !== undefined && length !== '0') || req.headers['transfer-encoding'] !== undefined;
}

/**
 * Reads the whole body. If the Content-Length is over the limit, the request is refused before `100 Continue`
 * is sent. If this function throws, the rest of the body remains unread.
 * @throws ShiplogError `length-required`, `value-too-large`, `overloaded` or `body-timeout`.
 * @throws ClientGoneError if the client disconnects.
 */
export async function readRequestBody(
  req: IncomingMessage,
  res: ServerResponse,
  options: RequestBodyOptions & BodyBounds,
): Promise<Buffer> {
  const { reservation, bytesMax, tooLarge } = options;
  const announcedBytes = announcedLength(req);
  if (announcedBytes !== undefined) {
    if (announcedBytes > bytesMax) throw tooLarge(`${announcedBytes} bytes`);
    if (!reservation.growTo(announcedBytes)) throw outOfBudget();
  }
  if (req.headers.expect !== undefined && req.httpVersionMinor === 1) res.writeContinue();
  if (announcedBytes === 0) return EMPTY;
  return await collect(req, announcedBytes, options);
}

/** Returns the Content-Length, or undefined for a chunked body. */
function announcedLength(req: IncomingMessage): number | undefined {
  const length = req.headers['content-length'];
  if (length !== undefined) return Number(length);
  if (req.headers['transfer-encoding'] !== undefined) return undefined;
  throw new ShiplogError(
    'length-required',
    'the request has neither Content-Length nor a chunked body, ' +
      `expected the value as its body (with curl: -d value, or -d '' for an empty one)`,
  );
}

function outOfBudget(): ShiplogError {
  return new ShiplogError(
    'overloaded',
    'the bodies of other requests fill the memory that is set aside for them; try again shortly',
    { retryAfterS: 1 },
  );
}

async function collect(
  req: IncomingMessage,
  announcedBytes: number | undefined,
  options: RequestBodyOptions & BodyBounds,
): Promise<Buffer> {
  const { reservation, bytesMax, tooLarge, clock, idleMs } = options;
  const chunks = new RequestChunks(req, {
    clock,
    idleMs,
    progressBytesMin: Math.ceil((announcedBytes ?? 0) / PERIODS_MAX),
  });
  let buffer: Buffer = EMPTY;
  let size = 0;
  try {
    for (let chunk = await chunks.next(); chunk !== undefined; chunk = await chunks.next()) {
      const newSize = size + chunk.length;
      if (newSize > bytesMax) throw tooLarge(`more than ${bytesMax} bytes`);
      if (size === 0 && newSize === announcedBytes) {
        // Usually the whole body arrives in one chunk, which needs no copy.
        buffer = chunk;
      } else if (newSize > buffer.length) {
        // The budget counts the announced length, but the buffer grows only as bytes arrive. Otherwise a single
        // byte could cause a large allocation.
        const capacity = Math.min(announcedBytes ?? bytesMax, Math.max(newSize, 2 * buffer.length, 4 * KIB));
        if (!reservation.growTo(capacity)) throw outOfBudget();
        const grown = Buffer.allocUnsafeSlow(capacity);
        buffer.copy(grown, 0, 0, size);
        buffer = grown;
      }
      if (buffer !== chunk) chunk.copy(buffer, size);
      size = newSize;
    }
  } catch (error) {
    chunks.stop(error as Error);
    throw error;
  }
  return buffer.length === size ? buffer : buffer.subarray(0, size);
}

const EMPTY = Buffer.alloc(0);
