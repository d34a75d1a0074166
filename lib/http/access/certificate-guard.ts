/**
 * Limits a connection to the scopes that its client certificate lists. A certificate grants nothing by
 * itself: the request still needs a token.
 *
 * Each scope is a URI (see `SCOPE_URIS`) among the certificate's subject alternative names. We do not use the
 * common name or the organizational unit, because other CAs fill in those fields for other purposes.
 */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

import { SCOPES, SCOPE_URIS, type Scope, covers } from '../../protocol/access-token.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { Clock } from '../../env/time/clock.ts';

export class CertificateGuard {
  /** Caches each connection's scopes, so that its certificate is parsed only once. */
  readonly #scopes = new WeakMap<Socket, readonly Scope[]>();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @throws ShiplogError `certificate-required`. */
  check(socket: Socket, needed: Scope | 'open'): void {
    if (this.allows(socket, needed)) return;
    throw new ShiplogError(
      'certificate-required',
      `${describe(this.#scopesOf(socket))}, expected one for ${needed}`,
    );
  }

  allows(socket: Socket, needed: Scope | 'open'): boolean {
    return needed === 'open' || this.#scopesOf(socket).some((held) => covers(held, needed));
  }

  #scopesOf(socket: Socket): readonly Scope[] {
    const known = this.#scopes.get(socket);
    if (known !== undefined) return known;
    const scopes = scopesIn(socket, this.#clock.wallMs());
    this.#scopes.set(socket, scopes);
    return scopes;
  }
}

function scopesIn(socket: Socket, nowMs: number): readonly Scope[] {
  // A resumed TLS session reports `authorized` even if the client sent no certificate.
  if (!(socket instanceof TLSSocket) || !socket.authorized) return [];
  const certificate = socket.getPeerX509Certificate();
  // Check that the certificate has not expired. TLS skips certificate checks when it resumes a session.
  if (certificate === undefined || certificate.validToDate.getTime() < nowMs) return [];
  const names = certificate.subjectAltName ?? '';
  // Node.js quotes a name that contains a comma. Remove quoted text, so that no part of it can pass for a scope
  // URI, which never needs quotes.
  const uris = names.replaceAll(/"(?:[^"\\]|\\.)*"/g, '').split(', ');
  return SCOPES.filter((scope) =>
    Object.values(SCOPE_URIS).some((prefix) => uris.includes(`URI:${prefix}${scope}`)),
  );
}

function describe(scopes: readonly Scope[]): string {
  return scopes.length === 0
    ? 'the client has shown no valid certificate that names a scope'
    : `the certificate of the client is for ${scopes.join(' and ')}`;
}
