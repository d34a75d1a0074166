/**
 * How a program of its own reaches nodes: what the classes of this folder take as `transport` and `clock`.
 */
import { BearerTransport } from '../../env/network/bearer-transport.ts';
import type { Clock } from '../../env/time/clock.ts';
import { RealClock } from '../../env/time/real-clock.ts';
import { RealTransport } from '../../env/network/real-transport.ts';
import type { Transport } from '../../env/network/transport.ts';

export interface AccessOptions {
  /** An access token, without its scope. */
  readonly token?: string;
  /** PEM: the CAs that sign the nodes' certificates, beside the system's. */
  readonly ca?: string;
  /** PEM: what this program shows to nodes that ask for a client's certificate. */
  readonly certificate?: { readonly certificates: string; readonly key: string };
}

export interface Access {
  readonly transport: Transport;
  readonly clock: Clock;
}

/**
 * One for the whole program: it keeps connections open for the next call. Idle ones don't keep the process
 * alive.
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
