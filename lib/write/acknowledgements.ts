/**
 * Writes that are durable here and wait until enough replicas have them too. Nothing is polled: every
 * confirmation, and every change of the members, says who holds how much, and answers all whose turn
 * it is. Waiters of one level stand in the order of their LSNs, so that a confirmation looks at those
 * it answers and at one more. One timer serves them all.
 */
import { type AckLevel, strongerAck } from '../protocol/ack-level.ts';
import { counted } from '../base/counted.ts';
import { ShiplogError } from '../base/errors.ts';
import type { Clock } from '../env/time/clock.ts';
import { SharedTimer } from '../env/time/shared-timer.ts';
import type { AckPolicy, AckSettings, AcknowledgementWaiter, ReplicaLevel } from './ack-policy.ts';

/** A member beside this node, and how much of this log it is known to have on its disk. */
export interface ConfirmedMember {
  readonly nodeId: string;
  /** Null while it counts for nothing: away, without a consistent state, or not known to all others yet. */
  readonly durableLsn: number | null;
}

export interface AcknowledgementsOptions {
  readonly clock: Clock;
  /** All members but this node. */
  readonly others: () => readonly ConfirmedMember[];
  /** Up to where all replicas in step show this log; Infinity where there are none. */
  readonly minAppliedLsn: () => number;
}

const IN_USE_MS = 10_000;

export class Acknowledgements implements AckPolicy {
  readonly #options: AcknowledgementsOptions;
  /** By level, in the order of LSNs. */
  readonly #waiting = new Map<ReplicaLevel, AcknowledgementWaiter[]>();
  #lastWaitMs = Number.NEGATIVE_INFINITY;
  /**
   * The highest LSN that any of the others is known to have: what is written after that nobody has confirmed
   * yet.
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

  /** Has anybody waited in the last seconds? */
  get isInUse(): boolean {
    return this.waiterCount > 0 || this.#nowMs() - this.#lastWaitMs < IN_USE_MS;
  }

  get waiterCount(): number {
    return [...this.#waiting.values()].reduce((count, waiters) => count + waiters.length, 0);
  }

  /**
   * Before anything is stored: the level that a write gets. A minimum that can't be reached now refuses
   * it, so that a primary which is cut off from its replicas collects nothing that they lack.
   * @throws ShiplogError `too-few-members` (asked for more than there are), `too-few-replicas`.
   */
  admit(asked: AckLevel | undefined, server: AckSettings): AckLevel {
    const level = strongerAck(asked ?? server.ackDefault, server.ackMinimum);
    if (level === 'step' && !keepsStep(server)) {
      throw new ShiplogError(
        'bad-request',
        'ack=step needs ackDefault or ackMinimum "step" on the primary: no replica is in step otherwise',
      );
    }
    if (level === 'memory' || level === 'local' || level === 'step') return level;
    const others = this.#options.others();
    if (typeof asked === 'number' && asked > others.length) {
      throw new ShiplogError(
        'too-few-members',
        `ack=${asked} asks for ${counted(asked, 'replica')}, the cluster has ${others.length}`,
      );
    }
    const counting = others.filter(({ durableLsn }) => durableLsn !== null).length;
    const needed = replicasOf(server.ackMinimum, others.length);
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

  reached(lsn: number, level: ReplicaLevel, timeoutMs: number, timeoutError: () => ShiplogError): Promise<number> {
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

  /** What `reached` promises is told to the waiter: at once where enough replicas have the write. */
  add(level: ReplicaLevel, waiter: AcknowledgementWaiter): void {
    if (level === 'step' ? waiter.lsn <= this.#options.minAppliedLsn() : waiter.lsn <= this.#heldLsn) {
      const standing = this.#standing();
      if (waiter.lsn <= this.#reachedLsn(level, standing)) {
        return waiter.onReached(holdersOf(waiter.lsn, standing));
      }
    }
    this.#insert(level, waiter);
    this.#timer.watch(waiter.deadlineMs);
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  #insert(level: ReplicaLevel, waiter: AcknowledgementWaiter): void {
    let waiters = this.#waiting.get(level);
    if (waiters === undefined) this.#waiting.set(level, (waiters = []));
    // Nearly always at the end: answers of one group come in the order of its LSNs.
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

  /** Somebody has confirmed more, or counts now, or does not any more. */
  noteChange(): void {
    const standing = this.#standing();
    this.#heldLsn = standing[0] ?? Number.POSITIVE_INFINITY;
    for (const [level, waiters] of this.#waiting) {
      const reachedLsn = this.#reachedLsn(level, standing);
      let count = 0;
      while (count < waiters.length && waiters[count]!.lsn <= reachedLsn) count += 1;
      if (count === 0) continue;
      this.#lastWaitMs = this.#nowMs();
      for (const waiter of waiters.splice(0, count)) waiter.onReached(holdersOf(waiter.lsn, standing));
    }
  }

  /**
   * Ends all waiting: this node can't say any more who has what, but that everything is held by
   * `heldBy` others, e.g. by the node to which it has handed over.
   */
  release(errorOf: (lsn: number) => ShiplogError, heldBy = 0): void {
    this.#timer.cancel();
    const others = this.#waiting.size === 0 ? 0 : this.#options.others().length;
    for (const [level, waiters] of this.#waiting) {
      for (const waiter of waiters.splice(0)) {
        // Nobody is not enough for `all`, whoever was forgotten meanwhile.
        // Those in step may be all, and hear of it later.
        if (heldBy > 0 && replicasOf(level === 'step' ? 'all' : level, others) <= heldBy) {
          waiter.onReached(heldBy);
        } else {
          waiter.onFailed(errorOf(waiter.lsn));
        }
      }
    }
  }

  /** What the others have on their disks, most first. */
  #standing(): readonly number[] {
    return this.#options
      .others()
      .map(({ durableLsn }) => durableLsn ?? -1)
      .toSorted((one, other) => other - one);
  }

  /** Up to where a level is reached; with no other member, `all` asks for nobody. */
  #reachedLsn(level: ReplicaLevel, standing: readonly number[]): number {
    const held =
      level === 'step' || (level === 'all' && standing.length === 0)
        ? Number.POSITIVE_INFINITY
        : (standing.at(level === 'all' ? -1 : level - 1) ?? -1);
    return Math.min(held, this.#options.minAppliedLsn());
  }
}

/** Do replicas get leases, for which writes wait? */
export function keepsStep({ ackDefault, ackMinimum }: AckSettings): boolean {
  return ackDefault === 'step' || ackMinimum === 'step';
}

function replicasOf(level: AckLevel, others: number): number {
  if (level === 'all') return others;
  return typeof level === 'number' ? level : 0;
}

/** @param standing sorted, the highest first. */
function holdersOf(lsn: number, standing: readonly number[]): number {
  let count = 0;
  while (count < standing.length && standing[count]! >= lsn) count += 1;
  return count;
}
