/**
 * Maintains the primary's ack bound: a promise on its disk that it acknowledges only writes that a replica
 * has confirmed (see protocol/ack-bound.ts).
 *
 * The primary sets a bound while all its writes wait for replicas. It withdraws the bound before it logs a
 * write at `ack=local` or `ack=memory`, and before it acknowledges a write that no replica has confirmed.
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
  readonly groupCommit: Pick<GroupCommit, 'whenFlushed'>;
  /** Returns the epoch in which this node may write now, or undefined if it is not the primary. */
  readonly writableEpoch: () => EpochRef | undefined;
  /**
   * Returns true if writes to this primary usually wait for replicas. Otherwise the primary does not promise
   * that its acknowledged writes are replicated, because the next write would withdraw the promise.
   */
  readonly awaitsReplicas: () => boolean;
  /** Called when a write for which `mayAcknowledge` returned false may be acknowledged. */
  readonly onWithdrawn: () => void;
}

/**
 * After a write at `ack=local`, the primary waits this long before it promises again that all acknowledged
 * writes are replicated (the ack bound). Each withdrawal of that promise delays writes by one disk sync.
 */
const PAUSE_AFTER_LOCAL_MS = 10_000;
/**
 * After a write that no replica has confirmed, the primary waits this long before it promises again, on its
 * disk, to acknowledge only replicated writes. Withdrawing the promise for another write costs a disk sync.
 */
const PAUSE_AFTER_ALONE_MS = 500;
/** The primary saves its highest acknowledged LSN at most this often, because each save is a disk write. */
const RENEWAL_MS = 5_000;

export class AckBoundKeeper {
  readonly #options: AckBoundKeeperOptions;
  #acknowledgedLsn = 0;
  /**
   * How long the primary must wait before it promises again to acknowledge only replicated writes.
   * `beginPause` converts this duration to a time, so that the write path need not read the clock.
   */
  #owedPauseMs = 0;
  /**
   * Before this monotonic time, the primary neither makes nor renews its promise to acknowledge only
   * replicated writes.
   */
  #nextChangeMs = Number.NEGATIVE_INFINITY;
  #renewedMs = Number.NEGATIVE_INFINITY;
  #isSetting = false;
  #awaitedWithdrawal: Promise<void> | undefined;

  constructor(options: AckBoundKeeperOptions) {
    this.#options = options;
  }

  /**
   * Call this before queueing a write that waits for no replica. It starts to remove from the disk the
   * primary's promise to acknowledge only replicated writes. The write's commit waits for the removal.
   */
  noteLocalWrite(): void {
    this.#owedPauseMs = PAUSE_AFTER_LOCAL_MS;
    this.#options.file.set(undefined);
  }

  /**
   * Returns whether a write that has reached its ack level may be acknowledged now.
   * @param isReplicated true if a replica has confirmed the write.
   */
  mayAcknowledge(lsn: number, isReplicated: boolean): boolean {
    if (!isReplicated && !this.#withdrawForLoneWrite()) return false;
    this.#acknowledgedLsn = Math.max(this.#acknowledgedLsn, lsn);
    return true;
  }

  /**
   * After unreplicated writes, postpones the primary's next promise to acknowledge only replicated writes.
   * Call this method about once a second.
   */
  beginPause(): void {
    if (this.#owedPauseMs === 0) return;
    const endMs = this.#options.clock.monotonicMs() + this.#owedPauseMs;
    this.#nextChangeMs = Math.max(this.#nextChangeMs, endMs);
    this.#owedPauseMs = 0;
  }

  /**
   * Makes or renews, when due, the primary's promise to acknowledge only replicated writes. Call this method
   * whenever a replica has confirmed an LSN.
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

  /**
   * Withdraws the primary's promise to acknowledge only replicated writes, so that an unreplicated write can
   * be acknowledged. Returns true once the withdrawal is on disk.
   */
  #withdrawForLoneWrite(): boolean {
    const { file, onWithdrawn } = this.#options;
    this.#owedPauseMs = Math.max(this.#owedPauseMs, PAUSE_AFTER_ALONE_MS);
    file.set(undefined);
    const { withdrawal } = file;
    if (withdrawal !== undefined && withdrawal !== this.#awaitedWithdrawal) {
      this.#awaitedWithdrawal = withdrawal;
      // Ignore a failed disk write here: `AckBoundFile` then stops the node, which ends the waiting writes.
      withdrawal.then(onWithdrawn, () => {});
    }
    return withdrawal === undefined;
  }

  /**
   * Stores the primary's promise to acknowledge only replicated writes. It first waits for the queued writes,
   * because the promise must not cover a write at `ack=local` that is still waiting for a slow disk.
   */
  #setAfterQueuedWrites({ id: epochId }: EpochRef): void {
    const { clock, file, wal, groupCommit, writableEpoch } = this.#options;
    const nextChangeMs = this.#nextChangeMs;
    this.#isSetting = true;
    groupCommit.whenFlushed(() => {
      this.#isSetting = false;
      const isDisturbed = this.#owedPauseMs > 0 || this.#nextChangeMs !== nextChangeMs;
      if (isDisturbed || writableEpoch()?.id !== epochId) return;
      this.#renewedMs = clock.monotonicMs();
      file.set({ epochId, sinceLsn: wal.end.lsn, acknowledgedLsn: wal.end.lsn });
    });
  }
}
