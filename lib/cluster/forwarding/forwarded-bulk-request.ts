/**
 * Forwards a bulk request to the primary: an import, an undo or a range delete, which writes many batches.
 *
 * Each bulk request is an HTTP request of its own. Its body is
 * streamed, so it is never sent twice. A bulk request may run for hours, so probes of the primary take the
 * place of a deadline.
 */
import { messageOf } from '../../base/errors.ts';
import {
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
} from '../../env/network/transport.ts';
import { type Clock, deadlineAfter, sleep } from '../../env/time/clock.ts';
import { probePrimary } from './probe-primary.ts';

/**
 * The caller aborts `signal` when it has finished with the bulk request, whatever the outcome. That ends the
 * probes.
 */
export type ForwardedBulkRequest = TransportRequest & { readonly signal: AbortSignal };

export interface PrimaryLink {
  readonly clock: Clock;
  /** This transport carries the bulk request, and adds no token to the client's. */
  readonly transport: Transport;
  /** This transport carries the probes, with this node's token. */
  readonly peerTransport: Transport;
  readonly primaryUrl: string;
  readonly probeTimeoutMs: number;
}

const PROBE_INTERVAL_MS = 1_000;
/** One missed probe proves little: this node may have stalled, or the primary may be finishing its shutdown. */
const MISSED_PROBES_MAX = 3;

/** @throws TransportError, as does the response's body, if the link breaks or the primary falls silent. */
export async function forwardBulkRequest(
  link: PrimaryLink,
  request: ForwardedBulkRequest,
): Promise<TransportResponse> {
  // The socket of a frozen primary would take the bulk request, and leave its outcome unknown.
  await probe(link, request.signal).catch((cause: unknown) => {
    throw new TransportError(messageOf(cause), { cause, mayHaveArrived: false });
  });
  const connection = new AbortController();
  untilSilent(link, request.signal).then(
    () => connection.abort(new Error('the primary has stopped answering')),
    (reason: unknown) => connection.abort(reason),
  );
  return link.transport.request(link.primaryUrl, { ...request, signal: connection.signal });
}

/** Resolves when the primary has missed several probes in a row, and rejects when `signal` aborts. */
async function untilSilent(link: PrimaryLink, signal: AbortSignal): Promise<void> {
  for (let missed = 0; missed < MISSED_PROBES_MAX;) {
    await sleep(link.clock, PROBE_INTERVAL_MS, signal);
    // A proxy answers with a 5xx status for a node that it can't reach.
    const isAlive = await probe(link, signal).then(
      (status) => status < 500,
      () => false,
    );
    missed = isAlive ? 0 : missed + 1;
  }
}

async function probe(
  { clock, peerTransport, primaryUrl, probeTimeoutMs }: PrimaryLink,
  signal: AbortSignal,
): Promise<number> {
  const deadline = deadlineAfter(
    clock,
    probeTimeoutMs,
    () => new Error(`no answer within ${probeTimeoutMs} ms`),
  );
  try {
    return await probePrimary(peerTransport, primaryUrl, AbortSignal.any([signal, deadline.signal]));
  } finally {
    deadline.cancel();
  }
}
