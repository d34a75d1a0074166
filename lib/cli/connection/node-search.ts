/**
 * Chooses one of the nodes that the user has listed. A command asks before it sends its request, because a
 * write that was sent to a frozen node may still be executed, and so can't go to another.
 */
import { isShiplogError, messageOf } from '../../base/errors.ts';
import { transportChannel } from '../../client/admin/transport-channel.ts';
import { Exchange } from '../../client/request/exchange.ts';
import { type Transport, TransportError } from '../../env/network/transport.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';

/** A silent node holds up the choice of a replica for this long. */
const PROBE_MS = 1_000;
/** This time covers an automatic failover, and leaves the request a part of its timeout. */
const SEARCH_MS = 8_000;
/** A search for a primary asks the nodes again after this time. */
export const PAUSE_MS = 200;
/** A replica passes this check while it hears from a primary, to which it can forward writes. */
const PRIMARY_IN_REACH = '/readyz?max_lag=500ms';

export interface NodeSearchOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly urls: readonly string[];
}

export class NodeSearch {
  readonly #options: NodeSearchOptions;

  constructor(options: NodeSearchOptions) {
    this.#options = options;
  }

  /**
   * Returns the primary, whose data is the newest. Without one, returns a node that serves reads.
   * @throws TransportError if no node responds.
   */
  async forRead(signal?: AbortSignal): Promise<string> {
    const responding = await this.#anyResponding(signal);
    return (
      (await this.#passing('/primary', signal)) ?? (await this.#passing('/healthz', signal)) ?? responding
    );
  }

  /**
   * Waits for a primary, or for a replica of a primary that is not listed. If there is neither, returns any
   * node that responds, whose refusal will tell the user why.
   * @throws TransportError if no node responds.
   */
  async forWrite(signal?: AbortSignal): Promise<string> {
    const { clock } = this.#options;
    const startMs = clock.monotonicMs();
    const responding = await this.#anyResponding(signal);
    for (;;) {
      let found = await this.#passing('/primary', signal);
      const elapsedMs = clock.monotonicMs() - startMs;
      // A replica is asked only later, because it still passes for a moment after its primary has died.
      if (elapsedMs >= PROBE_MS) found ??= await this.#passing(PRIMARY_IN_REACH, signal);
      if (found !== undefined) return found;
      if (elapsedMs >= SEARCH_MS || signal?.aborted === true) return responding;
      await sleep(clock, PAUSE_MS);
    }
  }

  async #anyResponding(signal: AbortSignal | undefined): Promise<string> {
    try {
      // A proxy responds with a status of 500 or more if the node behind it is down.
      return await this.#first('/livez', (status) => status < 500, SEARCH_MS, signal);
    } catch (error) {
      throw unreachable((error as AggregateError).errors);
    }
  }

  #passing(target: string, signal: AbortSignal | undefined): Promise<string | undefined> {
    return this.#first(target, (status) => status === 200, PROBE_MS, signal).catch(() => undefined);
  }

  /**
   * Asks all nodes at once, and returns the first whose status is accepted.
   * @throws AggregateError with the failure of each node.
   */
  async #first(
    target: string,
    accepts: (status: number) => boolean,
    totalMs: number,
    signal: AbortSignal | undefined,
  ): Promise<string> {
    const { transport, clock, urls } = this.#options;
    const channel = transportChannel(transport, clock);
    const exchanges = urls.map(
      (url) => new Exchange(channel, url, { totalMs, signal, refusesRedirects: true }),
    );
    try {
      return await Promise.any(
        exchanges.map(async (exchange) => {
          await exchange.send({ method: 'GET', target });
          await exchange.text();
          if (accepts(exchange.status)) return exchange.url;
          throw new Error(`${exchange.url} responds with status ${exchange.status}`);
        }),
      );
    } finally {
      for (const exchange of exchanges) exchange.abort(new Error('the search has ended'));
    }
  }
}

/** Sums up the failures of all nodes. An invalid token or CA file is the command's own error, and stays so. */
function unreachable(errors: readonly unknown[]): Error {
  return (
    errors.find((error) => isShiplogError(error)) ??
    new TransportError(`none of the nodes answers: ${errors.map(messageOf).join('; ')}`, {
      mayHaveArrived: false,
      involvesTls: errors.some((error) => error instanceof TransportError && error.involvesTls),
    })
  );
}
