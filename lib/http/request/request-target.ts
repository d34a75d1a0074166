/**
 * Splits the raw request target into route, key and query. The key is left exactly as it was sent, and only
 * key.ts decodes it. Koa sees only the route, so that it cannot decode or normalize the key.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { Route, RoutesByPath } from '../route.ts';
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
  /** The routes at this path, of any method. */
  readonly declared: readonly Route[];
  /** The key or name after the route, still percent-encoded, one character per byte. */
  readonly rawKey: string | undefined;
  /** The query string with its question mark, still encoded, or an empty string. */
  readonly search: string;
  /**
   * The `host:port` part, if the request line has a full URL (`GET http://host:port/path`). This value takes
   * precedence over the Host header (RFC 9112, 3.2.2).
   */
  readonly authority: string | undefined;
}

/**
 * @param routes may be left out for a write of keys: any second slash in its path begins the key.
 * @throws ShiplogError `bad-request` if the target is neither a path nor an http URL.
 */
export function parseRequestTarget(target: string, routes?: RoutesByPath): RequestTarget {
  if (target.charCodeAt(0) === SLASH) return fromPath(target, undefined, routes);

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
  return fromPath(rest.startsWith('/') ? rest : `/${rest}`, authority, routes);
}

/** Escapes a request target for a `Location` header, so that the redirected request names the same key. */
export function targetForRedirect(target: string): string {
  const { route, rawKey, search } = parseRequestTarget(target);
  if (rawKey === undefined) return target;
  // Escape backslashes, because browsers and `fetch` would turn them into slashes.
  return route + escapeDotSegments(rawKey.replaceAll('\\', '%5C')) + search;
}

const SLASH = 0x2f;

function fromPath(
  raw: string,
  authority: string | undefined,
  routes: RoutesByPath | undefined,
): RequestTarget {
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
  const hasKey = prefix !== '' && (routes?.has(prefix) ?? true);
  // `/%` matches no route. It keeps unusual characters away from the legacy `url.parse`, which Koa would call.
  const route = hasKey ? prefix : /^[\w./~-]*$/.test(path) ? path : '/%';
  const rawKey = hasKey ? path.slice(prefix.length) : undefined;
  return { raw, route, declared: routes?.get(route) ?? [], rawKey, search, authority };
}
