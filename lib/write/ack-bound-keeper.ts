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
  readonly groupCommit: Pick<GroupCommit, 'whenFlushed'>;
  /** Returns the epoch in which this node may write now, or undefined if it is not the primary. */
  readonly writableEpoch: () => EpochRef | undefined;
  /**
   * Returns true if this primary normally waits for a replica before it acknowledges a write. Only such a
   * primary records on disk that it acknowledges only replicated writes. On any other primary, the next write
   * would make that record false.
   */
  readonly awaitsReplicas: () => boolean;
  /**
   * The primary may have promised, in a file, to acknowledge only replicated writes. It must withdraw that
   * promise before it acknowledges a write that no replica has. Called once the withdrawal is on disk.
   */
  readonly onWithdrawn: () => void;
}

/**
 * The primary keeps a record on disk which says that it acknowledges only replicated writes. A write with
 * `ack=local` waits for no replica, so the primary must first remove the record, which costs a disk sync. It
 * waits this long before it restores the record, so that a series of such writes pays for only one removal.
 */
const PAUSE_AFTER_LOCAL_MS = 10_000;
/**
 * The primary keeps a record on disk which says that it acknowledges only replicated writes. To acknowledge a
 * write that no replica has, it must first remove the record, which costs a disk sync. It waits this long
 * before it restores the record, so that a series of such writes pays for only one removal.
 */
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
   * The primary keeps a promise on disk to acknowledge only replicated writes. An unreplicated write removes
   * the promise, and sets this field to how long the primary must wait before restoring it.
   *
   * It is a duration, so that the write need not read the clock. `beginPause` later converts it to a
   * deadline, and resets it to 0.
   */
  #owedPauseMs = 0;
  /**
   * The primary can record on disk that it acknowledges only replicated writes. An unreplicated write, as
   * with `ack=local`, must wait for that record to be removed. More such writes are likely to follow, so
   * `refresh` does not store the record again before this monotonic time.
   */
  #nextChangeMs = Number.NEGATIVE_INFINITY;
  #renewedMs = Number.NEGATIVE_INFINITY;
  #isSetting = false;
  #awaitedWithdrawal: Promise<void> | undefined;

  constructor(options: AckBoundKeeperOptions) {
    this.#options = options;
  }

  /**
   * Call this before queueing a write that will be acknowledged without waiting for a replica (`ack=local`).
   * The primary's disk may hold a record (the ack bound) that says "every acknowledged write is replicated".
   * This write would make the record false, so this method starts to remove it. The write commits only once
   * the record is gone.
   */
  noteLocalWrite(): void {
    this.#owedPauseMs = PAUSE_AFTER_LOCAL_MS;
    this.#options.file.set(undefined);
  }

  /**
   * Call this right before acknowledging a write. Returns false if the acknowledgement has to wait.
   *
   * The primary may have recorded on disk that all writes that it acknowledges are replicated. An
   * unreplicated write must wait until that record is removed. This method starts the removal, and calls
   * `onWithdrawn` when it is done.
   * @param isReplicated true if a replica has confirmed the write.
   */
  mayAcknowledge(lsn: number, isReplicated: boolean): boolean {
    if (!isReplicated && !this.#withdrawForLoneWrite()) return false;
    this.#acknowledgedLsn = Math.max(this.#acknowledgedLsn, lsn);
    return true;
  }

  /**
   * A write that skips replication makes the primary remove its on-disk record "every acknowledged write is
   * replicated". More such writes may follow, and each removal costs a disk sync. So the primary waits a
   * while before it restores the record.
   *
   * This method starts that wait if there was such a write since the last call. Call it about once a second.
   */
  beginPause(): void {
    if (this.#owedPauseMs === 0) return;
    const endMs = this.#options.clock.monotonicMs() + this.#owedPauseMs;
    this.#nextChangeMs = Math.max(this.#nextChangeMs, endMs);
    this.#owedPauseMs = 0;
  }

  /**
   * Call this whenever a replica has confirmed a write. It updates the file that tells this node, after a
   * failover, which writes it may have acknowledged to clients. The file holds:
   * - A promise to acknowledge only replicated writes. An unreplicated write removes the promise. This method
   *   restores it once there has been no such write for a while.
   * - The highest acknowledged LSN. This method updates it every few seconds.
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
   * Call this before acknowledging a write that no replica has. A record on the primary's disk may say "every
   * acknowledged write is replicated". That would become false, so this method starts to remove the record.
   * @returns true if the record is already gone. Otherwise the acknowledgement must wait for `onWithdrawn`.
   */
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

  /**
   * Saves a record on disk that says: "a replica has confirmed every acknowledged write after LSN n". The
   * write queue may still hold writes that need no replica (`ack=local`). So this method waits until the
   * queued writes are logged, and only then takes the end of the log as n.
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
