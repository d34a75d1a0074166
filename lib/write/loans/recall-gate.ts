/**
 * Stands in front of the write queue. A write of a lent key waits here, as if it had not arrived, until no borrower
 * can use a copy of its keys any more. Later writes of its keys wait behind it. They also wait behind a
 * reservation, which is the place of a write that is still being worked out, and for the locks of a large transaction.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import { type CommitRequest, type KeyLocks, callbacksOf } from '../commit-request.ts';
import type { GroupCommit } from '../group-commit.ts';
import { bytesOf, detached, firstKeyOf, keysOf } from './held-write.ts';

/** Says that a borrower may use a copy of a key until a monotonic time, unless it confirms the recall first. */
export interface OpenRecall {
  readonly borrowerName: string;
  readonly untilMs: number;
}

/** Explains the time that a write has spent in front of the queue. */
export interface RecallWait {
  readonly borrowerName: string;
  readonly waitedMs: number;
}

export interface RecallGateOptions {
  readonly clock: Clock;
  readonly metrics: Pick<Metrics, 'recallWaits'>;
  readonly groupCommit: Pick<GroupCommit, 'execute' | 'whenFlushed' | 'queueOperations'>;
  /** The held writes may take as much memory as the queue. */
  readonly queueBytesMax: () => number;
  /** Returns false if no key can be lent, which spares the writes a look at their keys. */
  readonly hasLoans: () => boolean;
  /** Recalls these keys, and returns the recall that stays open for longest. */
  readonly recall: (keys: readonly string[]) => OpenRecall | undefined;
}

export interface Reservation {
  /** Resolves when reads show all earlier writes of the keys. */
  readonly ready: Promise<void>;
  /** Puts the write in the reservation's place. Without a write, it gives the place up. Only the first call counts. */
  end(write?: CommitRequest): void;
}

interface HeldWrite {
  /** A reservation has no write yet. */
  write: CommitRequest | undefined;
  /** A reservation has this callback until it waits for nothing. */
  onFree?: (() => void) | undefined;
  readonly ownLocks: KeyLocks | undefined;
  keys: readonly string[];
  bytes: number;
  readonly sinceMs: number;
  /** The borrower that this write has waited for last. */
  borrowerName: string;
}

interface PastWait extends RecallWait, Pick<HeldWrite, 'sinceMs'> {
  readonly firstKey: string | undefined;
}

const PAST_WAITS_MAX = 256;
/** This stands for the name of a borrower while a write waits only for a reservation or a lock. */
const NO_BORROWER = '';

export class RecallGate {
  readonly #options: RecallGateOptions;
  #held: HeldWrite[] = [];
  #heldBytes = 0;
  /** Maps each key of a held write to the last of those writes. */
  readonly #heldKeys = new Map<string, HeldWrite>();
  readonly #locks = new Set<KeyLocks>();
  #timer: Timer | undefined;
  #timerDueMs = Infinity;
  /** The callbacks of `whenFlushed`, each with the time of its call. */
  #flushWaiters: { readonly sinceMs: number; readonly callback: () => void }[] = [];
  readonly #pastWaits: PastWait[] = [];

  constructor(options: RecallGateOptions) {
    this.#options = options;
  }

  get holdsWrites(): boolean {
    return this.#held.length > 0;
  }

  /** The operations that wait here or in the queue. */
  get queueOperations(): number {
    return this.#options.groupCommit.queueOperations + this.#heldKeys.size;
  }

