/**
 * Delays the response to a write until enough replicas have it. The write is already synced on this node.
 *
 * The waiting writes are checked whenever a replica confirms an LSN or the membership changes. Writes that
 * need the same confirmations (their *ack level*) share a list, sorted by LSN. So a check can stop at the
 * first write that must still wait. One shared timer handles the deadlines of all writes.
 *
 * A request may write nothing, for example because its condition failed. Its result could be stale if another
 * node has become the primary. So it first waits until replicas confirm that they still follow this node (a
 * `RollCall`). These requests have separate lists, so that they delay no write.
 */
import { type AckLevel, strongerAck } from '../protocol/ack-level.ts';
import { counted } from '../base/counted.ts';
import { ShiplogError, expectedError } from '../base/errors.ts';
import type { Clock } from '../env/time/clock.ts';
import { SharedTimer } from '../env/time/shared-timer.ts';
import type { AckPolicy, AckSettings, AcknowledgementWaiter, ReplicaLevel } from './ack-policy.ts';

/** Another member, and how much of this node's log it has confirmed to be on its disk. */
export interface ConfirmedMember {
  readonly nodeId: string;
  /**
   * The last LSN that the member has confirmed to be on its disk. It is null in these cases, in which no
   * write may rely on the member:
   * - The member is disconnected.
   * - The member does not have a consistent copy of the data.
   * - The member is new, and not all other members know yet that it has joined.
   */
  readonly durableLsn: number | null;
}

/** A leadership check: it asks the replicas whether this node is still their primary. */
export interface RollCall {
  /**
   * Returns how many replicas have confirmed, since they were asked, that this node is still their primary. A
   * replica counts only if it is connected, its data is consistent, and all cluster members know that it has
   * joined.
   */
  answerCount(): number;
}

interface RollCallWaiter extends AcknowledgementWaiter {
  readonly rollCall: RollCall;
}

export interface AcknowledgementsOptions {
  readonly clock: Clock;
  /** Returns the other nodes of the cluster. */
  readonly others: () => readonly ConfirmedMember[];
  /**
   * Returns the highest LSN that all replicas with a read lease have applied. Returns Infinity if no replica
   * has a lease.
   *
   * A read lease is a time-limited right to serve up-to-date reads. The primary answers a write only after
   * every lease holder has applied the write. Reads from a lease holder therefore see every answered write.
   */
  readonly minAppliedLsn: () => number;
  /**
   * Returns true if this node knows, without asking the replicas, that it is still the primary. It knows that
   * while every replica that could take over holds an unexpired read lease from it, because a new primary
   * first waits for those leases to expire.
   *
   * If a lease has expired, the call also updates `minAppliedLsn`, which depends on who holds a lease. The
   * timer that normally does so may be overdue if the process was paused.
   */
  readonly checkLeases: () => boolean;
  /**
   * Asks the replicas whether this node is still their primary. Whenever a replica responds, the
   * implementation must call `Acknowledgements.noteChange`, which resumes the requests that await the answer.
   */
  readonly beginRollCall: () => RollCall;
  /**
   * Called just before a write is acknowledged. Return false to delay the acknowledgement. The function is
   * then called again at the next `noteChange`.
   *
   * The delay is needed if no replica has the write, but a file on the primary still states that all
   * acknowledged writes are replicated. `AckBoundKeeper` must remove that statement first.
   */
  readonly mayAcknowledge?: (lsn: number, isReplicated: boolean) => boolean;
  /**
   * Set if automatic failover is configured. It tells the primary when to delay acknowledging writes, for
   * example because another node may have taken over.
   */
  readonly failover?: FailoverLimits | undefined;
}

/** With automatic failover, these functions tell the primary when it must wait to acknowledge writes. */
export interface FailoverLimits {
  /**
   * Returns true if another node may have become the primary. Even a write that asks only for local
   * durability must then wait for replicas.
   */
  readonly mayBeReplaced: () => boolean;
  /** Returns the reason why the primary can't acknowledge any write at the moment, or undefined if it can. */
  readonly stallReason: () => string | undefined;
}

