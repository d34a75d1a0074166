/**
 * Makes writes wait until enough replicas have them. The writes are already synced on this node.
 *
 * The waiting writes are checked whenever a replica confirms an LSN or the membership changes. Each ack level
 * has its own list, sorted by LSN. So a check can stop at the first write that must still wait. One shared
 * timer handles the deadlines of all writes.
 *
 * A request that wrote nothing first waits until replicas confirm that this node is still their primary (a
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
   * Returns how many replicas have answered, since this check began, that this node is still their primary.
   * It ignores replicas that are disconnected, have inconsistent data, or are not yet known to all members.
   */
  answerCount(): number;
}

interface RollCallWaiter extends AcknowledgementWaiter {
  readonly rollCall: RollCall;
}

export interface AcknowledgementsOptions {
  readonly clock: Clock;
  /** Returns all members except this node. */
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
   * Returns true if read leases prove that no other node has taken over as primary. That is the case while
   * every replica that could take over holds an unexpired lease from this node.
   *
   * If one of those leases has expired, the call also recomputes `minAppliedLsn`. A timer normally does that,
   * but after a pause of the process, a request can run before the timer.
   */
  readonly checkLeases: () => boolean;
  /**
   * Asks the replicas whether this node is still their primary. Whenever a replica responds, the
   * implementation must call `Acknowledgements.noteChange`, which resumes the requests that await the answer.
   */
  readonly beginRollCall: () => RollCall;
  /**
   * Called just before a write is acknowledged. If it returns false, the write waits, and `noteChange` calls
   * this function again.
   *
   * The primary may have a record on disk which says that it acknowledges only replicated writes. An
   * unreplicated write must wait until `AckBoundKeeper` has removed that record.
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
   * The LSN that the most advanced replica has confirmed, or infinity if none is known. It is a shortcut for
   * `add`: a write with a higher LSN certainly has to wait, so `add` need not count its confirmations.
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
    const isLocal = level === 'memory' || level === 'local';
    return isLocal && this.#options.failover?.mayBeReplaced() === true ? 'step' : level;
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
        // `heldBy` replicas are known to have every write. A write succeeds if that is enough for its ack
        // level. If `heldBy` is 0, even a write that needs no replica fails.
        // The level `step` needs all in-sync replicas. This method does not know which replicas are in sync,
        // so it treats `step` as `all`.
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
   * Returns the highest LSN that enough replicas have confirmed for `level`. If the cluster has no replicas,
   * the level `all` needs no confirmation.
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
 * Returns whether the settings enable the ack level `step`. At that level, the primary answers a write only
 * after every up-to-date replica can serve it to readers.
 */
export function keepsStep({ ackDefault, ackMinimum }: AckSettings): boolean {
  return ackDefault === 'step' || ackMinimum === 'step';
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
