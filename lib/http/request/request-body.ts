/**
 * Reads a whole request body into memory that was reserved before. The bytes go into one growing
 * buffer: kept as the chunks they came in, sixteen million one-byte chunks would take gigabytes.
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
  /** In each period of this length the body has to end, or to bring its share: see `PERIODS_MAX`. */
  readonly idleMs: number;
}

/** Memory is set aside for all that is announced, so it has to come within so many periods. */
const PERIODS_MAX = 60;

/** True where the head announces a body, of whatever length but zero. */
export function announcesBody(req: IncomingMessage): boolean {
  const length = req.headers['content-length'];
  return (length !== undefined && length !== '0') || req.headers['transfer-encoding'] !== undefined;
}

/**
 * Resolves with the body. What is refused by its announced length is refused before `100 Continue`
 * and before a byte is read; after a rejection the rest of the body is still unread.
 * @throws ShiplogError `length-required`, `value-too-large`, `overloaded` or `body-timeout`; ClientGoneError.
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

/** Undefined where the body is chunked and its length is unknown. */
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
        // The usual case: all of it in one piece, which is taken as it is.
        buffer = chunk;
      } else if (newSize > buffer.length) {
        // What is announced is set aside, but taken only as it comes: a thousand clients may announce much
        // and send a byte.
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
