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
 * have applied. If a read finds a value with a higher LSN, the read waits until `minAppliedLsn` catches up.
 */
import * as v from 'valibot';
import { assert } from '../../base/errors.ts';
import type { Clock } from '../../env/time/clock.ts';
import { type Instant, msSince } from '../../env/time/instant.ts';
import { SharedTimer, type TimedWaiter } from '../../env/time/shared-timer.ts';

/** The duration of a lease, and therefore the longest time that writes wait for a dead or frozen replica. */
export const LEASE_MS = 600;
/** On a slow link, a lease may be up to this long (see `long-leases.ts`). */
export const LEASE_MS_MAX = 2_000;
/** Checks the length of a lease in a peer's message. */
export const LEASE_LENGTH = v.pipe(v.number(), v.minValue(LEASE_MS), v.maxValue(LEASE_MS_MAX));
export const LEASE_RENEWAL_MS = 150;
/**
 * The primary lets a lease last 1% longer than the replica does, in case their clocks run at different rates.
 * The margin is generous: a quartz clock drifts by about 0.01%.
 */
export const DRIFT_MAX = 0.01;
/**
 * A node that replaces the primary waits this long after the last grant that it has received. That grant lets
 * the old primary go on for one lease, and a lease that it grants at the last moment lasts for another.
 */
export const SUCCESSOR_WAIT_MS = 2 * LEASE_MS * (1 + DRIFT_MAX);
/**
 * A replica confirms a grant with this LSN like any other, but never reaches it, and so never uses the lease.
 */
export const UNREACHABLE_LSN = Number.MAX_SAFE_INTEGER;
/** A replica gives up its lease by sending a lease request with this number. Real requests start at 1. */
export const RELEASE_REQUEST = 0;

assert(DRIFT_MAX > 0, 'a lease ends on the replica first');
assert(LEASE_MS <= LEASE_MS_MAX, 'no lease is longer than a restarted node assumes');
assert(SUCCESSOR_WAIT_MS >= 2 * LEASE_MS * (1 + DRIFT_MAX), 'a successor waits out two leases');

/**
 * The message in which the primary grants a lease. The replica must apply the log up to and including `lsn`
 * before it uses the lease. The primary may have acknowledged those writes without waiting for this replica.
 */
export interface StepGrant {
  /** The number of the lease request that this grant answers. */
  readonly ask: number;
  readonly lsn: number;
  /** The length of the lease, if it is not `LEASE_MS`. */
  readonly leaseMs?: number | undefined;
}

/** A wall clock that is set forward can end a lease early, which is harmless: the next renewal starts a new one. */
interface LeaseStart extends Instant {
  readonly leaseMs: number;
}

function startNow(clock: Clock, leaseMs = LEASE_MS): LeaseStart {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs(), leaseMs };
}

function isRunning(start: LeaseStart | undefined, clock: Clock): boolean {
  return start !== undefined && msSince(start, clock) < start.leaseMs;
}

interface GrantedLease extends TimedWaiter {
  readonly nodeId: string;
  /** The replica uses the lease only once it has applied this LSN. It is -1 for a presumed lease. */
  readonly joinLsn: number;
  /** The times of the recent grants to this replica. The key is the number of the lease request. */
  readonly grants: Map<number, LeaseStart>;
  /** The time of the latest grant that the replica has confirmed. */
  received: LeaseStart | undefined;
}

