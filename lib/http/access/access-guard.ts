/** Judges who a request comes from: by the token in its Authorization header, and by what its route needs. */
import { hash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';

import { type AccessToken, type Scope, covers } from '../../protocol/access-token.ts';
import { ShiplogError } from '../../base/errors.ts';
import { scopeOf } from './route-scopes.ts';

export class AccessGuard {
  /**
   * By the digest of their secret, so that a request costs the same however many there are. How long a
   * look-up takes tells something of digests at most, from which no secret follows.
   */
  readonly #tokens: ReadonlyMap<string, readonly AccessToken[]> | undefined;

  /** @param tokens undefined where this node has none: then everything is open. */
  constructor(tokens: readonly AccessToken[] | undefined) {
    this.#tokens = tokens === undefined ? undefined : Map.groupBy(tokens, ({ secret }) => digestOf(secret));
  }

  /** @throws ShiplogError `token-required` or `scope-required`. */
  check(authorization: string | undefined, needed: Scope | 'open'): void {
    if (this.#tokens === undefined || needed === 'open') return;
    const secret = /^Bearer +([\x21-\x7e]+)$/i.exec(authorization ?? '')?.[1];
    if (secret === undefined) {
      throw new ShiplogError(
        'token-required',
        'the request bears no access token, expected Authorization: Bearer TOKEN',
      );
    }
    const held = this.#tokens.get(digestOf(secret));
    if (held === undefined) {
      throw new ShiplogError('token-required', 'this node does not know the access token of the request');
    }
    if (held.some(({ scope }) => covers(scope, needed))) return;
    throw new ShiplogError(
      'scope-required',
      `the access token is for ${held.map(({ scope }) => scope).join(' and ')}, expected one for ${needed}`,
    );
  }

  /** Of a request that the application has let in, after which only the route is left of its URL. */
  allowsStill({ method, url, headers }: IncomingMessage): boolean {
    try {
      this.check(headers.authorization, scopeOf(method!, url!) ?? 'open');
      return true;
    } catch {
      return false;
    }
  }
}

function digestOf(secret: string): string {
  return hash('sha256', secret, 'base64');
}
