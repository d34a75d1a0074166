/**
 * Splits the raw request target into route, key and query. The key is left exactly as it was sent, and only
 * key.ts decodes it. Koa sees only the route, so that it cannot decode or normalize the key.
 */
import { ShiplogError } from '../../base/errors.ts';
import { parseHostName } from './host-name.ts';
import { escapeDotSegments } from './key.ts';
import { quoted } from './query.ts';

export interface RequestTarget {
  /**
   * The path and query, still encoded, without scheme and authority. A replica can forward this unchanged.
   */
  readonly raw: string;
  /**
   * The route's path. If a key or a name follows the route, this is only the prefix, like
   * `/get/`.
   */
  readonly route: string;
  /** The key, still percent-encoded, one character per byte. Undefined if the route takes no key. */
  readonly rawKey: string | undefined;
  /** The query string with its question mark, still encoded, or an empty string. */
  readonly search: string;
  /**
   * The `host:port` part, if the request line has a full URL (`GET http://host:port/path`). This value takes
   * precedence over the Host header (RFC 9112, 3.2.2).
   */
  readonly authority: string | undefined;
}

/** @throws ShiplogError `bad-request` if the target is neither a path nor an http URL. */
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

/** Returns whether the target reads or writes keys. The response to such a request carries a log position. */
export function isDataTarget(target: RequestTarget): boolean {
  return target.rawKey !== undefined || BULK_ROUTES.has(target.route);
}

/** Escapes a request target for a `Location` header, so that the redirected request names the same key. */
export function targetForRedirect(target: string): string {
  const { route, rawKey, search } = parseRequestTarget(target);
  if (rawKey === undefined) return target;
  // Escape backslashes, because browsers and `fetch` would turn them into slashes.
  return route + escapeDotSegments(rawKey.replaceAll('\\', '%5C')) + search;
}

const SLASH = 0x2f;
const DATA_ROUTES: ReadonlySet<string> = new Set([
  '/get/',
  '/set/',
  '/del/',
  '/touch/',
  '/incr/',
  '/history/',
  '/collection/',
]);
/** The routes that handle many keys in one request. */
const BULK_ROUTES: ReadonlySet<string> = new Set([
  '/batch',
  '/redis',
  '/mget',
  '/keys',
  '/import',
  '/export',
  '/usage',
  '/watch',
  '/undo',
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
  // `/%` matches no route. It keeps unusual characters away from the legacy `url.parse`, which Koa would call.
  return /^[\w./~-]*$/.test(path) ? path : '/%';
}
