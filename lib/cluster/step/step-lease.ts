/**
 * A replica is in step while it holds a lease. For as long, a write that asks for that is answered only once
 * this replica shows it, so whoever has an answer finds the write there.
 *
 *   replica   asks ─────────▶            ─────────▶ holds it until LEASE_MS after it asked
 *   primary            grants: its writes wait for the replica from now on, until LEASE_MS later
 *
 * It ends at the replica first, however long a message takes. Only the rates of both clocks matter, never the
 * time of day.
 *
 * With the next question the replica names the grant that it has. So the primary knows that it was followed
 * when it gave that one, and that nobody else answers writes until LEASE_MS later: a new primary waits for so
 * long, since it can't know what the old one still shows.
 *
 * Nodes in step show a write one after the other, a moment before it is answered. So that nobody reads it on
 * one of them and what was before on another, a read that finds it waits until all are known to show it: up
 * to `minAppliedLsn`, of which the primary tells the replicas.
 */
import type { Clock } from '../../env/time/clock.ts';
import { SharedTimer, type TimedWaiter } from '../../env/time/shared-timer.ts';

/** Writes wait no longer for a replica that is gone, or stands still. */
export const LEASE_MS = 600;
export const LEASE_RENEWAL_MS = 150;
/** One clock may run faster than the other by this share: a hundred times what quartz does. */
const DRIFT_MAX = 0.01;
/** In place of a question: this replica holds no lease from here on. */
export const RELEASE_REQUEST = 0;

/** What the primary says: all that was answered before has an LSN up to `lsn`. */
export interface StepGrant {
  /** The question that it answers. */
  readonly ask: number;
  readonly lsn: number;
}

/**
 * When a lease began, by both clocks. The monotonic one stands still while a machine is suspended, so the
 * time of day can end a lease, too. It never makes one longer: a clock that is set forward costs one renewal.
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
  /** The replica is not in step before it shows this; -1 where another primary may have granted it. */
  readonly joinLsn: number;
  /** When each of its last questions was answered. */
  readonly grants: Map<number, LeaseStart>;
  /** The last grant that the replica has named. */
  taken: LeaseStart | undefined;
}

/** Of a primary: those for which its writes wait. */
export class GrantedLeases {
  readonly #clock: Clock;
  readonly #leases = new Map<string, GrantedLease>();
  readonly #timer: SharedTimer<GrantedLease>;

  /** @param onEnded called when one has run out. */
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
    if (this.#leases.size === 0) return NOBODY;
    const nowMs = this.#clock.monotonicMs();
    return [...this.#leases.values()]
      .filter(({ deadlineMs }) => deadlineMs > nowMs)
      .map(({ nodeId }) => nodeId);
  }

  /** Up to here all who hold one show the log; Infinity where nobody does. */
  minAppliedLsn(appliedLsnOf: (nodeId: string) => number): number {
    const nowMs = this.#clock.monotonicMs();
    let lsn = Number.POSITIVE_INFINITY;
    for (const { nodeId, deadlineMs, joinLsn } of this.#leases.values()) {
      if (deadlineMs > nowMs) lsn = Math.min(lsn, Math.max(joinLsn, appliedLsnOf(nodeId)));
    }
    return lsn;
  }

  /** True while writes wait for some replica, and no other node can have answered a write as the primary. */
  get isFollowed(): boolean {
    for (const { taken } of this.#leases.values()) if (isRunning(taken, this.#clock)) return true;
    return false;
  }

  /** Before the replica hears of it. */
  grant(nodeId: string, { ask, lsn }: StepGrant): void {
    const nowMs = this.#clock.monotonicMs();
    const held = this.#leases.get(nodeId);
    const grants = held?.grants ?? new Map<number, LeaseStart>();
    for (const [earlier, start] of grants) if (!isRunning(start, this.#clock)) grants.delete(earlier);
    this.#set({
      nodeId,
      joinLsn: held !== undefined && held.deadlineMs > nowMs ? held.joinLsn : lsn,
      grants: grants.set(ask, startNow(this.#clock)),
      taken: held?.taken,
    });
  }

  /** For one that may hold a lease of a former primary, or of this one before it started again. */
  presume(nodeId: string): void {
    this.#set({ nodeId, joinLsn: -1, grants: new Map(), taken: undefined });
  }

  #set(lease: Omit<GrantedLease, 'deadlineMs'>): void {
    const deadlineMs = this.#clock.monotonicMs() + LEASE_MS * (1 + DRIFT_MAX);
    this.#leases.set(lease.nodeId, { ...lease, deadlineMs });
    this.#timer.watch(deadlineMs);
  }

  /** The replica has named a grant: it followed this primary after that was given. */
  noteReceived(nodeId: string, ask: number): void {
    const lease = this.#leases.get(nodeId);
    if (lease !== undefined) lease.taken = lease.grants.get(ask) ?? lease.taken;
  }

  /** The replica has said that it holds none. */
  end(nodeId: string): void {
    this.#leases.delete(nodeId);
  }

  close(): void {
    this.#timer.cancel();
  }
}

const NOBODY: readonly string[] = [];

/** Of a replica, for one stream: whoever begins another one holds none. */
export class HeldLease {
  readonly #clock: Clock;
  #askCount = 0;
  /** Of the last question, and of those before it that may still be answered. */
  readonly #asks = new Map<number, LeaseStart>();
  #lastAskedMs = Number.NEGATIVE_INFINITY;
  /** Granted; it counts once this node shows `lsn`. */
  #coming: { readonly start: LeaseStart; readonly lsn: number } | undefined;
  #start: LeaseStart | undefined;
  #isGivenBack = false;
  /** The last grant that came, and the last that the primary was told of. */
  #takenAsk = 0;
  #namedAsk = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  giveBack(): void {
    this.#isGivenBack = true;
  }

  /**
   * @returns the number of a question that is to be asked now; undefined where it is too early for another
   * one.
   */
  ask(): number | undefined {
    if (this.#isGivenBack) return RELEASE_REQUEST;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#lastAskedMs < LEASE_RENEWAL_MS) return undefined;
    this.#lastAskedMs = nowMs;
    this.#askCount += 1;
    this.#asks.set(this.#askCount, startNow(this.#clock));
    for (const [ask, start] of this.#asks) if (!isRunning(start, this.#clock)) this.#asks.delete(ask);
    return this.#askCount;
  }

  take({ ask, lsn }: StepGrant, shownLsn: number): void {
    const start = this.#asks.get(ask);
    if (start === undefined) return;
    this.#note(shownLsn);
    this.#coming = { start, lsn };
    this.#takenAsk = ask;
  }

  /** The question whose grant the primary is to be told of now; undefined where it knows. */
  nameGrant(): number | undefined {
    if (this.#takenAsk === this.#namedAsk) return undefined;
    this.#namedAsk = this.#takenAsk;
    return this.#namedAsk;
  }

  isHeld(shownLsn: number): boolean {
    this.#note(shownLsn);
    return !this.#isGivenBack && isRunning(this.#start, this.#clock);
  }

  #note(shownLsn: number): void {
    if (this.#coming === undefined || shownLsn < this.#coming.lsn) return;
    this.#start = this.#coming.start;
    this.#coming = undefined;
  }
}