  /** Works like `GroupCommit.execute`. */
  execute(write: CommitRequest): void {
    const { groupCommit, hasLoans, clock, queueBytesMax } = this.#options;
    if (!this.holdsWrites && this.#locks.size === 0 && !hasLoans()) return groupCommit.execute(write);
    const keys = keysOf(write);
    const ownLocks = write.kind === 'plain-set' ? undefined : write.ownLocks;
    const borrowerName = this.#obstacleOf(keys, ownLocks);
    if (borrowerName === undefined) return groupCommit.execute(write);
    const bytes = bytesOf(write);
    if (this.holdsWrites && this.#heldBytes + bytes > queueBytesMax()) {
      const message = `${this.#held.length} writes are waiting for gateways to drop their keys already`;
      return callbacksOf(write).onFailed(new ShiplogError('overloaded', message));
    }
    this.#hold({ write: detached(write), ownLocks, keys, bytes, sinceMs: clock.monotonicMs(), borrowerName });
  }

  /** Keeps later writes of these keys waiting, so that they can't overtake a write that depends on them. */
  reserve(keys: readonly string[], ownLocks?: KeyLocks): Reservation {
    const { clock, groupCommit } = this.#options;
    const { promise: ready, resolve } = Promise.withResolvers<void>();
    const onFree = (): void => groupCommit.whenFlushed(resolve);
    const sinceMs = clock.monotonicMs();
    const place: HeldWrite = {
      write: undefined,
      onFree,
      ownLocks,
      keys,
      bytes: 0,
      sinceMs,
      borrowerName: NO_BORROWER,
    };
    this.#held.push(place);
    this.review();
    const end = (write?: CommitRequest): void => {
      if (place.write !== undefined || !this.#held.includes(place)) return;
      if (write === undefined) this.#held = this.#held.filter((held) => held !== place);
      else Object.assign(place, { write, keys: [...keys, ...keysOf(write)], bytes: bytesOf(write) });
      this.#reviewAll();
    };
    return { ready, end };
  }

  /** From now on, a write of a locked key waits, unless the locks are its own. */
  addLocks(locks: KeyLocks): void {
    this.#locks.add(locks);
  }

  removeLocks(locks: KeyLocks): void {
    this.#locks.delete(locks);
    this.review();
  }

  isLocked(key: string): boolean {
    return this.#locks.values().some((locks) => locks.isLocked(key));
  }

  /** Works like `GroupCommit.whenFlushed`, and also waits for the writes that are held now. */
  whenFlushed(callback: () => void): void {
    const { groupCommit, clock } = this.#options;
    if (this.holdsWrites) this.#flushWaiters.push({ sinceMs: clock.monotonicMs(), callback });
    else groupCommit.whenFlushed(callback);
  }

  /** Queues the writes that need wait no longer. It also spoils the offers of the keys that stay held. */
  review(): void {
    if (this.holdsWrites) this.#reviewAll();
  }

  #reviewAll(): void {
    const reviewed = this.#held;
    this.#held = [];
    this.#heldBytes = 0;
    this.#heldKeys.clear();
    for (const held of reviewed) {
      const borrowerName = this.#obstacleOf(held.keys, held.ownLocks);
      if (borrowerName !== undefined) this.#hold(Object.assign(held, { borrowerName }));
      else if (held.write !== undefined) this.#release(held.write, held);
      else {
        held.onFree?.();
        this.#hold(Object.assign(held, { borrowerName: NO_BORROWER, onFree: undefined }));
      }
    }
    const oldestMs = this.#held[0]?.sinceMs ?? Infinity;
    for (const waiter of this.#flushWaiters.splice(0)) {
      if (waiter.sinceMs >= oldestMs) this.#flushWaiters.push(waiter);
      else this.#options.groupCommit.whenFlushed(waiter.callback);
    }
  }

  /** Finds the wait of a recent write that has this first key, and arrived at the monotonic time `sinceMs`. */
  waitOf(firstKey: string, sinceMs: number): RecallWait | undefined {
    return this.#pastWaits.find((wait) => wait.firstKey === firstKey && wait.sinceMs >= sinceMs);
  }

  /** Recalls the keys. Returns the name of a borrower for which a write of them has to wait. */
  #obstacleOf(keys: readonly string[], ownLocks: KeyLocks | undefined): string | undefined {
    const open = this.#options.recall(keys);
    if (open !== undefined) {
      this.#reviewAt(open.untilMs);
      return open.borrowerName;
    }
    for (const locks of this.#locks) {
      if (locks !== ownLocks && keys.some((key) => locks.isLocked(key))) return NO_BORROWER;
    }
    // The held writes may be waiting for this transaction's locks, so waiting behind them would be a deadlock.
    if (ownLocks !== undefined) return undefined;
    const heldKey = this.holdsWrites ? keys.find((key) => this.#heldKeys.has(key)) : undefined;
    return heldKey === undefined ? undefined : this.#heldKeys.get(heldKey)!.borrowerName;
  }

  #hold(held: HeldWrite): void {
    this.#held.push(held);
    this.#heldBytes += held.bytes;
    for (const key of held.keys) this.#heldKeys.set(key, held);
  }

  #release(write: CommitRequest, { keys, sinceMs, borrowerName }: HeldWrite): void {
    const { clock, metrics, groupCommit } = this.#options;
    if (borrowerName === NO_BORROWER) return groupCommit.execute(write);
    metrics.recallWaits.increment();
    const waitedMs = clock.monotonicMs() - sinceMs;
    this.#pastWaits.push({ firstKey: firstKeyOf(write, keys), sinceMs, waitedMs, borrowerName });
    if (this.#pastWaits.length > PAST_WAITS_MAX) this.#pastWaits.shift();
    groupCommit.execute(write);
  }

  #reviewAt(dueMs: number): void {
    if (dueMs >= this.#timerDueMs) return;
    const { clock } = this.#options;
    this.#timer?.cancel();
    this.#timerDueMs = dueMs;
    this.#timer = clock.setTimer(Math.ceil(dueMs - clock.monotonicMs()), () => {
      this.#timerDueMs = Infinity;
      this.review();
    });
  }
}
