/**
 * Maintains the primary's *ack bound*: a record on its disk which promises that, after a given LSN, it
 * acknowledges only writes that a replica has confirmed. If an unforced failover discards writes after that
 * LSN, the record shows that no client was told that they succeeded (see protocol/ack-bound.ts).
 *
 * The primary keeps the record while all its writes wait for replicas. It removes (withdraws) the record
 * before it logs a write that waits for no replica (`ack=local` or `ack=memory`), and before it acknowledges
 * a write that no replica has confirmed.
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
   * Returns true if writes to this primary usually wait for replicas. Only then is it worth recording on disk
   * that all acknowledged writes are replicated: otherwise the next write would remove that record again.
   */
  readonly awaitsReplicas: () => boolean;
  /**
   * Called once the ack bound has been removed from the disk. The unreplicated writes for which
   * `mayAcknowledge` returned false can then be acknowledged.
   */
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
/**
 * The ack bound file also holds the highest LSN that the primary has acknowledged to clients. The primary
 * updates that LSN at most this often, because each update is a disk write.
 */
const RENEWAL_MS = 5_000;

export class AckBoundKeeper {
  readonly #options: AckBoundKeeperOptions;
  #acknowledgedLsn = 0;
  /**
   * The pause that an unreplicated write has requested, during which the primary stores no new ack bound.
   * `beginPause` later turns it into the deadline `#nextChangeMs`, so that writes need not read the clock.
   */
  #owedPauseMs = 0;
  /**
   * The monotonic time at which the pause after an unreplicated write ends. Until then, `refresh` does not
   * write the ack bound file.
   */
  #nextChangeMs = Number.NEGATIVE_INFINITY;
  #renewedMs = Number.NEGATIVE_INFINITY;
  #isSetting = false;
  #awaitedWithdrawal: Promise<void> | undefined;

  constructor(options: AckBoundKeeperOptions) {
    this.#options = options;
  }

  /**
   * Call this before queueing a write that waits for no replica. Such a write would contradict the ack bound,
   * the on-disk record that all acknowledged writes are replicated. So this method starts to remove the
   * record, and the write's commit waits for the removal.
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
   * If there was an unreplicated write since the last call, starts the pause during which `refresh` does not
   * write the ack bound file. Call this method about once a second.
   */
  beginPause(): void {
    if (this.#owedPauseMs === 0) return;
    const endMs = this.#options.clock.monotonicMs() + this.#owedPauseMs;
    this.#nextChangeMs = Math.max(this.#nextChangeMs, endMs);
    this.#owedPauseMs = 0;
  }

  /**
   * Records on disk that the primary now acknowledges only replicated writes, unless it has recently had an
   * unreplicated one. If that record (the ack bound) exists, this periodically updates its highest
   * acknowledged LSN. Call this method whenever a replica has confirmed an LSN.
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
      // If the disk write fails, `AckBoundFile` stops the node, which also ends the client requests that are
      // waiting for it. So the error needs no handling here.
      withdrawal.then(onWithdrawn, () => {});
    }
    return withdrawal === undefined;
  }

  /**
   * Records on disk that writes after the current end of the log are acknowledged only once replicated. It
   * first waits until the queued writes are logged. Otherwise a queued write that waits for no replica
   * (`ack=local`) could be logged after that point, and make the record untrue.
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
