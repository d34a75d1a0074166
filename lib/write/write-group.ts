/**
 * A group commit: several writes that share one disk sync of the log.
 *
 * Nothing else appends to the log until the group is synced, so each write's log sequence number (LSN) is
 * known in advance. The primary can therefore compute a request's result as soon as the request joins the
 * group. The request sees the stored data and the group's earlier writes.
 *
 * A crash could still lose those earlier writes. So if a result depends on them, the client gets it only
 * after the sync.
 */
import { LIMITS } from '../base/limits.ts';
import type { IdempotencyRecord } from '../protocol/idempotency-record.ts';
import type { DataOperation } from '../protocol/operation.ts';
import { concernsPages, decodeOperations, encodeOperations } from '../protocol/operation-codec.ts';
import type { WalkedTree } from '../protocol/page-walk.ts';
import type { AliasedRequest } from '../protocol/requested-operation.ts';
import { type KeyedRow, rowOf } from '../protocol/row.ts';
import type { DiskShortage } from '../storage/disk-reserve.ts';
import type { VisibleTable } from '../storage/table/visible-table.ts';
import { isLargeFrame } from '../storage/wal/frame.ts';
import type { Commit, CommitOutcome, FinalOutcome, SharingRequest, StagedDeletes } from './commit-request.ts';
import type { PageKeeper } from './pages/page-keeper.ts';
import { PagedChange } from './pages/paged-change.ts';
import type { BoundGuard } from '../redis/primary/queue-limits/bound-guard.ts';
import type { DiskGuard } from '../redis/primary/queue-limits/disk-guard.ts';
import { mayConcernQueues } from '../redis/primary/queue-limits/queue-flow.ts';
import type { Renewer } from './renewer.ts';
import { idempotencyRecordsOf, replayedOutcome } from './stored-outcome.ts';

/** A write request that waits in the primary's queue for the next group commit. */
export interface QueueEntry {
  readonly commit: Commit;
  /**
   * The approximate size of the request in the log. A TTL change also logs the key's current value, which is
   * not counted here, because it has not been read yet.
   */
  readonly bytes: number;
  readonly operationCount: number;
  readonly onlyDeletes: boolean;
  /** Returns the keys that the request may change. */
  keys(): readonly string[];
  /**
   * Computes the request's outcome and the operations to log for it, without adding them to `group`. `group`
   * holds the earlier requests that share the same disk sync, and this request sees their writes.
   */
  decide(group: WriteGroup): Decision;
}

export interface Decision {
  readonly outcome: FinalOutcome;
  /** The encoded operations to append to the log. The buffer is empty if the request writes nothing. */
  readonly payload: Buffer;
  readonly operationCount: number;
  /** The operations of `payload` as objects, if available. Otherwise `WriteGroup` decodes them on demand. */
  readonly operations?: readonly DataOperation[];
  /**
   * The keys of the large collections (stored as trees of pages) that need no garbage collection after this
   * request, because the request itself deletes every page that it makes obsolete.
   */
  readonly tidyRoots?: ReadonlySet<string>;
  readonly staged?: StagedDeletes;
}

export interface WriteGroupOptions {
  readonly table: VisibleTable;
  readonly pageKeeper: PageKeeper;
  readonly boundGuard: BoundGuard;
  readonly diskGuard: DiskGuard;
  /**
   * Checks that all readers of the log, such as replicas, run a release that supports large log frames.
   * @throws ShiplogError `outdated-member` if a reader is too old.
   */
  readonly admitLargeFrame: () => void;
  /**
   * Shrinks the log record of a write that changes only a key's TTL, by omitting the key's value. If
   * undefined, such writes are logged with the full value.
   */
  readonly renewer?: Renewer | undefined;
}

/** Operations that the log stores atomically. */
interface Frame {
  readonly isBatch: boolean;
  readonly payloads: Buffer[];
  operationCount: number;
}

const NO_BYTES = Buffer.alloc(0);

