/**
 * Authorizes requests by comparing the token in the Authorization header with the scope that the route needs.
 */
import { hash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';

import { type AccessToken, type Scope, covers } from '../../protocol/access-token.ts';
import { ShiplogError } from '../../base/errors.ts';
import { scopeOf } from './route-scopes.ts';

export class AccessGuard {
  /**
   * The tokens, indexed by the digest of their secret. A look-up therefore takes the same time for any number
   * of tokens. An attacker who times look-ups can learn only about digests, which do not reveal a secret.
   */
  readonly #tokens: ReadonlyMap<string, readonly AccessToken[]> | undefined;

  /** @param tokens undefined if the node has no tokens; every request is then allowed. */
  constructor(tokens: readonly AccessToken[] | undefined) {
    this.#tokens = tokens === undefined ? undefined : Map.groupBy(tokens, ({ secret }) => digestOf(secret));
  }

  /**
   * Checks that the Authorization header has a known token that grants the scope `needed`.
   * @throws ShiplogError `token-required` or `scope-required`.
   */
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

  /**
   * Returns whether the access token of a running request is still accepted.
   *
   * The request's `url` must be just its route, such as `/get/` without the key. The code in
   * middleware/admission.ts shortens `url` to that form before any route runs.
   */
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