const IN_USE_MS = 10_000;

export class Acknowledgements implements AckPolicy {
  readonly #options: AcknowledgementsOptions;
  /**
   * The requests that wait for replicas to confirm an LSN. Each ack level, such as `ack=1`, has its own list,
   * sorted by LSN.
   */
  readonly #waiting = new Map<ReplicaLevel, AcknowledgementWaiter[]>();
  /**
   * A request that wrote nothing may have read stale data, if another node has become the primary. So it
   * waits here until replicas confirm that this node is still their primary. It then moves to `#waiting`,
   * until the data that it read is replicated. Each ack level has its own list, oldest request first.
   */
  readonly #awaitingRollCall = new Map<ReplicaLevel, RollCallWaiter[]>();
  #lastWaitMs = Number.NEGATIVE_INFINITY;
  /**
   * The highest LSN that any replica has confirmed. No replica has confirmed a write above it, so `add` can
   * make such a write wait without checking each replica. It is Infinity while unknown, so that `add` always
   * checks.
   */
  #heldLsn = Number.POSITIVE_INFINITY;
  readonly #timer: SharedTimer<AcknowledgementWaiter>;

  constructor(options: AcknowledgementsOptions) {
    this.#options = options;
    this.#timer = new SharedTimer(
      options.clock,
      () => this.#lists.flatMap(([, waiters]) => waiters),
      (late) => this.#endLate(late),
    );
  }

  /** True if any write is waiting for replicas to confirm it, or was waiting in the last ten seconds. */
  get isInUse(): boolean {
    return this.waiterCount > 0 || this.#nowMs() - this.#lastWaitMs < IN_USE_MS;
  }

  get waiterCount(): number {
    return this.#lists.reduce((count, [, waiters]) => count + waiters.length, 0);
  }

  get #lists(): readonly [ReplicaLevel, AcknowledgementWaiter[]][] {
    return [...this.#waiting, ...this.#awaitingRollCall];
  }

  levelOf(requested: AckLevel | undefined, settings: AckSettings): AckLevel {
    const level = strongerAck(requested ?? settings.ackDefault, settings.ackMinimum);
    return isLocal(level) && this.#options.failover?.mayBeReplaced() === true ? 'step' : level;
  }

  /**
   * Returns the ack level for a write, that is, which nodes must have it before the client is answered.
   * @throws ShiplogError `too-few-members` if the write asks for more replicas than the cluster has.
   * @throws ShiplogError `too-few-replicas` if fewer replicas are available than the configured minimum
   * (`ackMinimum`). This keeps an isolated primary from piling up writes that no other node has.
   */
  admit(requested: AckLevel | undefined, settings: AckSettings): AckLevel {
    const level = this.levelOf(requested, settings);
    const stallReason = this.#options.failover?.stallReason();
    if (stallReason !== undefined) {
      throw expectedError('too-few-replicas', `nothing was written: ${stallReason}`);
    }
    if (level === 'step' && !keepsStep(settings)) {
      throw new ShiplogError(
        'bad-request',
        'ack=step needs ackDefault or ackMinimum "step" on the primary: no replica is in step otherwise',
      );
    }
    if (level === 'memory' || level === 'local' || level === 'step') return level;
    const others = this.#options.others();
    if (typeof requested === 'number' && requested > others.length) {
      throw new ShiplogError(
        'too-few-members',
        `ack=${requested} asks for ${counted(requested, 'replica')}, the cluster has ${others.length}`,
      );
    }
    const counting = others.filter(({ durableLsn }) => durableLsn !== null).length;
    const needed = replicasOf(settings.ackMinimum, others.length);
    if (counting < needed) {
      throw new ShiplogError(
        'too-few-replicas',
        `ackMinimum requires ${counted(needed, 'replica')} to confirm every write, ` +
          `${counting} can at the moment`,
      );
    }
    if (typeof level === 'number' && level > others.length) {
      throw new ShiplogError(
        'too-few-replicas',
        `ackDefault requires ${counted(level, 'replica')} to confirm a write, ` +
          `the cluster has ${others.length}`,
      );
    }
    return level;
  }

  hasReached(lsn: number, level: AckLevel): boolean {
    return level === 'memory' || level === 'local' || lsn <= this.#reachedLsn(level, this.#confirmedLsns());
  }

  reached(
    lsn: number,
    level: ReplicaLevel,
    timeoutMs: number,
    timeoutError: () => ShiplogError,
  ): Promise<number> {
    return new Promise((resolve, reject) => {
      this.add(level, {
        lsn,
        deadlineMs: this.#nowMs() + timeoutMs,
        onReached: resolve,
        onLate: () => reject(timeoutError()),
        onFailed: reject,
      });
    });
  }

  stillReached(
    lsn: number,
    level: ReplicaLevel,
    timeoutMs: number,
    timeoutError: () => ShiplogError,
  ): Promise<number> {
    const { checkLeases, others, beginRollCall } = this.#options;
    if (checkLeases() || replicasOf(level, others().length) === 0) {
      return this.reached(lsn, level, timeoutMs, timeoutError);
    }
    const deadlineMs = this.#nowMs() + timeoutMs;
    return new Promise((onReached, onFailed) => {
      const onLate = (): void => onFailed(timeoutError());
      listOf(this.#awaitingRollCall, level).push({
        lsn,
        deadlineMs,
        rollCall: beginRollCall(),
        onReached,
        onLate,
        onFailed,
      });
      this.#timer.schedule(deadlineMs);
    });
  }

  /** Notifies `waiter` when enough replicas have confirmed its write, or at once if they already have. */
  add(level: ReplicaLevel, waiter: AcknowledgementWaiter): void {
    if (level === 'step' ? waiter.lsn <= this.#options.minAppliedLsn() : waiter.lsn <= this.#heldLsn) {
      const confirmedLsns = this.#confirmedLsns();
      if (this.#isDone(waiter, this.#reachedLsn(level, confirmedLsns), confirmedLsns)) {
        return waiter.onReached(holdersOf(waiter.lsn, confirmedLsns));
      }
    }
    this.#insert(level, waiter);
    this.#timer.schedule(waiter.deadlineMs);
  }

  #isDone({ lsn }: AcknowledgementWaiter, reachedLsn: number, confirmedLsns: readonly number[]): boolean {
    return (
      lsn <= reachedLsn && this.#options.mayAcknowledge?.(lsn, lsn <= (confirmedLsns[0] ?? -1)) !== false
    );
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  #insert(level: ReplicaLevel, waiter: AcknowledgementWaiter): void {
    const waiters = listOf(this.#waiting, level);
    // Keep the list sorted by LSN. Search from the end, because writes nearly always arrive in LSN order.
    let at = waiters.length;
    while (at > 0 && waiters[at - 1]!.lsn > waiter.lsn) at -= 1;
    if (at === waiters.length) waiters.push(waiter);
    else waiters.splice(at, 0, waiter);
  }

  #endLate(late: readonly AcknowledgementWaiter[]): void {
    const ended = new Set(late);
    if (late.length > 0) this.#lastWaitMs = this.#nowMs();
    for (const [, waiters] of this.#lists) {
      for (const waiter of waiters.splice(0)) if (!ended.has(waiter)) waiters.push(waiter);
    }
    for (const waiter of late) waiter.onLate();
  }

  /**
   * Completes the waiting writes that have reached their ack level. Call this method when a replica confirms
   * a higher LSN. Also call it when a replica starts or stops counting towards the ack levels.
   */
  noteChange(): void {
    const confirmedLsns = this.#confirmedLsns();
    this.#heldLsn = confirmedLsns[0] ?? Number.POSITIVE_INFINITY;
    this.#endAnsweredRollCalls(confirmedLsns.length);
    for (const [level, waiters] of this.#waiting) {
      const reachedLsn = this.#reachedLsn(level, confirmedLsns);
      let count = 0;
      while (count < waiters.length && this.#isDone(waiters[count]!, reachedLsn, confirmedLsns)) count += 1;
      if (count === 0) continue;
      this.#lastWaitMs = this.#nowMs();
      for (const waiter of waiters.splice(0, count)) waiter.onReached(holdersOf(waiter.lsn, confirmedLsns));
    }
  }

  #endAnsweredRollCalls(others: number): void {
    for (const [level, waiters] of this.#awaitingRollCall) {
      const needed = replicasOf(level, others);
      let count = 0;
      while (count < waiters.length && waiters[count]!.rollCall.answerCount() >= needed) count += 1;
      for (const waiter of waiters.splice(0, count)) this.#insert(level, waiter);
    }
  }

  /**
   * Answers all writes that are still waiting for replicas. Call it when no replica will confirm any more
   * writes, for example because this node is no longer the primary.
   * @param heldBy how many other nodes are known to have this node's whole log. A waiting write succeeds if
   *   that many replicas are enough for it, and fails otherwise. With 0, all waiting writes fail.
   */
  release(errorOf: (lsn: number) => ShiplogError, heldBy = 0): void {
    this.#timer.cancel();
    const others = this.waiterCount === 0 ? 0 : this.#options.others().length;
    for (const [level, waiters] of this.#lists) {
      for (const waiter of waiters.splice(0)) {
        // The write succeeds if at least one replica has it, and its ack level asks for no more than `heldBy`
        // replicas. The level `step` asks for all replicas in step. Their number is unknown here, so require
        // all replicas to be safe.
        if (heldBy > 0 && replicasOf(level === 'step' ? 'all' : level, others) <= heldBy) {
          waiter.onReached(heldBy);
        } else {
          waiter.onFailed(errorOf(waiter.lsn));
        }
      }
    }
  }

  /**
   * Returns the LSN up to which each replica has confirmed the log, highest first. A replica gets -1 if it
   * can't count towards acknowledging writes at the moment, for example because it is disconnected.
   */
  #confirmedLsns(): readonly number[] {
    return this.#options
      .others()
      .map(({ durableLsn }) => durableLsn ?? -1)
      .toSorted((one, other) => other - one);
  }

  /**
   * Returns the LSN up to which the primary may acknowledge writes with the ack level `level`. For example,
   * at level 2, two replicas must have confirmed a write. At every level, the replicas that may serve
   * up-to-date reads must also have applied it (`minAppliedLsn`).
   */
  #reachedLsn(level: ReplicaLevel, confirmedLsns: readonly number[]): number {
    const held =
      level === 'step' || (level === 'all' && confirmedLsns.length === 0)
        ? Number.POSITIVE_INFINITY
        : (confirmedLsns.at(level === 'all' ? -1 : level - 1) ?? -1);
    return Math.min(held, this.#options.minAppliedLsn());
  }
}

/**
 * Returns whether writes get the ack level `step`, or a higher one. The primary then answers a write only after
 * every up-to-date replica can serve it to readers.
 */
export function keepsStep({ ackDefault, ackMinimum }: AckSettings): boolean {
  return !isLocal(ackDefault) || !isLocal(ackMinimum);
}

function isLocal(level: AckLevel): boolean {
  return level === 'memory' || level === 'local';
}

function listOf<Waiter>(lists: Map<ReplicaLevel, Waiter[]>, level: ReplicaLevel): Waiter[] {
  let waiters = lists.get(level);
  if (waiters === undefined) lists.set(level, (waiters = []));
  return waiters;
}

function replicasOf(level: AckLevel, others: number): number {
  if (level === 'all') return others;
  return typeof level === 'number' ? level : 0;
}

/** Counts the replicas that have `lsn`. The confirmed LSNs must be sorted, highest first. */
function holdersOf(lsn: number, confirmedLsns: readonly number[]): number {
  let count = 0;
  while (count < confirmedLsns.length && confirmedLsns[count]! >= lsn) count += 1;
  return count;
}
