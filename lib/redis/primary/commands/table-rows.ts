/** Reads rows for an evaluation, and remembers their versions for the conflict check at commit. */
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Transaction } from '../../evaluator/run/evaluate.ts';
import { type KeyLayout, bytesOfValue } from '../../evaluator/stored/key-layout.ts';
import { pageIdOf } from '../../evaluator/stored/page-refs.ts';
import { isQualified } from '../../evaluator/stored/qualified-key.ts';
import type { StoredItem } from '../../evaluator/view/view.ts';
import { formatPosition, parsePosition } from '../../../protocol/position.ts';
import type { StoredRow } from '../../../protocol/row.ts';
import type { Engine } from '../../../storage/engine.ts';
import type { CommitCondition } from '../../../write/commit-request.ts';
import type { RedisWrite } from './redis-write.ts';
import { absenceCondition } from '../../../services/write-results.ts';
import { REDIS_LIMITS } from './limits.ts';
import { Declined } from './redis-call.ts';

/** Thrown if another write has changed a row since the evaluation read it. */
export class RowChanged extends Error {
  readonly key: string;

  constructor(key: string) {
    super('a row has changed');
    this.key = key;
  }
}

export class TableRows {
  readonly items = new Map<Bytes, StoredItem | undefined>();
  readonly pages = new Map<string, Bytes>();
  /** For each key in `items`, the LSN of its last write, or null if the key does not exist. */
  readonly lsns = new Map<Bytes, number | null>();
  bytes = 0;
  readonly #engine: Engine;
  readonly #layout: KeyLayout;
  readonly #grant: RedisWrite['grant'];

  constructor(engine: Engine, layout: KeyLayout, grant: RedisWrite['grant']) {
    this.#engine = engine;
    this.#layout = layout;
    this.#grant = grant;
  }

  /**
   * Reads the row of a Redis key. Later calls for the same key return the first result.
   * @throws Declined if the evaluation has read too many keys or bytes, or the key is in another database.
   * @throws ShiplogError `prefix-required` if the request's access token does not cover the key.
   */
  read(key: Bytes): StoredItem | undefined {
    if (this.items.has(key)) return this.items.get(key);
    if (isQualified(key)) throw new Declined('other-database');
    if (this.items.size >= REDIS_LIMITS.keysMax) throw new Declined('too-large');
    const { history, timeOfDay } = this.#engine;
    const row = this.#rowOf(this.#layout.storedKey(key));
    const item = row && {
      value: this.#layout.valueIn(key, row.value),
      position: formatPosition(history.positionOf(row.lsn)),
      deadlineMs: timeOfDay.shownDeadline(row.expiresAtMs) ?? undefined,
    };
    this.items.set(key, item);
    this.lsns.set(key, row?.lsn ?? null);
    return item;
  }

  /**
   * Reads those of the keys that have not been read yet.
   * @param areCertain false if the keys are a guess. Keys that the access token does not cover are then
   * skipped instead of causing an error.
   */
  async readMissed(keys: readonly Bytes[], areCertain: boolean): Promise<void> {
    const isWanted = (key: Bytes): boolean => areCertain || this.#grant.covers(this.#layout.storedKey(key));
    const missed = keys.filter((key) => !this.items.has(key) && isWanted(key));
    await this.#engine.prefetchFromDisk(missed.map((key) => this.#layout.storedKey(key)));
    for (const key of missed) this.read(key);
  }

  /**
   * Reads pages of a collection into `pages`.
   * @throws RowChanged if a concurrent write has removed one of them; the errors of `read`.
   */
  readPages(key: Bytes, ids: readonly string[]): void {
    for (const id of ids.filter((each) => !this.pages.has(each))) {
      const row = this.#rowOf(this.#layout.pageKey(key, id));
      const page = row && bytesOfValue(row.value);
      if (page === undefined || pageIdOf(page) !== id) throw new RowChanged(this.#layout.storedKey(key));
      this.pages.set(id, page);
    }
  }

  /**
   * Loads a key's row, or the given pages, so that a later read does not block on the disk. Returns undefined
   * if there is nothing to wait for.
   */
  prefetch(key: Bytes, pageIds?: readonly string[]): Promise<void> | undefined {
    const layout = this.#layout;
    return this.#engine.prefetchFromDisk(
      pageIds?.map((id) => layout.pageKey(key, id)) ?? [layout.storedKey(key)],
    );
  }

  /** Returns the condition that a missing key has not been written after the position `since`. */
  absenceCondition(key: Bytes, since: string): CommitCondition {
    return absenceCondition(this.#layout.storedKey(key), parsePosition(since)!, this.#engine);
  }

  /** Marks the transaction if a key that was missing at its WATCH may have been written since. */
  withWatchesChecked(transaction: Transaction): Transaction {
    for (const [key, { absentSince }] of transaction.watched ?? []) {
      if (absentSince === undefined || this.absenceCondition(key, absentSince)(null)) continue;
      return { ...transaction, hasMissingKeyChanged: true };
    }
    return transaction;
  }

  #rowOf(storedKey: string): StoredRow | undefined {
    this.#grant.checkKey(storedKey);
    const row = this.#engine.table.get(storedKey);
    this.bytes += row?.value.length ?? 0;
    if (this.bytes > REDIS_LIMITS.readBytesMax) throw new Declined('too-large');
    return row;
  }
}
