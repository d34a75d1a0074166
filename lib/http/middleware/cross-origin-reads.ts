/**
 * Lets web pages of the origins in `allowedOrigins` read and watch keys (CORS). Any other request passes
 * untouched, so a browser hides its response from a page of another origin.
 *
 * Only the responses to listed origins have `Vary: Origin`, so that the fast path's stay as short as they are.
 * That is safe because all are `no-cache` or `no-store`: a cache has to ask the node before it reuses one.
 */
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';

import cors from '@koa/cors';

import { SEES_FILLS_HEADER } from '../../protocol/eviction-bound.ts';
import type { WriteGuard } from '../access/write-guard.ts';
import {
  ETAG_HEADER,
  EXPIRES_HEADER,
  POSITION_HEADER,
  STEP_HEADER,
  WARNING_HEADER,
} from '../answer/data-answer.ts';
import type { HttpContext, HttpMiddleware, RouteOptions } from '../http-context.ts';

/** A scope can't stand in for this list: `client-read` also covers snapshots and exports. */
const OPEN_CALLS: ReadonlySet<string> = new Set([
  'GET /get/',
  'POST /mget',
  'GET /keys',
  'GET /watch',
  // The client chooses its node by these health checks.
  'GET /healthz',
  'GET /readyz',
  'GET /primary',
]);

const REQUEST_HEADERS = [
  'Accept',
  'Authorization',
  'Cache-Control',
  'Content-Type',
  'If-Match',
  'If-None-Match',
  'Last-Event-ID',
  'Shiplog-Min-Position',
  'Shiplog-Read',
  SEES_FILLS_HEADER,
];

const RESPONSE_HEADERS = [
  ETAG_HEADER,
  EXPIRES_HEADER,
  POSITION_HEADER,
  STEP_HEADER,
  WARNING_HEADER,
  'Link',
  'Retry-After',
  'Shiplog-Heartbeat',
];

const PREFLIGHT_MAX_AGE_S = 600;

const crossOriginRequests = new WeakSet<IncomingMessage>();

/** Runs before `admission`: a preflight carries no token, and a page has to see why it was refused. */
export function crossOriginReads({ guard }: RouteOptions): HttpMiddleware {
  const allow = cors({
    origin: (ctx) => ctx.get('Origin'),
    allowMethods: ['GET', 'HEAD', 'POST'],
    allowHeaders: REQUEST_HEADERS,
    exposeHeaders: RESPONSE_HEADERS,
    maxAge: PREFLIGHT_MAX_AGE_S,
    // `answers` keeps the headers that are set, so the error need not carry them.
    keepHeadersOnError: false,
  });
  return (ctx, next) => {
    if (!guard().listsOrigin(ctx.headers.origin) || !OPEN_CALLS.has(callOf(ctx))) return next();
    crossOriginRequests.add(ctx.req);
    keepVaryOrigin(ctx);
    return allow(ctx, next);
  };
}

/** Returns whether the request is a read that its page's origin is listed for. */
export function isCrossOriginRead(request: IncomingMessage): boolean {
  return crossOriginRequests.has(request);
}

/** Returns whether a running request, such as a watch, depends on an origin that is no longer listed. */
export function hasLostOrigin(request: IncomingMessage, guard: WriteGuard): boolean {
  return isCrossOriginRead(request) && !guard.listsOrigin(request.headers.origin);
}

/** Returns the headers that show a listed origin the listener's `overloaded`, which never reaches Koa. */
export function overloadHeadersFor(
  { headers: { origin } }: IncomingMessage,
  guard: WriteGuard,
): OutgoingHttpHeaders {
  if (!guard.listsOrigin(origin)) return {};
  return {
    'Access-Control-Allow-Origin': origin,
    'Access-Control-Expose-Headers': 'Retry-After',
    Vary: 'Origin',
  };
}

/** Returns the method and route of the request, or of the request that a preflight announces. */
function callOf(ctx: HttpContext): string {
  const method = ctx.method === 'OPTIONS' ? ctx.get('Access-Control-Request-Method') : ctx.method;
  return `${method === 'HEAD' ? 'GET' : method} ${ctx.state.target.route}`;
}

/** The routes replace `Vary` with their own, so add `Origin` just before the head is sent. */
function keepVaryOrigin(ctx: HttpContext): void {
  const { res } = ctx;
  const writeHead = res.writeHead.bind(res);
  res.writeHead = ((...given: Parameters<typeof writeHead>) => {
    ctx.vary('Origin');
    return writeHead(...given);
  }) as typeof res.writeHead;
}