export class WriteGroup {
  readonly frames: Frame[] = [];
  /**
   * Tells the garbage collector which changes it can ignore. A batch that changes a large collection usually
   * deletes the replaced pages itself, and so leaves no garbage. This maps the last LSN of each batch to the
   * keys of the collections in which the batch left none.
   */
  readonly tidyRoots = new Map<number, ReadonlySet<string>>();
  /** The end of the log before this group. */
  readonly afterLsn: number;
  readonly #options: WriteGroupOptions;
  readonly #shortage: DiskShortage | undefined;
  #endLsn: number;
  #bytes = 0;
  /**
   * True if this group commit includes a large transaction whose deletes were uploaded in advance. The group
   * then accepts no more requests. A request must see the group's earlier writes, which it finds in the map
   * `#lastWrites`. These deletes are too many to add to that map, so a later request would miss them.
   */
  #hasStagedDeletes = false;
  /**
   * Maps each key to its last write in this group commit. The map is filled lazily: new writes stay in
   * `#unindexed` until a lookup needs them.
   */
  readonly #lastWrites = new Map<string, { readonly operation: DataOperation; readonly lsn: number }>();
  /**
   * The writes that have yet to be added to the map `#lastWrites`. Adding them may require decoding them, so
   * it is put off until a request reads a key. Unconditional puts read no key, and so avoid that cost.
   */
  readonly #unindexed: { readonly decision: Decision; readonly afterLsn: number }[] = [];
  /** The idempotency records that this group logs, by request id. */
  readonly #records = new Map<string, IdempotencyRecord>();
  /**
   * The requests to answer once this group's writes are synced to disk. For a retry of a request that has
   * already run, `result` is the stored record of the first attempt.
   */
  readonly #waiting: { readonly commit: Commit; readonly result: FinalOutcome | IdempotencyRecord }[] = [];

  constructor(options: WriteGroupOptions, afterLsn: number, shortage: DiskShortage | undefined) {
    this.#options = options;
    this.afterLsn = afterLsn;
    this.#endLsn = afterLsn;
    this.#shortage = shortage;
  }

  /** The LSN at which the log will end once the operations that are now in this group have been appended. */
  get endLsn(): number {
    return this.#endLsn;
  }

  nowMs(): number {
    return this.#options.table.nowMs();
  }

  /** Returns a key's row as it is after the group's writes so far. An expired row counts as missing. */
  get(key: string): KeyedRow | undefined {
    const last = this.#lastWriteOf(key);
    if (last === undefined) {
      const row = this.#options.table.get(key);
      return row && { key, value: row.value, lsn: row.lsn, expiresAtMs: row.expiresAtMs };
    }
    const { operation, lsn } = last;
    const isThere = operation.kind === 'put' && (operation.expiresAtMs ?? Infinity) > this.nowMs();
    return isThere ? rowOf(operation, lsn) : undefined;
  }

  /** Returns the group's last write of a key, if it has one. */
  unsyncedWriteOf(key: string): DataOperation | undefined {
    return this.#lastWriteOf(key)?.operation;
  }

  /** Notes that only the key's TTL changes, so that its value may be omitted from the log. */
  noteTouch(key: string): void {
    this.#options.renewer?.noteTouch(key);
  }

