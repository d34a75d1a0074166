/**
 * The epoch history records which LSNs were written in which epoch. It is never trimmed. The log, the SQLite
 * database and every snapshot each store it.
 *
 * To find where two logs diverge, always compare their histories. Comparing only their highest committed LSNs
 * can lose data or miss a difference (see Kafka's KIP-101 and KIP-279).
 */
import { assert } from '../base/errors.ts';
import { isId } from '../base/id.ts';
import { type Position, POSITION_ZERO, epochTagOf } from './position.ts';

/**
 * Identifies an epoch. The number alone is not enough, because two concurrent promotions can pick the same.
 */
export interface EpochRef {
  readonly number: number;
  /** 128 random bits as 32 hex digits. */
  readonly id: string;
}

/**
 * How far a peer's epoch number may be above the latest known one. Real numbers rise by one per promotion
 * attempt. A forged one near the maximum would leave none for later promotions.
 */
const EPOCH_LEAP_MAX = 1_000_000;

/**
 * Returns false if a peer's epoch number is so far above the highest known one that it is probably forged.
 */
export function isWithinReach(number: number, knownNumber: number): boolean {
  return number <= knownNumber + EPOCH_LEAP_MAX;
}

export interface Epoch extends EpochRef {
  /** LSN of the epoch's epoch-begin record. */
  readonly firstLsn: number;
  /** Last LSN of the epoch, or null while it is open. */
  readonly lastLsn: number | null;
  /** The chain at `lastLsn`, or null while the epoch is open. */
  readonly endChain: number | null;
}

/** A point in the log that can be compared between nodes. */
export interface LogPoint {
  readonly lsn: number;
  /** A rolling checksum of the whole log up to `lsn`. */
  readonly chain: number;
}

export class EpochHistory {
  static readonly EMPTY = new EpochHistory([]);

  readonly epochs: readonly Epoch[];
  /** The tags are precomputed, because every request needs a position. */
  readonly #tags: readonly string[];

  constructor(epochs: readonly Epoch[]) {
    for (const [index, epoch] of epochs.entries()) {
      const next = epochs[index + 1];
      assert(isId(epoch.id), `epoch id ${epoch.id} is not 32 hex digits`);
      assert((epoch.lastLsn === null) === (next === undefined), 'exactly the last epoch is open');
      assert(next === undefined || next.firstLsn === epoch.lastLsn! + 1, 'epochs follow without a gap');
      assert(next === undefined || next.number > epoch.number, 'epoch numbers rise');
    }
    this.epochs = epochs;
    this.#tags = epochs.map(({ id }) => epochTagOf(id));
  }

  get current(): Epoch | undefined {
    return this.epochs.at(-1);
  }

  /** Returns a new history in which the current epoch ends at `parentEnd`, and `epoch` follows it. */
  opened(epoch: EpochRef, parentEnd: LogPoint): EpochHistory {
    const closed = this.epochs.map((each) =>
      each.lastLsn === null ? { ...each, lastLsn: parentEnd.lsn, endChain: parentEnd.chain } : each,
    );
    return new EpochHistory([
      ...closed,
      { number: epoch.number, id: epoch.id, firstLsn: parentEnd.lsn + 1, lastLsn: null, endChain: null },
    ]);
  }

  /** Returns the history of a log that is cut after `lsn`. Its last epoch is open. */
  through(lsn: number): EpochHistory {
    const begun = this.epochs.filter(({ firstLsn }) => firstLsn <= lsn);
    return new EpochHistory(
      begun.map((each) => (each === begun.at(-1) ? { ...each, lastLsn: null, endChain: null } : each)),
    );
  }

  epochAt(lsn: number): Epoch | undefined {
    return this.epochs[this.#indexAt(lsn)];
  }

  /** Returns the index of the epoch that contains `lsn`, or -1. */
  #indexAt(lsn: number): number {
    // Almost every lookup is for the current epoch, so search from the newest.
    for (let index = this.epochs.length - 1; index >= 0; index -= 1) {
      const { firstLsn, lastLsn } = this.epochs[index]!;
      if (lsn >= firstLsn) return lastLsn === null || lsn <= lastLsn ? index : -1;
    }
    return -1;
  }

  find(epochId: string): Epoch | undefined {
    return this.epochs.find((epoch) => epoch.id === epochId);
  }

  positionOf(lsn: number): Position {
    const index = this.#indexAt(lsn);
    if (index === -1) return { ...POSITION_ZERO, lsn };
    return { epochNumber: this.epochs[index]!.number, epochTag: this.#tags[index]!, lsn };
  }

  /**
   * Returns true if this history assigns the position's LSN to the position's epoch, and always for LSN 0.
   */
  contains(position: Position): boolean {
    if (position.lsn === 0) return true;
    const epoch = this.epochAt(position.lsn);
    return (
      epoch !== undefined &&
      epoch.number === position.epochNumber &&
      epochTagOf(epoch.id) === position.epochTag
    );
  }

  toJSON(): readonly Epoch[] {
    return this.epochs;
  }
}

/**
 * Returns the last LSN that two histories share, or 0 if they share no epoch. An open epoch ends where its
 * log ends, at `ownEndLsn` or `otherEndLsn`.
 */
export function forkPoint(
  own: EpochHistory,
  ownEndLsn: number,
  other: EpochHistory,
  otherEndLsn: number,
): number {
  for (let index = own.epochs.length - 1; index >= 0; index -= 1) {
    const epoch = own.epochs[index]!;
    const shared = other.find(epoch.id);
    if (shared !== undefined) {
      return Math.min(epoch.lastLsn ?? ownEndLsn, shared.lastLsn ?? otherEndLsn);
    }
  }
  return 0;
}
