/**
 * Authorizes requests by comparing the token in the Authorization header with the scope that the route needs.
 */
import { hash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';

import { type AccessToken, type Scope, covers } from '../../protocol/access-token.ts';
import type { TokenTraffic } from '../../protocol/traffic-document.ts';
import { ShiplogError } from '../../base/errors.ts';
import { Grant } from './grant.ts';
import { TokenUse } from './token-use.ts';

interface KnownToken {
  readonly scopes: readonly Scope[];
  readonly grant: Grant;
}

/** What each request behind Koa needed and was granted. It outlives the guard, which a reload replaces. */
const admitted = new WeakMap<IncomingMessage, { readonly needed: Scope | 'open'; readonly grant: Grant }>();

export class AccessGuard {
  /**
   * Indexed by the secret's digest, so a look-up takes the same time for any number of tokens, and its timing
   * reveals no secret.
   */
  readonly #tokens: ReadonlyMap<string, KnownToken> | undefined;

  /**
   * @param tokens undefined if the node has no tokens; every request is then allowed.
   * @param previous the guard that this one replaces. Tokens that stay keep the record of their use.
   */
  constructor(tokens: readonly AccessToken[] | undefined, previous?: AccessGuard) {
    this.#tokens = tokens && indexOf(tokens, previous && previous.#tokens);
  }

  /**
   * @returns the token's grant, which the caller still has to apply to the keys (see prefix-rules.ts).
   * @throws ShiplogError `token-required` or `scope-required`.
   */
  check(authorization: string | undefined, needed: Scope | 'open'): Grant {
    if (this.#tokens === undefined || needed === 'open') return Grant.ANONYMOUS;
    const secret = secretIn(authorization);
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
    if (held.scopes.some((scope) => covers(scope, needed))) return held.grant;
    throw new ShiplogError(
      'scope-required',
      `the access token is for ${held.scopes.join(' and ')}, expected one for ${needed}`,
    );
  }

  /** Returns whether a request's token has a scope that its route does not need. */
  hasScope(authorization: string | undefined, wanted: Scope): boolean {
    if (this.#tokens === undefined) return true;
    const held = this.#tokens.get(digestOf(secretIn(authorization) ?? ''));
    return held?.scopes.some((scope) => covers(scope, wanted)) === true;
  }

  /** The labels of all tokens (see `Grant.label`). */
  get labels(): readonly string[] {
    return [...(this.#tokens?.values() ?? [])].map(({ grant }) => grant.label!);
  }

  /** Describes the use of the tokens that share a label, such as a token and its successor. */
  describeUse(nowMs: number): readonly TokenTraffic[] {
    const byLabel = Map.groupBy(this.#tokens?.values() ?? [], ({ grant }) => grant.label);
    return [...byLabel.values()]
      .filter((tokens) => tokens.length > 1)
      .flat()
      .map(({ grant }) => ({ token: grant.label!, ...grant.use!.describe(nowMs) }));
  }

  /** Returns the label of a request's token, even if that token does not allow the request. */
  labelOf(authorization: string | undefined): string | null {
    return this.#tokens?.get(digestOf(secretIn(authorization) ?? ''))?.grant.label ?? null;
  }

  /** Checks a request like `check`, and remembers its grant for `allowsStill`. */
  admit(request: IncomingMessage, needed: Scope | 'open'): Grant {
    const grant = this.check(request.headers.authorization, needed);
    admitted.set(request, { needed, grant });
    return grant;
  }

  /** Returns whether the token of an admitted request is still accepted, and has lost none of its keys. */
  allowsStill(request: IncomingMessage): boolean {
    const before = admitted.get(request);
    if (before === undefined) return true;
    try {
      return this.check(request.headers.authorization, before.needed).includes(before.grant);
    } catch {
      return false;
    }
  }
}

/** A secret may be listed for several scopes. The token file ensures that its name and prefixes agree. */
function indexOf(
  tokens: readonly AccessToken[],
  previous: ReadonlyMap<string, KnownToken> | undefined,
): ReadonlyMap<string, KnownToken> {
  const index = new Map<string, KnownToken>();
  for (const [digest, lines] of Map.groupBy(tokens, ({ secret }) => digestOf(secret))) {
    const use = previous?.get(digest)?.grant.use ?? new TokenUse();
    index.set(digest, { scopes: lines.map(({ scope }) => scope), grant: new Grant(lines[0]!, use) });
  }
  return index;
}

function secretIn(authorization: string | undefined): string | undefined {
  return /^Bearer +([\x21-\x7e]+)$/i.exec(authorization ?? '')?.[1];
}

function digestOf(secret: string): string {
  return hash('sha256', secret, 'base64');
}
