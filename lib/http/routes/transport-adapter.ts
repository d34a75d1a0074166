/**
 * Connects Koa to the handlers that serve other nodes. The handlers take a `TransportRequest` and return a
 * `TransportResponse`.
 *
 * Request bodies have a size limit and a time limit, except for two endless streams from a replica: its
 * acknowledgements of the log, and the client writes that it forwards.
 *
 * Responses have no limits here. Each handler must detect a stalled connection, for example with heartbeats.
 */

import type { BodyReservation } from '../../base/body-budget.ts';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { ChunkOutlet } from '../../env/network/chunk-outlet.ts';
import { PulledBody } from '../../env/network/pulled-body.ts';
import {
  type TransportHandler,
  type TransportRequest,
  type TransportResponse,
  readBody,
} from '../../env/network/transport.ts';
import { ResponseWriter, UNBUFFERED } from '../answer/response-writer.ts';
import { drainAfter } from '../connection/lingering-close.ts';
import type { HttpContext, RouteOptions } from '../http-context.ts';
import { announcesBody, readRequestBody } from '../request/request-body.ts';

/**
 * How a request body reaches the handler:
 * - `whole`: it is read completely before the handler is called. Size and time limits apply.
 * - `endless`: it is streamed to the handler.
 * - `writes`: it is streamed too, and carries client writes that a replica forwards. At shutdown, these
 *   streams are ended before the others.
 */
export type RequestBodyKind = 'whole' | 'endless' | 'writes';

export async function serveTransport(
  ctx: HttpContext,
  options: RouteOptions,
  handler: TransportHandler,
  bodyKind: RequestBodyKind = 'whole',
): Promise<void> {
  const { streams, logger, requestBodies } = options;
  const signal = streams.open(ctx.res, { hasWrites: bodyKind === 'writes' });
  const reservation = requestBodies.open();
  let response: TransportResponse;
  try {
    const body = await bodyOf(ctx, bodyKind, reservation, options);
    response = await handler(toTransportRequest(ctx, signal, body));
  } finally {
    reservation.release();
  }
  ctx.respond = false;
  if (ctx.res.destroyed) {
    await dropBody(response);
    return;
  }
  try {
    await send(ctx, response);
  } catch (error) {
    // Only breaking the connection can still signal that the response is incomplete.
    if (!signal.aborted) {
      logger.warn('an answer to a node broke off', {
        route: ctx.state.target.route,
        error: messageOf(error),
      });
    }
    ctx.res.destroy();
    return;
  }
  if (!ctx.req.complete && announcesBody(ctx.req)) drainAfter(ctx.req, options);
}

function toTransportRequest(
  { req, method, state }: HttpContext,
  signal: AbortSignal,
  body: TransportRequest['body'],
): TransportRequest {
  const headers = Object.fromEntries(
    Object.entries(req.headers).map(([name, value]) => [name, [value].flat().join(', ')]),
  );
  return { method, target: state.target.raw, headers, signal, ...(body !== undefined && { body }) };
}

async function bodyOf(
  { req, res }: HttpContext,
  kind: RequestBodyKind,
  reservation: BodyReservation,
  { clock, bodyIdleMs }: RouteOptions,
): Promise<TransportRequest['body']> {
  if (!announcesBody(req)) return undefined;
  if (req.headers['content-encoding'] !== undefined) {
    throw new ShiplogError('unsupported-media-type', 'the body has a Content-Encoding, expected none');
  }
  if (kind === 'whole') {
    return await readRequestBody(req, res, {
      reservation,
      bytesMax: LIMITS.controlPayloadBytesMax,
      tooLarge: documentTooLarge,
      clock,
      idleMs: bodyIdleMs(),
    });
  }
  if (req.headers.expect !== undefined) res.writeContinue();
  return new PulledBody(req);
}

function documentTooLarge(got: string): ShiplogError {
  return new ShiplogError(
    'bad-request',
    `the body has ${got}, expected at most ${LIMITS.controlPayloadBytesMax}`,
  );
}

async function send(ctx: HttpContext, response: TransportResponse): Promise<void> {
  const { res } = ctx;
  const length = response.headers['content-length'];
  const isStream = response.status === 200 && length === undefined;
  res.writeHead(response.status, isStream ? { ...response.headers, ...UNBUFFERED } : response.headers);
  if (ctx.method === 'HEAD') {
    res.end();
    await dropBody(response);
    return;
  }
  if (length !== undefined && response.headers['content-type'] === 'application/json') {
    // A document leaves in one write with its head, so that it wakes the peer only once.
    res.end(await readBody(response.body, Number(length)));
    return;
  }
  // Send the response head now. A replication stream may have no body bytes to send for a while.
  res.flushHeaders();
  const outlet = new ChunkOutlet(res);
  const writer = new ResponseWriter(res);
  // The loop below might not notice an abort, because it may be stuck on a client that has stopped reading.
  response.abort?.addEventListener('abort', () => res.destroy(), { once: true });
  for await (const chunk of response.body) {
    if (!outlet.trySend(chunk) && !(await writer.write(chunk))) return;
  }
  res.end();
}

/** Closes a response body that will not be sent. Otherwise the body might keep a file open. */
async function dropBody(response: TransportResponse): Promise<void> {
  await response.body[Symbol.asyncIterator]().return?.();
}
