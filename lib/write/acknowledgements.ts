/**
 * Holds the responses to writes that are synced on this node until enough replicas have the writes too.
 *
 * Nothing is polled. Each confirmation from a replica, and each change of membership, completes the writes
 * that now satisfy their ack level. The waiting writes of each level are sorted by LSN, so the search stops
 * at the first one that must still wait. All waiting writes share one timer.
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
   * The last LSN that the member has confirmed. It is null if the member's confirmations don't count now:
   * - The member is disconnected.
   * - It has no consistent state.
   * - Some other member does not know about it yet.
   */
  readonly durableLsn: number | null;
}

export interface AcknowledgementsOptions {
  readonly clock: Clock;
  /** Returns all members except this node. */
  readonly others: () => readonly ConfirmedMember[];
  /**
   * Returns the highest LSN that is readable on every replica that holds a lease, or Infinity if none does. A
   * lease is the primary's promise that writes wait until that replica can serve them. Such a replica is
   * called "in step".
   */
  readonly minAppliedLsn: () => number;
}

const IN_USE_MS = 10_000;

export class Acknowledgements implements AckPolicy {
  readonly #options: AcknowledgementsOptions;
  /** Each level has a list of waiters, sorted by LSN. */
  readonly #waiting = new Map<ReplicaLevel, AcknowledgementWaiter[]>();
  #lastWaitMs = Number.NEGATIVE_INFINITY;
  /**
   * The highest LSN that any other member has confirmed. It is a shortcut for `add`: a write with a higher
   * LSN is on no replica yet, so there is nothing to count.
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
   * Returns the ack level that applies to a write, or refuses the write.
   * @throws ShiplogError `too-few-members` if the write asks for more replicas than the cluster has.
   * @throws ShiplogError `too-few-replicas` if too few replicas are available for `ackMinimum`. This keeps an
   * isolated primary from piling up writes that no other node has.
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
   * Completes the waiting writes that now satisfy their ack level. Call this when a replica confirms a higher
   * LSN, or when the set of replicas whose confirmations count changes.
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
   * Completes all waiting writes now. Call it when this node will get no more confirmations.
   * @param heldBy how many other nodes are known to have the whole log. After a handover, for example, the
   * new primary has it. A write succeeds if that many replicas satisfy its ack level, and fails otherwise.
   */
  release(errorOf: (lsn: number) => ShiplogError, heldBy = 0): void {
    this.#timer.cancel();
    const others = this.#waiting.size === 0 ? 0 : this.#options.others().length;
    for (const [level, waiters] of this.#waiting) {
      for (const waiter of waiters.splice(0)) {
        // A write succeeds if enough other nodes have the whole log. Two special cases:
        // - If no other node has it, every write fails, even `ack=all` in a cluster that has shrunk to one.
        // - `ack=step` waits for the replicas that hold a lease. Any replica might, so treat it as `all`.
        if (heldBy > 0 && replicasOf(level === 'step' ? 'all' : level, others) <= heldBy) {
          waiter.onReached(heldBy);
        } else {
          waiter.onFailed(errorOf(waiter.lsn));
        }
      }
    }
  }

  /**
   * Returns the confirmed LSNs of the other members, highest first. A member whose confirmations don't count
   * at the moment, for example a disconnected one, has -1.
   */
  #confirmedLsns(): readonly number[] {
    return this.#options
      .others()
      .map(({ durableLsn }) => durableLsn ?? -1)
      .toSorted((one, other) => other - one);
  }

  /**
   * Returns the highest LSN that satisfies the ack level `level`. In a cluster of one node, `all` needs no
   * confirmation.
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
 * Returns whether `ack=step` is enabled. At that level, a write waits until it is readable on every replica
 * that holds a lease. The primary grants such leases only while the level is enabled.
 */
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
