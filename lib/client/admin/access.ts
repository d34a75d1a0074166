/** Creates the `transport` and `clock` that the classes in this folder need to reach nodes. */
import { BearerTransport } from '../../env/network/bearer-transport.ts';
import type { Clock } from '../../env/time/clock.ts';
import { RealClock } from '../../env/time/real-clock.ts';
import { RealTransport } from '../../env/network/real-transport.ts';
import type { Transport } from '../../env/network/transport.ts';

export interface AccessOptions {
  /** The secret of an access token, without the scope name that precedes it in a token file. */
  readonly token?: string;
  /** The CAs, in PEM, that sign the nodes' certificates. The system's CAs are trusted too. */
  readonly ca?: string;
  /** The certificate and key, in PEM, to present to nodes that ask for a client certificate. */
  readonly certificate?: { readonly certificates: string; readonly key: string };
}

export interface Access {
  readonly transport: Transport;
  readonly clock: Clock;
}

/**
 * Creates a transport and a clock. Share them across the program, because the transport reuses connections.
 * Idle connections do not keep the process alive.
 */
export function openAccess({ token, ca, certificate }: AccessOptions = {}): Access {
  const clock = new RealClock();
  const credentials = { identity: certificate, serverCas: ca, clientCas: undefined };
  const transport = new RealTransport({ clock, tls: () => credentials });
  return {
    clock,
    transport: token === undefined ? transport : new BearerTransport(transport, () => [token]),
  };
}
