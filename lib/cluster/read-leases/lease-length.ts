/** Chooses the length of leases from the round trips to the replicas. `long-leases.ts` makes any length safe. */
import { LEASE_MS, LEASE_RENEWAL_MS } from './step-lease.ts';

/** Up to this round trip, a link is quick. */
const QUICK_MS_MAX = 100;
/** A lease has to outlast a round trip by this much, or it would lapse between two renewals. */
const RENEWAL_MARGIN_MS = 3 * LEASE_RENEWAL_MS;
const SAMPLE_COUNT_MIN = 2;
const SAMPLE_COUNT_MAX = 10;

/** What the primary knows about the link to one replica. Each heartbeat yields a sample. */
export class ReplicaLink {
  /** The longest lease that the replica agrees to. It is undefined until the replica asks for a lease. */
  leaseMsMax: number | undefined;
  readonly #samplesMs: number[] = [];

  /** The shortest recent round trip, or 0 if unknown. The longer ones include queues and stalls. */
  get roundTripMs(): number {
    return this.#samplesMs.length < SAMPLE_COUNT_MIN ? 0 : Math.min(...this.#samplesMs);
  }

  noteRoundTrip(sampleMs: number): void {
    this.#samplesMs.push(sampleMs);
    if (this.#samplesMs.length > SAMPLE_COUNT_MAX) this.#samplesMs.shift();
  }
}

/** Returns the lease for the slowest link that a lease can serve, within the limits of all nodes. */
export function leaseLengthMs(links: readonly ReplicaLink[], ownLeaseMsMax: number): number {
  const limitMs = Math.min(ownLeaseMsMax, ...links.map(({ leaseMsMax }) => leaseMsMax ?? ownLeaseMsMax));
  const slowTripsMs = links
    .map(({ roundTripMs }) => roundTripMs)
    .filter((tripMs) => tripMs > QUICK_MS_MAX && tripMs + RENEWAL_MARGIN_MS <= limitMs);
  return Math.min(limitMs, LEASE_MS + Math.ceil(2 * Math.max(0, ...slowTripsMs)));
}