  /**
   * Adds a request to this group of writes, which share one disk sync. The request is normally answered after
   * that sync. It is answered at once if it logs nothing, and depends only on data that is already on disk.
   * @returns false if the group is too full, so that the request has to wait for the next group.
   * @throws if the request is refused, or a row can't be read. The request has then written nothing.
   */
  add(entry: QueueEntry): boolean {
    const { commit } = entry;
    if (!this.#hasRoom(entry.bytes)) return false;
    const first = commit.request && this.#firstAttemptOf(commit.request);
    if (first !== undefined) {
      this.#answerWhenDurable(commit, first, first.lsn);
      return true;
    }
    if (commit.sharedBy !== undefined && this.#failIfRepeated(commit, commit.sharedBy)) return true;
    const refusal = this.#shortage?.refusal;
    if (refusal !== undefined && !commit.isBatch && !entry.onlyDeletes) throw refusal;

    const decision = this.#withStagedDeletes(commit, this.#keepPages(commit, entry.decide(this)));
    const records = idempotencyRecordsOf(commit, decision.outcome);
    const recordPayload = records.length > 0 ? encodeOperations(records) : undefined;
    const bytes = decision.payload.length + (recordPayload?.length ?? 0);
    const frameBytes = bytes + (decision.staged?.bytes ?? 0);
    if (!this.#hasRoom(frameBytes)) return false;
    this.#keepReserve(entry, decision, bytes);
    this.#keepLimits(commit, decision);
    if (isLargeFrame(frameBytes)) this.#options.admitLargeFrame();

    let { outcome } = decision;
    if (!commit.awaitsSync) this.#answerEarly(commit, outcome);
    this.#append(commit, decision, recordPayload, records.length);
    for (const { requestId, fingerprint, outcome: stored } of records) {
      this.#records.set(requestId, { fingerprint, outcome: stored, lsn: this.#endLsn });
      // A request that changes no key still logs its result, so that a retry gets the same response. Set
      // `endLsn` to that log record, so that the response waits until the record is durable.
      if (decision.operationCount === 0) outcome = { ...outcome, endLsn: this.#endLsn };
    }
    if (decision.staged !== undefined && decision.staged.operationCount > 0) {
      this.#appendStaged(decision.staged, bytes > 0 ? this.frames.at(-1)! : this.#frameFor(true, 0));
      outcome = { ...outcome, endLsn: this.#endLsn };
    }
    this.#answerWhenDurable(commit, outcome, outcome.endLsn);
    return true;
  }

  /** Answers the waiting requests. Call it when the group is synced. */
  resolve(): void {
    for (const { commit, result } of this.#waiting) answer(commit, result);
  }

  reject(error: unknown): void {
    for (const { commit } of this.#waiting) commit.onFailed(error);
  }

  /**
   * Returns true if a write fits in this group commit. An empty group accepts any size, because an oversized
   * write could otherwise never commit.
   */
  #hasRoom(bytes: number): boolean {
    if (this.#hasStagedDeletes) return false;
    return this.#bytes === 0 || this.#bytes + bytes <= LIMITS.groupBytesMax;
  }

  /**
   * Keeps a request from corrupting a large collection, for example by deleting a page that is still in use.
   * A request with a `guard` may be applied partially, so only its harmful operations are skipped. Any other
   * harmful request fails.
   *
   * A writer such as an import can also protect a collection's pages while it works (`PageKeeper.hold`).
   * Deletes of those pages are skipped without an error.
   */
  #keepPages(commit: Commit, decision: Decision): Decision {
    const { outcome, payload } = decision;
    if (outcome.outcome !== 'written' || !concernsPages(payload)) return decision;
    const all = operationsOf(decision);
    const change = this.#changeOf({ ...decision, operations: all }, commit.walkedTree);
    const skipped = this.#options.pageKeeper.review(change, 'guard' in commit);
    if (skipped.size === 0) return { ...decision, operations: all, tidyRoots: change.tidyRoots() };
    const operations = all.filter(({ key }) => !skipped.has(key));
    let endLsn = this.#endLsn;
    const isKept = (lsn: number | null): boolean =>
      lsn !== null && !skipped.has(all[lsn - this.#endLsn - 1]!.key);
    const lsns = outcome.lsns.map((lsn) => (isKept(lsn) ? (endLsn += 1) : null));
    return {
      outcome: { ...outcome, lsns, endLsn },
      payload: encodeOperations(operations),
      operationCount: operations.length,
      operations,
    };
  }

  /**
   * A script may delete more keys than fit into one request, so the gateway sends those deletes in advance.
   * This method adds them to the script's final request, so that everything commits atomically.
   * @throws ShiplogError `batch-too-large`.
   */
  #withStagedDeletes({ stagedDeletes }: Commit, decision: Decision): Decision {
    if (stagedDeletes === undefined || decision.outcome.outcome !== 'written') return decision;
    const staged = stagedDeletes(decision.payload.length);
    if (staged !== undefined) return { ...decision, staged };
    return unwritten({ outcome: 'precondition-failed', index: 0, currentLsn: null, endLsn: this.afterLsn });
  }

  /**
   * Checks whether the request may be written while the disk is nearly full.
   * @throws ShiplogError `disk-full`.
   */
  #keepReserve(entry: QueueEntry, decision: Decision, bytes: number): void {
    const shortage = this.#shortage;
    const { isBatch, isMerged = false, role } = entry.commit;
    if (shortage === undefined || !isBatch) return;
    if (shortage.refusal === undefined && !mayConcernQueues(decision.payload)) return;
    const change = this.#changeOf(decision);
    const groupBytes = this.#bytes + bytes;
    this.#options.diskGuard.review(
      { change, isMerged, role, onlyDeletes: entry.onlyDeletes, groupBytes, nowMs: this.nowMs() },
      shortage,
    );
  }

  /**
   * Rejects a request that exceeds a storage quota. Also rejects a new list or stream under a key prefix
   * where any key may be evicted, because a job queue there could lose its jobs.
   * @throws ShiplogError `quota-exceeded` or `evictable-queue`.
   */
  #keepLimits(commit: Commit, decision: Decision): void {
    const { isBatch, reachedQuota, tightQuota } = commit;
    const { boundGuard } = this.#options;
    const guardsQueues = isBatch && (boundGuard.hasBounds || tightQuota !== undefined);
    if (reachedQuota === undefined && !(guardsQueues && mayConcernQueues(decision.payload))) return;
    const change = this.#changeOf(decision);
    if (guardsQueues) boundGuard.review(change);
    const workerWrite = tightQuota?.review(change, commit);
    reachedQuota?.admit(change.growth(), workerWrite);
  }

  #changeOf(decision: Decision, walkedTree?: WalkedTree): PagedChange {
    const rowBefore: PagedChange['rowBefore'] = (key) => {
      const last = this.unsyncedWriteOf(key);
      if (last === undefined) return this.#options.table.storedRow(key);
      return last.kind === 'put' ? last : undefined;
    };
    const existsBefore = (key: string): boolean => {
      const last = this.unsyncedWriteOf(key);
      return last === undefined ? this.#options.table.hasStoredRow(key) : last.kind === 'put';
    };
    return new PagedChange(
      operationsOf(decision),
      { rowBefore, existsBefore },
      walkedTree,
      decision.staged?.freedBytes,
    );
  }

  /**
   * Keeps a retried request from being applied twice when several requests share one commit. If any of
   * `requests` has run before, this method fails the whole commit and returns true.
   *
   * The retry must then be answered with the stored result of its first attempt. That result can be read only
   * once it is on disk, so the commit's failure is not reported before then.
   */
  #failIfRepeated(commit: Commit, requests: readonly SharingRequest[]): boolean {
    for (const { request } of requests) {
      const endLsn = this.#firstAttemptOf(request)?.lsn;
      if (endLsn === undefined) continue;
      this.#answerWhenDurable(
        commit,
        { outcome: 'precondition-failed', index: -1, currentLsn: null, endLsn },
        endLsn,
      );
      return true;
    }
    return false;
  }

  #firstAttemptOf({ requestId, aliasIds = [] }: AliasedRequest): IdempotencyRecord | undefined {
    for (const id of [requestId, ...aliasIds]) {
      const record = this.#records.get(id) ?? this.#options.table.idempotencyRecordOf(id);
      if (record !== undefined) return record;
    }
    return undefined;
  }

