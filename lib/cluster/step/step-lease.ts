/**
 * Implements the leases behind `ack=step`. A replica is "in step" while it holds a lease. The primary
 * acknowledges a write at `ack=step` only after every lease holder has applied it. A client can therefore
 * read the write from any replica that is in step.
 *
 * How a lease works:
 * 1. The replica requests a lease. It will rely on the lease until LEASE_MS after this request.
 * 2. The primary grants the lease. Writes wait for the replica until LEASE_MS after this grant.
 * 3. The replica confirms that it has received the grant.
 *
 * Why this is safe:
 * - The lease always expires on the replica first, because the request comes before the grant. Message delays
 *   don't matter. The two clocks must run at nearly the same rate, but need not show the same time.
 * - A confirmation proves that the replica still followed this primary at the time of the grant. A new
 *   primary first waits for all earlier leases to expire. So no other node can acknowledge a write until
 *   LEASE_MS after that grant.
 *
 * Lease holders apply a write at slightly different times, yet a client must not read the new value on one
 * node and then the old value on another. So the primary announces `minAppliedLsn`, the LSN that all holders
 * have applied. A read that sees a later write waits until `minAppliedLsn` reaches that write.
 */
import type { Clock } from '../../env/time/clock.ts';
import { SharedTimer, type TimedWaiter } from '../../env/time/shared-timer.ts';

/** The duration of a lease, and therefore the longest time that writes wait for a dead or frozen replica. */
export const LEASE_MS = 600;
export const LEASE_RENEWAL_MS = 150;
/**
 * The primary lets a lease last 1% longer than the replica does, in case their clocks run at different rates.
 * The margin is generous: a quartz clock drifts by about 0.01%.
 */
const DRIFT_MAX = 0.01;
/** A replica gives up its lease by sending a lease request with this number. Real requests start at 1. */
export const RELEASE_REQUEST = 0;

/**
 * The message in which the primary grants a lease. Writes through `lsn` may have been acknowledged without
 * waiting for this replica. So the replica must apply them before it uses the lease.
 */
export interface StepGrant {
  /** The number of the lease request that this grant answers. */
  readonly ask: number;
  readonly lsn: number;
}

/**
 * The time at which a lease starts, on both the monotonic clock and the wall clock. The wall clock is needed
 * because the monotonic clock stops while a machine is suspended.
 *
 * The lease ends as soon as `LEASE_MS` has passed on either clock. So setting the wall clock back can't
 * extend a lease. Setting it forward can end a lease early, which is harmless: the next renewal starts a new
 * one.
 */
