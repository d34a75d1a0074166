/**
 * After a failover, the old primary may have to discard writes that the new primary lacks. It then needs to
 * know whether it has acknowledged any of them to a client.
 *
 * So a primary stores a promise on its disk, the *ack bound*: "After LSN n, I acknowledge a write only once a
 * replica has it." A failover keeps all such writes, unless an operator forces it. So a discarded write after
 * LSN n was never acknowledged (see protocol/ack-bound.ts).
 *
 * This module stores the promise, and removes it before the primary could break it:
 * - before the primary logs a write that waits for no replica (`ack=local` or `ack=memory`);
 * - before the primary acknowledges a write that no replica has confirmed.
 */
import type { Clock } from '../env/time/clock.ts';
import type { EpochRef } from '../protocol/epoch-history.ts';
import type { AckBoundFile } from '../storage/wal/ack-bound-file.ts';
import type { Wal } from '../storage/wal/wal.ts';
import type { GroupCommit } from './group-commit.ts';

export interface AckBoundKeeperOptions {
  readonly clock: Clock;
  readonly file: AckBoundFile;
  readonly wal: Pick<Wal, 'end'>;
  readonly writes: Pick<GroupCommit, 'whenFlushed'>;
  /** Returns the epoch in which this node may write now, or undefined if it is not the primary. */
  readonly writableEpoch: () => EpochRef | undefined;
  /** Returns true if writes normally wait for a replica. Otherwise the next one would withdraw the bound. */
  readonly awaitsReplicas: () => boolean;
  /** Called once a withdrawal that has delayed an acknowledgement is on disk. */
  readonly onWithdrawn: () => void;
}

/**
 * A withdrawal costs a sync. After a write that waits for no replica, the bound stays withdrawn for this
 * long, so that a series of such writes pays only once.
 */
const PAUSE_AFTER_LOCAL_MS = 10_000;
/** The same pause, after acknowledging a write that no replica has. */
const PAUSE_AFTER_ALONE_MS = 500;
/**
 * The primary saves the highest LSN that it has acknowledged, so that it can later detect a failover that has
 * lost acknowledged writes. Each save costs a disk write, so saves are at least this far apart.
 */
const RENEWAL_MS = 5_000;

export class AckBoundKeeper {
  readonly #options: AckBoundKeeperOptions;
  #acknowledgedLsn = 0;
  /**
   * The pause that `beginPause` has yet to start. It is a duration, so that a write need not read the clock.
   */
  #owedPauseMs = 0;
  /** The monotonic time at which the pause ends. */
  #nextChangeMs = Number.NEGATIVE_INFINITY;
  #renewedMs = Number.NEGATIVE_INFINITY;
  #isSetting = false;
  #awaitedWithdrawal: Promise<void> | undefined;

  constructor(options: AckBoundKeeperOptions) {
    this.#options = options;
  }

  /** Call this before queueing a write that waits for no replica. It commits once the bound is withdrawn. */
  noteLocalWrite(): void {
    this.#owedPauseMs = PAUSE_AFTER_LOCAL_MS;
    this.#options.file.set(undefined);
  }

  /**
   * Call this right before acknowledging a write. Returns false if that has to wait for `onWithdrawn`.
   * @param isReplicated true if a replica has confirmed the write.
   */
  mayAcknowledge(lsn: number, isReplicated: boolean): boolean {
    if (!isReplicated && !this.#withdrawForLoneWrite()) return false;
    this.#acknowledgedLsn = Math.max(this.#acknowledgedLsn, lsn);
    return true;
  }

  /** Starts the pause that the writes since the last call have caused. Call this about once a second. */
  beginPause(): void {
    if (this.#owedPauseMs === 0) return;
    const endMs = this.#options.clock.monotonicMs() + this.#owedPauseMs;
    this.#nextChangeMs = Math.max(this.#nextChangeMs, endMs);
    this.#owedPauseMs = 0;
  }

  /**
   * Call this after each confirmation. It restores the bound after a pause, or renews its acknowledged LSN.
   */
  refresh(): void {
    const { clock, file, writableEpoch, awaitsReplicas } = this.#options;
    const nowMs = clock.monotonicMs();
    this.beginPause();
    const epoch = writableEpoch();
    if (epoch === undefined || nowMs < this.#nextChangeMs || this.#isSetting) return;
    const bound = file.current;
    if (bound?.epochId !== epoch.id) {
      if (awaitsReplicas()) this.#setAfterQueuedWrites(epoch);
    } else if (this.#acknowledgedLsn > bound.acknowledgedLsn && nowMs >= this.#renewedMs + RENEWAL_MS) {
      this.#renewedMs = nowMs;
      file.set({ ...bound, acknowledgedLsn: this.#acknowledgedLsn });
    }
  }

  /** Starts to withdraw the bound. Returns true if it is already gone. */
  #withdrawForLoneWrite(): boolean {
    const { file, onWithdrawn } = this.#options;
    this.#owedPauseMs = Math.max(this.#owedPauseMs, PAUSE_AFTER_ALONE_MS);
    file.set(undefined);
    const { withdrawal } = file;
    if (withdrawal !== undefined && withdrawal !== this.#awaitedWithdrawal) {
      this.#awaitedWithdrawal = withdrawal;
      // Clients' writes are waiting for this file update. Its errors can still be ignored: if the update
      // fails, `AckBoundFile` stops the node, and that ends the waiting requests.
      withdrawal.then(onWithdrawn, () => {});
    }
    return withdrawal === undefined;
  }

  /** Queued writes may need no replica, so the bound begins only after they are logged. */
  #setAfterQueuedWrites({ id: epochId }: EpochRef): void {
    const { clock, file, wal, writes, writableEpoch } = this.#options;
    const nextChangeMs = this.#nextChangeMs;
    this.#isSetting = true;
    writes.whenFlushed(() => {
      this.#isSetting = false;
      const isDisturbed = this.#owedPauseMs > 0 || this.#nextChangeMs !== nextChangeMs;
      if (isDisturbed || writableEpoch()?.id !== epochId) return;
      this.#renewedMs = clock.monotonicMs();
      file.set({ epochId, sinceLsn: wal.end.lsn, acknowledgedLsn: wal.end.lsn });
    });
  }
}
