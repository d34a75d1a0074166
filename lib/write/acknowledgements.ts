/**
 * Holds writes that are synced on this node until enough replicas have them too.
 *
 * Nothing is polled: each confirmation, and each change of the members, completes the writes that have now
 * reached their level. The waiters of a level are sorted by LSN, so a confirmation looks only at the waiters
 * that it completes, and at one more. All waiters share one timer.
 */
import { type AckLevel, strongerAck } from '../protocol/ack-level.ts';
import { counted } from '../base/counted.ts';
import { ShiplogError } from '../base/errors.ts';
import type { Clock } from '../env/time/clock.ts';
import { SharedTimer } from '../env/time/shared-timer.ts';
import type { AckPolicy, AckSettings, AcknowledgementWaiter, ReplicaLevel } from './ack-policy.ts';

/** Another member, and how much of this node's log it has confirmed to be on its disk. */
export interface ConfirmedMember {
  readonly nodeId: string;
  /**
   * This is null while the member doesn't count: it is disconnected, has no consistent state, or is not yet
   * known to all other members.
   */
  readonly durableLsn: number | null;
}

export interface AcknowledgementsOptions {
  readonly clock: Clock;
  /** Returns all members except this node. */
  readonly others: () => readonly ConfirmedMember[];
  /** Returns the highest LSN that all replicas in step show, or Infinity if no replica is in step. */
  readonly minAppliedLsn: () => number;
}

const IN_USE_MS = 10_000;

export class Acknowledgements implements AckPolicy {
  readonly #options: AcknowledgementsOptions;
  /** Each level has a list of waiters, sorted by LSN. */
  readonly #waiting = new Map<ReplicaLevel, AcknowledgementWaiter[]>();
  #lastWaitMs = Number.NEGATIVE_INFINITY;
  /**
   * This is the highest LSN that any other member has confirmed. `add` need not count replicas for a later
   * write.
   */
  #heldLsn = Number.POSITIVE_INFINITY;
  readonly #timer: SharedTimer<AcknowledgementWaiter>;

  constructor(options: AcknowledgementsOptions) {
    this.#options = options;
    this.#timer = new SharedTimer(
      options.clock,
      () => [...this.#waiting.values()].flat(),
      (late) => this.#endLate(late),
    );
  }

  /** This is true if a write waits for replicas now, or has done so in the last ten seconds. */
  get isInUse(): boolean {
    return this.waiterCount > 0 || this.#nowMs() - this.#lastWaitMs < IN_USE_MS;
  }

  get waiterCount(): number {
    return [...this.#waiting.values()].reduce((count, waiters) => count + waiters.length, 0);
  }

  /**
   * Returns the level that a write gets. It refuses the write if `ackMinimum` can't be reached now, so that a
   * primary that is cut off from its replicas collects no writes that they lack.
   * @throws ShiplogError `too-few-members` if the write asks for more replicas than exist, or
   * `too-few-replicas`.
   */
  admit(requested: AckLevel | undefined, settings: AckSettings): AckLevel {
    const level = strongerAck(requested ?? settings.ackDefault, settings.ackMinimum);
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

  /** Registers a waiter, or calls it back at once if enough replicas have its write already. */
  add(level: ReplicaLevel, waiter: AcknowledgementWaiter): void {
    if (level === 'step' ? waiter.lsn <= this.#options.minAppliedLsn() : waiter.lsn <= this.#heldLsn) {
      const confirmedLsns = this.#confirmedLsns();
      if (waiter.lsn <= this.#reachedLsn(level, confirmedLsns)) {
        return waiter.onReached(holdersOf(waiter.lsn, confirmedLsns));
      }
    }
    this.#insert(level, waiter);
    this.#timer.schedule(waiter.deadlineMs);
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  #insert(level: ReplicaLevel, waiter: AcknowledgementWaiter): void {
    let waiters = this.#waiting.get(level);
    if (waiters === undefined) this.#waiting.set(level, (waiters = []));
    // The waiter nearly always belongs at the end, because the writes of a group complete in LSN order.
    let at = waiters.length;
    while (at > 0 && waiters[at - 1]!.lsn > waiter.lsn) at -= 1;
    if (at === waiters.length) waiters.push(waiter);
    else waiters.splice(at, 0, waiter);
  }

  #endLate(late: readonly AcknowledgementWaiter[]): void {
    const ended = new Set(late);
    if (late.length > 0) this.#lastWaitMs = this.#nowMs();
    for (const [level, waiters] of this.#waiting) {
      this.#waiting.set(
        level,
        waiters.filter((waiter) => !ended.has(waiter)),
      );
    }
    for (const waiter of late) waiter.onLate();
  }

  /**
   * Completes the waiters that have reached their level. Call this when a replica confirms more, or starts or
   * stops counting.
   */
  noteChange(): void {
    const confirmedLsns = this.#confirmedLsns();
    this.#heldLsn = confirmedLsns[0] ?? Number.POSITIVE_INFINITY;
    for (const [level, waiters] of this.#waiting) {
      const reachedLsn = this.#reachedLsn(level, confirmedLsns);
      let count = 0;
      while (count < waiters.length && waiters[count]!.lsn <= reachedLsn) count += 1;
      if (count === 0) continue;
      this.#lastWaitMs = this.#nowMs();
      for (const waiter of waiters.splice(0, count)) waiter.onReached(holdersOf(waiter.lsn, confirmedLsns));
    }
  }

  /**
   * Ends all waiting, because this node gets no more confirmations. A waiter succeeds if its level needs at
   * most `heldBy` replicas, and fails otherwise.
   * @param heldBy is the number of other nodes known to have the whole log, such as the target of a handover.
   */
  release(errorOf: (lsn: number) => ShiplogError, heldBy = 0): void {
    this.#timer.cancel();
    const others = this.#waiting.size === 0 ? 0 : this.#options.others().length;
    for (const [level, waiters] of this.#waiting) {
      for (const waiter of waiters.splice(0)) {
        // Zero holders never satisfy `all`, even if every other member was forgotten meanwhile. `step` is
        // treated as `all`, because every replica may be in step and may not show the write yet.
        if (heldBy > 0 && replicasOf(level === 'step' ? 'all' : level, others) <= heldBy) {
          waiter.onReached(heldBy);
        } else {
          waiter.onFailed(errorOf(waiter.lsn));
        }
      }
    }
  }

  /** Returns the confirmed LSNs of the other members, highest first. A member that doesn't count has -1. */
  #confirmedLsns(): readonly number[] {
    return this.#options
      .others()
      .map(({ durableLsn }) => durableLsn ?? -1)
      .toSorted((one, other) => other - one);
  }

  /**
   * Returns the highest LSN that has reached `level`. In a cluster of one node, `all` needs no confirmation.
   */
  #reachedLsn(level: ReplicaLevel, confirmedLsns: readonly number[]): number {
    const held =
      level === 'step' || (level === 'all' && confirmedLsns.length === 0)
        ? Number.POSITIVE_INFINITY
        : (confirmedLsns.at(level === 'all' ? -1 : level - 1) ?? -1);
    return Math.min(held, this.#options.minAppliedLsn());
  }
}

/** Returns whether the primary grants step leases to replicas, and lets writes wait for their holders. */
export function keepsStep({ ackDefault, ackMinimum }: AckSettings): boolean {
  return ackDefault === 'step' || ackMinimum === 'step';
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