interface LeaseStart {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

function startNow(clock: Clock): LeaseStart {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

function isRunning(start: LeaseStart | undefined, clock: Clock): boolean {
  return (
    start !== undefined &&
    clock.monotonicMs() - start.monotonicMs < LEASE_MS &&
    clock.wallMs() - start.wallMs < LEASE_MS
  );
}

interface GrantedLease extends TimedWaiter {
  readonly nodeId: string;
  /**
   * The replica must apply the log through this LSN before it uses the lease. It is -1 for a lease that is
   * only assumed to exist (see `presume`).
   */
  readonly joinLsn: number;
  /** The times of the recent grants to this replica. The key is the number of the lease request. */
  readonly grants: Map<number, LeaseStart>;
  /** The time of the latest grant that the replica has confirmed. */
  received: LeaseStart | undefined;
}

/**
 * Tracks the leases that a primary has granted. A write at `ack=step` is acknowledged only after every lease
 * holder has applied it.
 */
export class GrantedLeases {
  readonly #clock: Clock;
  readonly #leases = new Map<string, GrantedLease>();
  readonly #timer: SharedTimer<GrantedLease>;

  /** @param onEnded is called when a lease expires. */
  constructor(clock: Clock, onEnded: () => void) {
    this.#clock = clock;
    this.#timer = new SharedTimer<GrantedLease>(
      clock,
      () => this.#leases.values(),
      (late) => {
        for (const { nodeId } of late) this.#leases.delete(nodeId);
        if (late.length > 0) onEnded();
      },
    );
  }

  get holders(): readonly string[] {
    if (this.#leases.size === 0) return NO_HOLDERS;
    const nowMs = this.#clock.monotonicMs();
    return [...this.#leases.values()]
      .filter(({ deadlineMs }) => deadlineMs > nowMs)
      .map(({ nodeId }) => nodeId);
  }

  /** Returns the lowest LSN that any lease holder shows to readers, or Infinity if there are no holders. */
  minAppliedLsn(appliedLsnOf: (nodeId: string) => number): number {
    const nowMs = this.#clock.monotonicMs();
    let lsn = Number.POSITIVE_INFINITY;
    for (const { nodeId, deadlineMs, joinLsn } of this.#leases.values()) {
      if (deadlineMs > nowMs) lsn = Math.min(lsn, Math.max(joinLsn, appliedLsnOf(nodeId)));
    }
    return lsn;
  }

  /**
   * True if a replica has confirmed a lease that is still running. This proves that no other primary has
   * acknowledged a write, because a new primary first waits for all earlier leases to expire.
   */
  get isFollowed(): boolean {
    for (const { received } of this.#leases.values()) if (isRunning(received, this.#clock)) return true;
    return false;
  }

  /**
   * Records a lease, which makes writes wait for the replica. Call this before sending the grant, because the
   * replica may rely on the lease as soon as the grant arrives.
   */
  grant(nodeId: string, { ask, lsn }: StepGrant): void {
    const nowMs = this.#clock.monotonicMs();
    const held = this.#leases.get(nodeId);
    const grants = held?.grants ?? new Map<number, LeaseStart>();
    for (const [earlier, start] of grants) if (!isRunning(start, this.#clock)) grants.delete(earlier);
    this.#set({
      nodeId,
      joinLsn: held !== undefined && held.deadlineMs > nowMs ? held.joinLsn : lsn,
      grants: grants.set(ask, startNow(this.#clock)),
      received: held?.received,
    });
  }

  /**
   * Assumes that the replica holds a lease. The lease could come from a former primary, or from this node
   * before a restart.
   */
  presume(nodeId: string): void {
    this.#set({ nodeId, joinLsn: -1, grants: new Map(), received: undefined });
  }

  #set(lease: Omit<GrantedLease, 'deadlineMs'>): void {
    const deadlineMs = this.#clock.monotonicMs() + LEASE_MS * (1 + DRIFT_MAX);
    this.#leases.set(lease.nodeId, { ...lease, deadlineMs });
    this.#timer.schedule(deadlineMs);
  }

  /**
   * Records that the replica has received a grant. This proves that the replica still followed this primary
   * at the time of the grant.
   * @param request the number of the lease request that the grant answered.
   */
  noteReceived(nodeId: string, request: number): void {
    const lease = this.#leases.get(nodeId);
    if (lease !== undefined) lease.received = lease.grants.get(request) ?? lease.received;
  }

  /** Ends the lease of a replica that no longer relies on it. */
  end(nodeId: string): void {
    this.#leases.delete(nodeId);
  }

  close(): void {
    this.#timer.cancel();
  }
}

const NO_HOLDERS: readonly string[] = [];

/** The replica's side of a lease. A replica that reconnects to the primary starts again without a lease. */
export class HeldLease {
  readonly #clock: Clock;
  #requestCount = 0;
  /** When this replica sent each of its recent lease requests, keyed by request number. */
  readonly #requests = new Map<number, LeaseStart>();
  #lastRequestMs = Number.NEGATIVE_INFINITY;
  /** A granted lease that takes effect once this node has applied `lsn`. */
  #pending: { readonly start: LeaseStart; readonly lsn: number } | undefined;
  #start: LeaseStart | undefined;
  #isReleased = false;
  /** Lease requests are numbered. This is the number of the last one that the primary granted. */
  #grantedRequest = 0;
  /** The request number of the last lease that this replica has confirmed to the primary. */
  #reportedRequest = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  release(): void {
    this.#isReleased = true;
  }

  /** Returns the number of a lease request to send now, or undefined if it is too early for a renewal. */
  nextRequest(): number | undefined {
    if (this.#isReleased) return RELEASE_REQUEST;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#lastRequestMs < LEASE_RENEWAL_MS) return undefined;
    this.#lastRequestMs = nowMs;
    this.#requestCount += 1;
    this.#requests.set(this.#requestCount, startNow(this.#clock));
    for (const [request, start] of this.#requests) {
      if (!isRunning(start, this.#clock)) this.#requests.delete(request);
    }
    return this.#requestCount;
  }

  accept({ ask, lsn }: StepGrant, visibleLsn: number): void {
    const start = this.#requests.get(ask);
    if (start === undefined) return;
    this.#activate(visibleLsn);
    this.#pending = { start, lsn };
    this.#grantedRequest = ask;
  }

  /**
   * Returns the request number of a newly granted lease, or undefined if there is none. The replica sends
   * this number to the primary to confirm that the grant has arrived.
   */
  nextReceipt(): number | undefined {
    if (this.#grantedRequest === this.#reportedRequest) return undefined;
    this.#reportedRequest = this.#grantedRequest;
    return this.#reportedRequest;
  }

  isHeld(visibleLsn: number): boolean {
    this.#activate(visibleLsn);
    return !this.#isReleased && isRunning(this.#start, this.#clock);
  }

  #activate(visibleLsn: number): void {
    if (this.#pending === undefined || visibleLsn < this.#pending.lsn) return;
    this.#start = this.#pending.start;
    this.#pending = undefined;
  }
}