/** The primary's side of the leases. */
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

  /**
   * Returns the highest LSN that all lease holders have applied, or Infinity if there are none. A holder that
   * is behind its `joinLsn` does not use its lease yet, so it counts as having applied that LSN.
   */
  minAppliedLsn(appliedLsnOf: (nodeId: string) => number): number {
    const nowMs = this.#clock.monotonicMs();
    let lsn = Number.POSITIVE_INFINITY;
    for (const { nodeId, deadlineMs, joinLsn } of this.#leases.values()) {
      if (deadlineMs > nowMs) lsn = Math.min(lsn, Math.max(joinLsn, appliedLsnOf(nodeId)));
    }
    return lsn;
  }

  /** True if some replica has confirmed a grant that has not expired. */
  get isFollowed(): boolean {
    for (const { received } of this.#leases.values()) if (isRunning(received, this.#clock)) return true;
    return false;
  }

  /** True if this replica has confirmed a grant that has not expired. */
  isFollowedBy(nodeId: string): boolean {
    return isRunning(this.#leases.get(nodeId)?.received, this.#clock);
  }

  /** True if this replica, should it take over, would wait until a lease of `leaseMs` from now has ended. */
  isOutwaitedBy(nodeId: string, leaseMs: number): boolean {
    const received = this.#leases.get(nodeId)?.received;
    return received !== undefined && msSince(received, this.#clock) + leaseMs <= 2 * received.leaseMs;
  }

  /** Call this before sending the grant, because the replica may use the lease as soon as it arrives. */
  grant(nodeId: string, { ask, lsn, leaseMs = LEASE_MS }: StepGrant): void {
    const nowMs = this.#clock.monotonicMs();
    const held = this.#leases.get(nodeId);
    const grants = held?.grants ?? new Map<number, LeaseStart>();
    for (const [earlier, start] of grants) if (!isRunning(start, this.#clock)) grants.delete(earlier);
    this.#set(leaseMs, {
      nodeId,
      joinLsn: held !== undefined && held.deadlineMs > nowMs ? held.joinLsn : lsn,
      grants: grants.set(ask, startNow(this.#clock, leaseMs)),
      received: held?.received,
    });
  }

  /** Records a lease that the replica may have from a former primary, or from before this node's restart. */
  presume(nodeId: string, leaseMs: number): void {
    this.#set(leaseMs, { nodeId, joinLsn: -1, grants: new Map(), received: undefined });
  }

  #set(leaseMs: number, lease: Omit<GrantedLease, 'deadlineMs'>): void {
    const endMs = this.#clock.monotonicMs() + leaseMs * (1 + DRIFT_MAX);
    // The replica may still rely on an earlier, longer lease.
    const deadlineMs = Math.max(endMs, this.#leases.get(lease.nodeId)?.deadlineMs ?? endMs);
    this.#leases.set(lease.nodeId, { ...lease, deadlineMs });
    // The timer would otherwise wake this node at the end of a lease that has been renewed.
    this.#timer.cancel();
    this.#timer.schedule(Math.min(...[...this.#leases.values()].map((each) => each.deadlineMs)));
  }

  /** Records that the replica has confirmed the grant for this request number. */
  noteReceived(nodeId: string, request: number): void {
    const lease = this.#leases.get(nodeId);
    if (lease !== undefined) lease.received = lease.grants.get(request) ?? lease.received;
  }

  /** Ends a lease early. The replica must already have given it up. */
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
  /** The times at which this replica sent its recent lease requests. The key is the request number. */
  readonly #requests = new Map<number, LeaseStart>();
  #lastRequestMs = Number.NEGATIVE_INFINITY;
  /** A granted lease that takes effect once this node has applied `lsn`. */
  #pending: { readonly start: LeaseStart; readonly lsn: number } | undefined;
  #start: LeaseStart | undefined;
  #isReleased = false;
  /** The sequence number of the last lease request that the primary granted. */
  #grantedRequest = 0;
  /** The last value of `#grantedRequest` that this replica reported to the primary (see `nextReceipt`). */
  #reportedRequest = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  release(): void {
    this.#isReleased = true;
  }

  /** Starts a lease request and returns its number, or undefined if the previous request is too recent. */
  nextRequest(): number | undefined {
    if (this.#isReleased) return RELEASE_REQUEST;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#lastRequestMs < LEASE_RENEWAL_MS) return undefined;
    this.#lastRequestMs = nowMs;
    this.#requestCount += 1;
    this.#requests.set(this.#requestCount, startNow(this.#clock, LEASE_MS_MAX));
    for (const [request, start] of this.#requests) {
      if (!isRunning(start, this.#clock)) this.#requests.delete(request);
    }
    return this.#requestCount;
  }

  accept({ ask, lsn, leaseMs = LEASE_MS }: StepGrant, visibleLsn: number): void {
    const request = this.#requests.get(ask);
    if (request === undefined) return;
    const start = { ...request, leaseMs };
    this.#activate(visibleLsn);
    this.#pending = { start, lsn };
    this.#grantedRequest = ask;
  }

  /** Returns the request number of the latest grant, or undefined if that grant is already confirmed. */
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
