/**
 * Keeps foreign web pages from changing data. Any page can make a browser send requests, even to localhost.
 * The guard recognizes such a request in two ways:
 *
 * - Its Origin or Sec-Fetch-Site header shows that it comes from another origin.
 * - Its Host header is not a name of this node. This catches DNS rebinding, where an attacker points their
 *   own domain at this node's address.
 *
 * After such a rebinding, the page can also read the responses. So a node without tokens checks the Host of reads too.
 *
 * The guard also knows the origins whose pages may read (see middleware/cross-origin-reads.ts).
 */
import type { IncomingMessage } from 'node:http';
import { isIP, isIPv6 } from 'node:net';

import { ShiplogError } from '../../base/errors.ts';
import { parseHostName } from '../request/host-name.ts';
import { Grant } from './grant.ts';

export class WriteGuard {
  readonly #allowed: ReadonlySet<string>;
  readonly #allowedOrigins: ReadonlySet<string>;

  /**
   * @param allowedHosts `name` or `name:port`; a name without a port stands for all its ports. Loopback
   * names are always allowed.
   * @param allowedOrigins spelled as in an Origin header.
   */
  constructor(allowedHosts: readonly string[], allowedOrigins: readonly string[] = []) {
    // A Host header has an IPv6 address in brackets, and the configuration has it without them.
    this.#allowed = new Set(allowedHosts.map((host) => (isIPv6(host) ? `[${host}]` : host).toLowerCase()));
    this.#allowedOrigins = new Set(allowedOrigins);
  }

  listsOrigin(origin: string | undefined): boolean {
    return origin !== undefined && this.#allowedOrigins.has(origin);
  }

  /**
   * @param authority see `RequestTarget.authority`.
   * @param isCrossOriginRead true if a page of a listed origin reads. Its POST is then no foreign write.
   * @throws ShiplogError `foreign-host` or `foreign-origin`.
   */
  check(
    { method, headers }: Pick<IncomingMessage, 'method' | 'headers'>,
    authority: string | undefined,
    grant: Grant,
    isCrossOriginRead = false,
  ): void {
    if (isRead(method)) {
      if (grant !== Grant.ANONYMOUS) return;
      // A browser always sends a Host, and only a name can be rebound. Monitors call a node by any of its addresses.
      const host = authority ?? headers.host;
      if (host && !isAddress(host)) this.#checkHost(host);
      return;
    }
    if (authority !== undefined) this.#checkHost(authority);
    if (headers.host !== undefined || authority === undefined) this.#checkHost(headers.host ?? '');
    if (isCrossOriginRead) return;
    const { origin } = headers;
    if (origin !== undefined) checkOrigin(origin, authority ?? headers.host!);

    const site = headers['sec-fetch-site'];
    if (site === 'cross-site' || site === 'same-site') {
      throw new ShiplogError(
        'foreign-origin',
        `Sec-Fetch-Site is ${site}, expected same-origin or none: pages of other sites may not change data`,
      );
    }
  }

  #checkHost(host: string): void {
    const parsed = parseHostName(host);
    if (parsed !== undefined) {
      if (
        isLoopback(parsed.name) ||
        this.#allowed.has(parsed.name) ||
        this.#allowed.has(host.toLowerCase())
      ) {
        return;
      }
    }
    throw new ShiplogError(
      'foreign-host',
      `the Host is ${JSON.stringify(host.slice(0, 100))}, ` +
        'expected a loopback name or one that this node knows as its own; ' +
        'others have to be listed in allowedHosts',
    );
  }
}

export function isRead(method: string | undefined): boolean {
  return method === 'GET' || method === 'HEAD';
}

function isAddress(host: string): boolean {
  return isIP(parseHostName(host)?.name.replaceAll(/[[\]]/g, '') ?? '') !== 0;
}

function isLoopback(name: string): boolean {
  return (
    name === 'localhost' ||
    name === '[::1]' ||
    name.endsWith('.localhost') ||
    /^127\.\d{1,3}\.\d{1,3}\.\d{1,3}$/.test(name)
  );
}

function checkOrigin(origin: string, host: string): void {
  const own = parseHostName(host);
  const match = /^(https?):\/\/(.*)$/i.exec(origin);
  const foreign = match === null ? undefined : parseHostName(match[2]!);
  if (match !== null && foreign !== undefined && own !== undefined) {
    const defaultPort = match[1]!.toLowerCase() === 'https' ? '443' : '80';
    if (foreign.name === own.name && (foreign.port ?? defaultPort) === (own.port ?? defaultPort)) return;
  }
  throw new ShiplogError(
    'foreign-origin',
    `the Origin is ${JSON.stringify(origin.slice(0, 100))}, expected none or that of the Host ${host}: ` +
      'pages of other origins may not change data, and may read only if allowedOrigins lists them; ' +
      "a proxy has to pass on the client's Host header " +
      '(in nginx: proxy_set_header Host $http_host)',
  );
}