  /**
   * Responds before the disk sync, for a client that has not asked for durability.
   *
   * One kind of response must still wait for the sync: a failure caused by another write that is not on disk
   * yet. For example, a version conflict could reveal the key's new version, which a crash could still undo.
   */
  #answerEarly(commit: Commit, outcome: FinalOutcome): void {
    if (outcome.outcome === 'written') commit.onResult(acceptedOf(outcome));
    else if (outcome.endLsn <= this.afterLsn) commit.onResult(outcome);
  }

  #answerWhenDurable(commit: Commit, result: FinalOutcome | IdempotencyRecord, lsn: number): void {
    if (lsn > this.afterLsn) this.#waiting.push({ commit, result });
    else answer(commit, result);
  }

  #append(
    { isBatch }: Commit,
    decision: Decision,
    recordPayload: Buffer | undefined,
    recordCount: number,
  ): void {
    const operationCount = decision.operationCount + recordCount;
    if (operationCount === 0) return;
    const frame = this.#frameFor(isBatch, operationCount);
    frame.payloads.push(decision.payload);
    if (recordPayload !== undefined) frame.payloads.push(recordPayload);
    frame.operationCount += operationCount;
    this.#unindexed.push({ decision, afterLsn: this.#endLsn });
    this.#bytes += decision.payload.length + (recordPayload?.length ?? 0);
    this.#endLsn += operationCount;
    if (isBatch && decision.tidyRoots !== undefined) this.tidyRoots.set(this.#endLsn, decision.tidyRoots);
  }

  /**
   * Appends the deletes that a large transaction has uploaded before its commit request.
   *
   * The order in the log must be: the commit request's writes, its idempotency record, then these deletes. To
   * answer a retry, the primary finds the writes' LSNs by counting back from the record, so nothing may come
   * between the writes and the record.
   */
  #appendStaged({ payloads, operationCount }: StagedDeletes, frame: Frame): void {
    for (const payload of payloads) frame.payloads.push(payload);
    frame.operationCount += operationCount;
    this.#endLsn += operationCount;
    this.#hasStagedDeletes = true;
    // To keep the log small, `Renewer` scans a group commit for writes that change only a TTL, and strips
    // their values. Scanning a large transaction's many deletes would be slow. So make it forget the TTL
    // changes so far, which are then logged with their values.
    this.#options.renewer?.endGroup();
  }

  #frameFor(isBatch: boolean, operationCount: number): Frame {
    const last = this.frames.at(-1);
    const mayShare = last !== undefined && !last.isBatch && !isBatch;
    if (mayShare && last.operationCount + operationCount <= LIMITS.sharedFrameOperationsMax) return last;
    const frame = { isBatch, payloads: [], operationCount: 0 };
    this.frames.push(frame);
    return frame;
  }

  #lastWriteOf(key: string): { readonly operation: DataOperation; readonly lsn: number } | undefined {
    for (const { decision, afterLsn } of this.#unindexed) {
      let lsn = afterLsn;
      for (const operation of operationsOf(decision)) {
        lsn += 1;
        this.#lastWrites.set(operation.key, { operation, lsn });
      }
    }
    this.#unindexed.length = 0;
    return this.#lastWrites.get(key);
  }
}

/** Builds a `Decision` that answers a request with `outcome`, and has no operations to append to the log. */
export function unwritten(outcome: FinalOutcome): Decision {
  return { outcome, payload: NO_BYTES, operationCount: 0, operations: [] };
}

function operationsOf({ operations, payload, operationCount }: Decision): readonly DataOperation[] {
  return operations ?? (decodeOperations(payload, operationCount) as DataOperation[]);
}

function acceptedOf({ lsns, counts }: Extract<FinalOutcome, { outcome: 'written' }>): CommitOutcome {
  return { outcome: 'accepted', isWritten: lsns.map((lsn) => lsn !== null), ...(counts && { counts }) };
}

function answer(commit: Commit, result: FinalOutcome | IdempotencyRecord): void {
  if (!('fingerprint' in result)) return commit.onResult(result);
  try {
    commit.onResult(replayedOutcome(commit.request!, result));
  } catch (error) {
    commit.onFailed(error);
  }
}
