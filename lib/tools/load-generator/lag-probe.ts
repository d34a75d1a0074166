/**
 * Measures replication lag as a client sees it. The probe writes a key of its own, called the marker key.
 * Timing starts when that write is acknowledged, and stops when the replica returns the new value. So the lag
 * includes one round trip to the replica.
 */
import { messageOf } from '../../base/errors.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import type { RawConnect } from '../../env/network/raw-connection.ts';
import { HttpConnection } from './http-connection.ts';
import { type LatencyFigures, LatencyHistogram } from './latency-histogram.ts';
import { KEY_PREFIX } from './protocol.ts';

export interface LagProbeOptions {
  readonly clock: Clock;
  readonly connect: RawConnect;
  /** The node to which the probe writes the marker key. */
  readonly url: string;
  readonly replicaUrl: string;
  /** The marker key is `bench:lag:INDEX`. */
  readonly index: number;
  readonly accessToken?: string | undefined;
  readonly onLag?: (lagMs: number) => void;
}

export interface LagFigures {
  readonly replica: string;
  readonly samples: number;
  /** The lag percentiles in milliseconds, or null if there are no samples. */
  readonly lagMs: LatencyFigures | null;
  /** The error that ended the probe early, or null. */
  readonly error: string | null;
}

const PROBE_INTERVAL_MS = 10;
/** Each read waits at most this long for the new value. A longer wait would delay the benchmark's end. */
const WAIT_MS = 1_000;
const GIVE_UP_MS = 30_000;

export function markerKey(index: number): string {
  return `${KEY_PREFIX}lag:${index}`;
}

export class LagProbe {
  readonly #options: LagProbeOptions;
  readonly #histogram = new LatencyHistogram();

  constructor(options: LagProbeOptions) {
    this.#options = options;
  }

  /**
   * Probes until `signal` aborts, and never rejects. If the replica fails, the result has the figures so far
   * and the error.
   */
  async run(signal: AbortSignal): Promise<LagFigures> {
    const { clock, connect, url, replicaUrl, accessToken } = this.#options;
    const connections: HttpConnection[] = [];
    let error: string | null = null;
    try {
      connections.push(
        await HttpConnection.open(connect, url, accessToken),
        await HttpConnection.open(connect, replicaUrl, accessToken),
      );
      const [primary, replica] = connections as [HttpConnection, HttpConnection];
      for (let count = 0; !signal.aborted; count += 1) {
        await this.#probe(primary, replica, String(count), signal);
        await sleep(clock, PROBE_INTERVAL_MS, signal).catch(() => {});
      }
    } catch (reason) {
      error = messageOf(reason);
    } finally {
      for (const connection of connections) connection.close();
    }
    return { replica: replicaUrl, samples: this.#histogram.count, lagMs: this.#histogram.figures, error };
  }

  async #probe(
    primary: HttpConnection,
    replica: HttpConnection,
    value: string,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, index, replicaUrl, onLag } = this.#options;
    const key = markerKey(index);
    const written = await primary.set(key, value);
    const writtenMs = clock.monotonicMs();
    const position = written.head.get('shiplog-position');
    if (position === undefined) {
      throw new Error('the answer names no position, expected the headers of a Shiplog node');
    }
    for (;;) {
      const { head, body } = await replica.get(`/get/${key}?min=${position}&wait=${WAIT_MS}ms`);
      const { status } = head;
      if (status === 200) break;
      const waitedMs = clock.monotonicMs() - writtenMs;
      if (status !== 503 || waitedMs > GIVE_UP_MS) {
        throw new Error(
          `${replicaUrl} answered ${status} for position ${position} after ${Math.round(waitedMs)} ` +
            `ms: ${body}`,
        );
      }
      // If the replica is still behind, record the wait so far. Recording nothing would hide the lag.
      if (signal.aborted) break;
    }
    const lagMs = clock.monotonicMs() - writtenMs;
    this.#histogram.record(lagMs);
    onLag?.(lagMs);
  }
}
