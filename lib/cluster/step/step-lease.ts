/**
 * Implements the leases behind `ack=step`. A replica is "in step" while it holds a lease. The primary
 * acknowledges a step write only after every lease holder has applied it, so a client finds an acknowledged
 * write on any replica that is in step.
 *
 *   replica   requests ─────▶            ─────▶ holds the lease until LEASE_MS after its request
 *   primary               grants, and makes writes wait for the replica until LEASE_MS after the grant
 *
 * The request precedes the grant, so the lease always expires on the replica first, however long messages
 * take. Safety depends only on the rates of the two clocks, never on their time of day.
 *
 * The replica reports each grant that it receives. The primary then knows that the replica still followed it
 * at the time of that grant. No other node can acknowledge writes until LEASE_MS after that time, because a
 * new primary first waits for all earlier leases to expire.
 *
 * Lease holders apply a write at slightly different times. A client must not read the new value on one node
 * and then the old value on another. A read that finds a write above `minAppliedLsn` therefore waits until
 * all holders have applied it. The primary announces `minAppliedLsn` to the replicas.
 */
import type { Clock } from '../../env/time/clock.ts';
import { SharedTimer, type TimedWaiter } from '../../env/time/shared-timer.ts';

/** The duration of a lease, and therefore the longest time that writes wait for a dead or frozen replica. */
export const LEASE_MS = 600;
export const LEASE_RENEWAL_MS = 150;
/**
 * On the primary, a lease lasts longer than on the replica by this fraction, in case their clocks run at
 * different rates. The margin is a hundred times the drift of a quartz clock.
 */
const DRIFT_MAX = 0.01;
/** A replica sends this value instead of a request number to release its lease. */
export const RELEASE_REQUEST = 0;

/**
 * The message that grants a lease. Every write that the primary acknowledged before this grant has an LSN of
 * at most `lsn`.
 */
export interface StepGrant {
  /** The number of the lease request that this grant answers. */
  readonly ask: number;
  readonly lsn: number;
}

/**
 * The start of a lease, read from both the monotonic clock and the wall clock. The monotonic clock alone is
 * not enough, because it stops while a machine is suspended.
 *
 * The lease ends as soon as `LEASE_MS` has passed on either clock. Setting the wall clock back therefore
 * cannot extend a lease. Setting it forward only leaves a gap until the next renewal.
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
   * The replica starts to use the lease only after it has applied this LSN. It is -1 for a lease that this
   * node only assumes to exist, after a restart or a promotion (see `presume`).
   */
  readonly joinLsn: number;
  /** Maps each recent request number to the time at which the primary granted the request. */
  readonly grants: Map<number, LeaseStart>;
  /** The time of the last grant that the replica has reported as received. */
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
   * True while a replica holds a lease that it has reported as received. During that time, no other node can
   * have acknowledged a write as the primary.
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

  /** Assumes that a replica holds a lease from a former primary, or from before this node restarted. */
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
   * when the grant was made.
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

/**
 * Tracks a replica's lease. A lease belongs to one stream, so a replica that reconnects starts without one.
 */
export class HeldLease {
  readonly #clock: Clock;
  #requestCount = 0;
  /** Maps each request that may still be granted to the time at which the replica sent it. */
  readonly #requests = new Map<number, LeaseStart>();
  #lastRequestMs = Number.NEGATIVE_INFINITY;
  /** A granted lease that takes effect once this node has applied `lsn`. */
  #pending: { readonly start: LeaseStart; readonly lsn: number } | undefined;
  #start: LeaseStart | undefined;
  #isReleased = false;
  /** The number of the last lease request that the primary granted. */
  #grantedRequest = 0;
  /** The last value of `#grantedRequest` that this replica has reported to the primary as received. */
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
   * Returns the number of a received grant that has not been reported to the primary yet, if there is one.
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
