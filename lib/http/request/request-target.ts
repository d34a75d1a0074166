/**
 * The request target as it came over the wire. Keys may hold any byte, so nothing between the wire
 * and key.ts may decode, normalise or guess: Koa and its router only ever see `route`, from which
 * the key has been cut off.
 */
import { ShiplogError } from '../../base/errors.ts';
import { parseHostName } from './host-name.ts';
import { escapeDotSegments } from './key.ts';
import { quoted } from './query.ts';

export interface RequestTarget {
  /** Path and query, still encoded, without scheme and authority: fit to be sent on. */
  readonly raw: string;
  /** What the router matches: the path, or the prefix alone where a key or a name follows it. */
  readonly route: string;
  /** The key, still percent-encoded, one character per byte; undefined where the path carries none. */
  readonly rawKey: string | undefined;
  /** From the question mark on, still encoded; empty where there is none. */
  readonly search: string;
  /** `host:port` of a target in absolute form; it counts instead of the Host header (RFC 9112, 3.2.2). */
  readonly authority: string | undefined;
}

/** @throws ShiplogError `bad-request` where the target is neither a path nor an http URL. */
export function parseRequestTarget(target: string): RequestTarget {
  if (target.charCodeAt(0) === SLASH) return fromPath(target, undefined);

  const absolute = /^https?:\/\/([^/?#]*)([^]*)$/i.exec(target);
  if (absolute === null) {
    throw new ShiplogError(
      'bad-request',
      `the request target is ${quoted(target)}, expected a path like /get/key or an http:// URL`,
    );
  }
  const [, authority, rest] = absolute as unknown as [string, string, string];
  if (parseHostName(authority) === undefined) {
    throw new ShiplogError(
      'bad-request',
      `the URL of the request names ${quoted(authority)} as its host, expected host or host:port`,
    );
  }
  return fromPath(rest.startsWith('/') ? rest : `/${rest}`, authority);
}

/** True for the calls whose answers carry a position. */
export function isDataTarget(target: RequestTarget): boolean {
  return target.rawKey !== undefined || BULK_ROUTES.has(target.route);
}

/** Spells a target for a `Location` header, so that a client that follows it asks for the same key. */
export function targetForRedirect(target: string): string {
  const { route, rawKey, search } = parseRequestTarget(target);
  if (rawKey === undefined) return target;
  // Browsers and `fetch` take a backslash for a slash.
  return route + escapeDotSegments(rawKey.replaceAll('\\', '%5C')) + search;
}

const SLASH = 0x2f;
const DATA_ROUTES: ReadonlySet<string> = new Set(['/get/', '/set/', '/del/', '/touch/', '/incr/']);
/** Many keys in one request. */
const BULK_ROUTES: ReadonlySet<string> = new Set([
  '/batch',
  '/mget',
  '/keys',
  '/import',
  '/export',
  '/watch',
]);
const PEER_ROUTE = '/peer/';
export const CONSOLE_ROUTE = '/console/';

function fromPath(raw: string, authority: string | undefined): RequestTarget {
  if (raw.includes('#')) {
    throw new ShiplogError(
      'bad-request',
      `the request target has a # at position ${raw.indexOf('#')}; in a key it is written %23`,
    );
  }
  const mark = raw.indexOf('?');
  const path = mark === -1 ? raw : raw.slice(0, mark);
  const search = raw.slice(path.length);

  const prefix = path.slice(0, path.indexOf('/', 1) + 1);
  if (DATA_ROUTES.has(prefix)) {
    return { raw, route: prefix, rawKey: path.slice(prefix.length), search, authority };
  }
  return { raw, route: routeOf(path), rawKey: undefined, search, authority };
}

function routeOf(path: string): string {
  if (path.startsWith(PEER_ROUTE)) return PEER_ROUTE;
  if (path.startsWith(CONSOLE_ROUTE)) return CONSOLE_ROUTE;
  // Koa parses its URL again, with url.parse as soon as it finds an odd character: keep those away from it.
  return /^[\w./~-]*$/.test(path) ? path : '/%';
}
