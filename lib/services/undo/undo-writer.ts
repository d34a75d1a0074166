/**
 * Compares keys with their old rows, and writes those that differ. It commits one batch at a time, and waits
 * outside the write queue while SQLite is behind, as an import does.
 *
 * A root waits until its pages are back. The writer deletes no page: that is left to the primary's sweeper.
 */
import { LIMITS } from '../../base/limits.ts';
import type { DataOperation, PutOperation } from '../../protocol/operation.ts';
import { hasIndex } from '../../protocol/page-walk.ts';
import type { Value } from '../../protocol/value.ts';
import { nextTurn } from '../../env/time/clock.ts';
import { whileOverloaded } from '../../env/time/while-overloaded.ts';
import type { GuardedCommit } from '../../write/guarded-commit.ts';
import type { UndoRequest } from '../past/past-api.ts';
import type { WriteService } from '../write-service.ts';
import type { ChangedKey } from './changed-keys.ts';
import { PageRestorer, type PageRestorerDependencies, type RestoredPages } from './page-restorer.ts';
import { sparesLocks } from './spared-locks.ts';
import { type KeyFacts, type UndoDecision, decideUndo, unlessExpired } from './undo-decision.ts';
import { UndoTally } from './undo-tally.ts';
import { unlessDamaged } from '../../storage/table/check/table-damage.ts';

export interface UndoWriterDependencies extends Omit<PageRestorerDependencies, 'commit'> {
  /** The memory for the keys and old values of one slice. */
  readonly bytesMax: number;
  readonly writes: Pick<
    WriteService,
    'executeGuarded' | 'newChangeId' | 'acknowledgeUnchanged' | 'holdPages' | 'hasFills' | 'untilFlushed'
  >;
}

/** A changed key with its old row. */
export interface UndoneKey extends Pick<KeyFacts, 'old'> {
  readonly changed: ChangedKey;
}

interface PendingWrite extends Required<UndoDecision> {
  readonly changed: ChangedKey;
  readonly facts: KeyFacts;
}

interface PendingRoot extends PendingWrite {
  readonly operation: PutOperation;
}

/**
 * The pages of this many collections are searched for together. One collection's page keys may take 2 MiB.
 */
const ROOTS_MAX = 64;

/** A batch has at most this many keys, because the node does nothing else while it looks them up. */
export const BATCH_KEYS = 1_024;

export class UndoWriter {
  readonly tally: UndoTally;
  /** The collections that the undo leaves unchanged, because one of their old pages can't be found. */
  readonly damagedRoots: string[] = [];
  readonly #dependencies: UndoWriterDependencies;
  readonly #request: UndoRequest;
  readonly #sparesLocks: boolean;
  #pending = new Map<string, PendingWrite>();
  #roots = new Map<string, PendingRoot>();
  /** The large collections that this undo has finished, including their pages. */
  readonly #doneRoots = new Set<string>();
  /** The keys that were looked up since the last commit, and the length of their old and current values. */
  #changeId: string | undefined;
  #batch = { keyCount: 0, length: 0 };
  #written: { readonly firstLsn: number; readonly lastLsn: number } | undefined;

  constructor(dependencies: UndoWriterDependencies, request: UndoRequest) {
    this.tally = new UndoTally(dependencies.engine.timeOfDay.corrections);
    this.#dependencies = dependencies;
    this.#request = request;
    this.#sparesLocks = sparesLocks(request.range);
  }

  /** The LSNs of the first and the last acknowledged write, or undefined while there is none. */
  get written(): { readonly firstLsn: number; readonly lastLsn: number } | undefined {
    return this.#written;
  }

