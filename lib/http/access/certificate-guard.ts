/**
 * Bounds what a connection may be used for, by the certificate that its client has shown: that names scopes,
 * as URIs among its alternative names. It grants nothing by itself; a token is asked for all the same. The
 * subject's name or department would be simpler to fill in, but other CAs use those, too, with another
 * meaning.
 */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

import { SCOPES, type Scope, covers } from '../../protocol/access-token.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { Clock } from '../../env/time/clock.ts';

const SCOPE_URI = 'URI:urn:shiplog:scope:';

export class CertificateGuard {
  /** Read once for each connection. */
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
  // A session that is resumed counts as authorized also where there was no certificate.
  if (!(socket instanceof TLSSocket) || !socket.authorized) return [];
  const certificate = socket.getPeerX509Certificate();
  // It may have ended since the session began that is resumed here: nobody looks at it again.
  if (certificate === undefined || certificate.validToDate.getTime() < nowMs) return [];
  const names = certificate.subjectAltName ?? '';
  // Whatever could be taken for the end of a name stands between quotation marks, and is none of ours.
  const uris = names.replaceAll(/"(?:[^"\\]|\\.)*"/g, '').split(', ');
  return SCOPES.filter((scope) => uris.includes(SCOPE_URI + scope));
}

function describe(scopes: readonly Scope[]): string {
  return scopes.length === 0
    ? 'the client has shown no valid certificate that names a scope'
    : `the certificate of the client is for ${scopes.join(' and ')}`;
}