  /** Takes up to `BATCH_KEYS` keys. Some of their writes may wait for the next call, or for `finish`. */
  async add(keys: readonly UndoneKey[]): Promise<void> {
    const lookedUp = keys.filter(({ changed }) => mayExist(changed)).map(({ changed }) => changed.key);
    if (lookedUp.length > 0) await this.#dependencies.engine.prefetchFromDisk(lookedUp);
    for (const key of keys) {
      this.#decide(key);
      await this.#flushIfFull();
      if (this.#roots.size === ROOTS_MAX) await this.finish();
    }
  }

  /** Commits all writes that wait. */
  async finish(): Promise<void> {
    await this.#flush();
    if (this.#roots.size > 0) await this.#writeRoots();
  }

  /**
   * Restores the missing pages of collections whose roots the undo leaves unchanged. Call it after the last
   * `finish`.
   */
  async mend(rootKeys: ReadonlySet<string>): Promise<void> {
    const { engine, writes } = this.#dependencies;
    const keys = [...rootKeys.difference(this.#doneRoots)];
    while (keys.length > 0) {
      using hold = writes.holdPages();
      const part = keys.splice(0, ROOTS_MAX);
      for (const key of part) hold.roots.add(key);
      await writes.untilFlushed();
      const rows = new Map(part.map((key) => [key, engine.table.get(key)]));
      const roots = new Map<string, Value>();
      for (const [key, row] of rows) if (hasIndex(row?.value)) roots.set(key, row.value);
      const { damaged, mended } = await this.#restorePages(roots);
      for (const key of mended.difference(damaged)) {
        this.tally.count('restored', { key, current: null, old: rows.get(key)! });
      }
    }
  }

  #decide({ changed, old }: UndoneKey): void {
    const { table } = this.#dependencies.engine;
    const { key, isWrittenLater, isEvicted } = changed;
    const nowMs = table.nowMs();
    // `storedRow` leaves the row cache to the keys that clients read.
    const stored = mayExist(changed) ? unlessDamaged(() => table.storedRow(key), 'damaged') : undefined;
    const isDamaged = stored === 'damaged';
    const current = isDamaged ? null : unlessExpired(stored ?? null, nowMs);
    const facts = { key, old, current, isDamaged, isWrittenLater, isEvicted, sparesLocks: this.#sparesLocks };
    const { outcome, operation } = decideUndo(facts, nowMs);
    this.#batch.keyCount += 1;
    this.#batch.length += (old?.value.length ?? 0) + (current?.value.length ?? 0);
    if (operation !== undefined && (hasIndex(old?.value) || hasIndex(current?.value))) {
      this.#doneRoots.add(key);
    }
    if (operation === undefined || this.#request.isDryRun) this.tally.count(outcome, facts);
    else this.#enqueue({ outcome, operation, changed, facts });
  }

  #enqueue(write: PendingWrite): void {
    const { operation } = write;
    if (operation.kind === 'put' && hasIndex(operation.value)) {
      this.#roots.set(operation.key, { ...write, operation });
    } else this.#pending.set(operation.key, write);
  }

  async #writeRoots(): Promise<void> {
    const { writes } = this.#dependencies;
    const roots = this.#roots;
    this.#roots = new Map();
    using hold = writes.holdPages();
    for (const key of roots.keys()) hold.roots.add(key);
    // The delete of a page may have been accepted just before its collection was pinned, so wait until it is
    // visible.
    await writes.untilFlushed();
    const values = new Map(roots.entries().map(([key, { operation }]) => [key, operation.value]));
    const { damaged } = await this.#restorePages(values);
    for (const [key, root] of roots) {
      if (damaged.has(key)) continue;
      this.#pending.set(key, root);
      this.#batch.keyCount += 1;
      this.#batch.length += root.operation.value.length;
      await this.#flushIfFull();
    }
    await this.#flush();
  }

  async #restorePages(roots: ReadonlyMap<string, Value>): Promise<RestoredPages> {
    const commit = async (pages: readonly PutOperation[]): Promise<unknown> =>
      this.#request.isDryRun || (await this.#commit(pages, () => true));
    const restored = await new PageRestorer({ ...this.#dependencies, commit }).restore(roots);
    this.damagedRoots.push(...restored.damaged);
    return restored;
  }

  #flushIfFull(): Promise<void> | undefined {
    const { keyCount, length } = this.#batch;
    return keyCount >= BATCH_KEYS || length >= LIMITS.importBatchBytes ? this.#flush() : undefined;
  }

  /** Commits the pending writes, and counts them once they are acknowledged. */
  async #flush(): Promise<void> {
    const pending = this.#pending;
    this.#pending = new Map();
    this.#batch = { keyCount: 0, length: 0 };
    this.#request.signal.throwIfAborted();
    if (pending.size === 0) return await nextTurn(this.#dependencies.clock);
    const operations = Array.from(pending.values(), ({ operation }) => operation);
    const written = new Set(
      await this.#commit(operations, (key, hasUnsyncedWrite) =>
        this.#shouldWrite(pending.get(key)!, hasUnsyncedWrite),
      ),
    );
    for (const { outcome, operation, facts } of pending.values()) {
      this.tally.count(written.has(operation) ? outcome : 'kept', facts);
    }
  }

  #shouldWrite({ changed }: PendingWrite, hasUnsyncedWrite: (key: string) => boolean): boolean {
    const { key, isWrittenLater, isEvicted } = changed;
    if (isWrittenLater || isEvicted) return false;
    // The queue lets a put pass an unsynced expiry. If the key is still alive, that expiry is an eviction.
    return !hasUnsyncedWrite(key) || this.#dependencies.engine.table.get(key) === undefined;
  }

  /** Returns the operations that were written. The others have given way to a client's write. */
  async #commit(
    operations: readonly DataOperation[],
    shouldWrite: GuardedCommit['shouldWrite'],
  ): Promise<readonly DataOperation[]> {
    const { engine, clock, writes } = this.#dependencies;
    const { durability, quotaName, signal } = this.#request;
    const changeId = (this.#changeId ??= writes.newChangeId(engine));
    const guarded = { quotaName, operations, changeId, shouldWrite };
    signal.throwIfAborted();
    await engine.throttle.waitForBulk();
    const { written, endLsn } = await whileOverloaded(
      clock,
      () => writes.executeGuarded(engine, guarded, durability),
      signal,
    );
    if (endLsn !== null) {
      this.#written = { firstLsn: this.#written?.firstLsn ?? endLsn - written.length + 1, lastLsn: endLsn };
    }
    return written;
  }
}

/** Returns false if the log shows that the key is missing, which saves a lookup in the table. */
function mayExist({ isDeleted, isWrittenLater }: ChangedKey): boolean {
  return !isDeleted || isWrittenLater;
}
