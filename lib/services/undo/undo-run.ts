/**
 * Runs one undo. It looks only at keys that the log shows to have been written, so it touches no others.
 *
 *   snapshot ──────────── to ──────────── until ──────────── now ─ ─ ─▶
 *       4         3               1                  2
 *
 * 1. The log between `to` and `until` names the changed keys.
 * 2. The log after `until`, and each new commit, tell which of them a client has written since. The table
 *    could not tell, because it keeps no trace of a delete.
 * 3. The log before `to` has the old rows of some keys.
 * 4. The snapshot has those of the others, and the values of keys that this log only renews.
 *
 * If the keys don't fit into memory, the steps are repeated for one slice of the range after another.
 *
 * The pages of a large collection don't count as changed keys. They are restored with their root, wherever
 * the range ends: see page-restorer.ts. An unchanged root also gets back the pages that it has lost.
 */
import { counted } from '../../base/counted.ts';
import { ShiplogError } from '../../base/errors.ts';
import { type KeyBounds, boundsOf, upperBoundOf } from '../../protocol/key-range.ts';
import { PAGE_MARK, isPageKey, splitPageKey } from '../../protocol/pages.ts';
import { type Position, formatPosition } from '../../protocol/position.ts';
import {
  type LastChanges,
  type UndoCounts,
  type UndoSample,
  changedCount,
} from '../../protocol/undo-document.ts';
import { type PastSnapshot, storedRowOf } from '../past/archived-past.ts';
import type { LogSpan } from '../past/log-spans.ts';
import { type LoggedWrite, lacksValue, visitWrites } from '../past/logged-writes.ts';
import type { RequestedMoment, RunningUndo, UndoRequest } from '../past/past-api.ts';
import type { Past } from '../past/past.ts';
import { ChangedKeys } from './changed-keys.ts';
import { traceEviction } from './eviction-trace.ts';
import { findLastChanges } from './last-changes.ts';
import { BATCH_KEYS, UndoWriter, type UndoWriterDependencies, type UndoneKey } from './undo-writer.ts';

export type UndoDependencies = Omit<UndoWriterDependencies, 'base'>;

interface UndoPlan {
  /** The snapshot to start from, or undefined for the empty table at LSN 0. */
  readonly base: PastSnapshot | undefined;
  readonly toLsn: number;
  readonly untilLsn: number;
}

export class UndoRun implements RunningUndo {
  readonly to: Position;
  readonly toWallMs: number | undefined;
  readonly until: Position;
  phase: RunningUndo['phase'] = 'reading';
  operationsRead = 0;
  changes: LastChanges = {};
  readonly #dependencies: UndoDependencies;
  readonly #request: UndoRequest;
  readonly #base: PastSnapshot | undefined;
  readonly #writer: UndoWriter;
  #slice: ChangedKeys | undefined;
  #earlierKeyCount = 0;
  /** The large collections in the key range that had a page written or deleted between `to` and `until`. */
  readonly #pagedRoots = new Set<string>();

  private constructor(
    dependencies: UndoDependencies,
    request: UndoRequest,
    { base, toLsn, untilLsn }: UndoPlan,
  ) {
    this.#dependencies = dependencies;
    this.#request = request;
    this.#base = base;
    this.#writer = new UndoWriter({ ...dependencies, base }, request);
    this.to = dependencies.past.positionOf(toLsn);
    this.toWallMs = dependencies.past.wallMsOf(request.to);
    this.until = dependencies.past.positionOf(untilLsn);
  }

  /** Finds the request's moments in the log, and checks that the past is known back to there. */
  static async prepare(dependencies: UndoDependencies, request: UndoRequest): Promise<UndoRun> {
    const { past } = dependencies;
    past.refuseDisputed('to', request.to);
    const nowMs = past.timeOfDay(past.nowMs);
    const toWallMs = past.wallMsOf(request.to);
    if (toWallMs !== undefined && toWallMs > nowMs) {
      const [given, now] = [toWallMs, nowMs].map((wallMs) => new Date(wallMs).toISOString());
      throw new ShiplogError(
        'bad-request',
        `"to" is ${given}, expected a time in the past: it is now ${now}`,
      );
    }
    const untilWallMs = request.until === undefined ? undefined : past.wallMsOf(request.until);
    if (toWallMs !== undefined && untilWallMs !== undefined && untilWallMs < toWallMs) {
      const [until, to] = [untilWallMs, toWallMs].map((wallMs) => new Date(wallMs).toISOString());
      throw new ShiplogError('bad-request', `"until" is ${until}, expected it after "to", ${to}`);
    }
    const toLsn = await unambiguousLsnOf(past, 'to', request.to);
    const untilLsn =
      request.until === undefined ? past.headLsn : await unambiguousLsnOf(past, 'until', request.until);
    if (untilLsn < toLsn) {
      const [until, to] = [untilLsn, toLsn].map((lsn) => formatPosition(past.positionOf(lsn)));
      throw new ShiplogError(
        'bad-request',
        `"until" refers to log position ${until}, expected it after "to", which refers to position ${to}`,
      );
    }
    return new UndoRun(dependencies, request, { base: await past.baseOf(toLsn), toLsn, untilLsn });
  }

  get keysFound(): number {
    return this.#earlierKeyCount + (this.#slice?.size ?? 0);
  }

  get counts(): UndoCounts {
    return this.#writer.tally.counts;
  }

  get locksKept(): number {
    return this.#writer.tally.locksKept;
  }

  get warnings(): readonly string[] {
    return this.#writer.tally.warnings;
  }

  get samples(): readonly UndoSample[] {
    return this.#writer.tally.samples;
  }

  get positionBefore(): Position {
    const { past } = this.#dependencies;
    const { written } = this.#writer;
    return past.positionOf(written === undefined ? past.headLsn : written.firstLsn - 1);
  }

  get position(): Position {
    const { past } = this.#dependencies;
    return past.positionOf(this.#writer.written?.lastLsn ?? past.headLsn);
  }

  async run(): Promise<void> {
    const { low: lowest, high } = boundsOf(this.#request.range);
    for (let low = lowest; Buffer.compare(low, high) < 0;) low = await this.#undoSlice({ low, high });
    await this.#writer.mend(this.#pagedRoots);
    if (this.#writer.damagedRoots.length > 0) throw lackingPages(this.#writer.damagedRoots);
    const { isDryRun, durability } = this.#request;
    if (!isDryRun && this.#writer.written === undefined) {
      await this.#dependencies.writes.acknowledgeUnchanged(this.#dependencies.engine, durability);
    }
    if (changedCount(this.counts) > 0) return;
    this.phase = 'reading';
    const { past } = this.#dependencies;
    this.changes = await findLastChanges(past, this.#request.range, {
      afterLsn: this.#base?.lsn ?? 0,
      throughLsn: this.#request.listsEarlierChanges === true ? this.to.lsn : past.headLsn,
    });
  }

  /** Undoes as much of the range as fits into memory, and returns where the rest begins. */
  async #undoSlice(rest: KeyBounds): Promise<Uint8Array> {
    const { engine } = this.#dependencies;
    const keys = new ChangedKeys(rest, this.#dependencies);
    this.#earlierKeyCount = this.keysFound;
    this.#slice = keys;
    this.phase = 'reading';
    await this.#read(keys, { afterLsn: this.to.lsn, throughLsn: this.until.lsn }, (write) => {
      const key = isPageKey(write.key) ? splitPageKey(write.key).rootKey : write.key;
      if (!isWithin(Buffer.from(key), keys.bounds)) return;
      if (key === write.key) keys.add(write);
      else this.#pagedRoots.add(key);
    });
    if (keys.size === 0) return keys.bounds.high;

    const noteLater = (write: LoggedWrite): void => {
      const changed = keys.get(write.key);
      if (changed === undefined) return;
      traceEviction(changed, write);
      // An expiry is no new write: it follows from a deadline, which may be the very mistake.
      if (!write.isExpiry) changed.isWrittenLater = true;
    };
    // The listener gets exactly the commits that are not visible yet, so no write escapes both readers.
    const later = { afterLsn: this.until.lsn, throughLsn: engine.visibleLsn };
    const stopListening = engine.committer.onCommitted((batches) => {
      const span = { ...later, throughLsn: Infinity };
      for (const batch of batches) visitWrites(batch, { span, bounds: keys.bounds }, noteLater);
    });
    try {
      await this.#read(keys, later, noteLater);
      await this.#read(keys, { afterLsn: this.#base?.lsn ?? 0, throughLsn: this.to.lsn }, (write) => {
        const changed = keys.get(write.key);
        if (changed !== undefined) keys.setOld(changed, write.row());
      });
      this.phase = 'writing';
      await this.#write(keys);
    } finally {
      stopListening();
    }
    return keys.bounds.high;
  }

  async #read(keys: ChangedKeys, span: LogSpan, visit: (write: LoggedWrite) => void): Promise<void> {
    for await (const batch of this.#dependencies.past.batches(span)) {
      visitWrites(batch, { span, bounds: withPages(keys.bounds) }, visit);
      this.operationsRead += batch.lastLsn - batch.firstLsn + 1;
      if (keys.isTooLarge) await keys.shrink();
    }
  }

  /** Passes each key to the writer once. Rows of the snapshot pass through, and are not kept. */
  async #write(keys: ChangedKeys): Promise<void> {
    const inSnapshot = new Set<string>();
    const bounds = await keys.boundsOfUnknown();
    if (this.#base !== undefined && bounds !== undefined) {
      for await (const rows of this.#base.rows(bounds)) {
        const found: UndoneKey[] = [];
        for (const row of rows) {
          const changed = keys.get(row.key.toString());
          if (changed === undefined) continue;
          const logged = changed.old;
          if (logged !== undefined && !lacksValue(logged)) continue;
          inSnapshot.add(changed.key);
          const { lsn, expiresAtMs } = logged ?? row;
          found.push({ changed, old: { ...storedRowOf(row), lsn, expiresAtMs } });
        }
        await this.#writeAll(found);
      }
    }
    await this.#writeAll(othersOf(keys, inSnapshot));
    await this.#writer.finish();
  }

  async #writeAll(keys: Iterable<UndoneKey>): Promise<void> {
    let batch: UndoneKey[] = [];
    for (const key of keys) {
      batch.push(key);
      if (batch.length < BATCH_KEYS) continue;
      await this.#writer.add(batch);
      batch = [];
    }
    if (batch.length > 0) await this.#writer.add(batch);
  }
}

/**
 * A time stops before the first write that is dated later. If a wrong clock has dated that write, the undo
 * could take back days in place of minutes. A warning would not stop it, so such a time is refused.
 */
async function unambiguousLsnOf(past: Past, name: string, moment: RequestedMoment): Promise<number> {
  const lsn = await past.lsnOf(name, moment);
  if (moment.kind === 'position' || !(await past.wasClockSetBack(lsn))) return lsn;
  throw new ShiplogError(
    'bad-request',
    `"${name}" is an ambiguous time: a clock was set back, so the writes after ` +
      `${formatPosition(past.positionOf(lsn))} may be older than their times say; ` +
      'give a position instead, which `shiplog history KEY` shows',
  );
}

/** Returns bounds that also cover the pages of their last key, which sort just behind that key. */
function withPages({ low, high }: KeyBounds): KeyBounds {
  if (high.at(-1) !== 0) return { low, high };
  return { low, high: upperBoundOf(Buffer.from(high.subarray(0, -1)).toString() + PAGE_MARK) };
}

function isWithin(key: Buffer, { low, high }: KeyBounds): boolean {
  return key.compare(low) >= 0 && key.compare(high) < 0;
}

function lackingPages(rootKeys: readonly string[]): ShiplogError {
  return new ShiplogError(
    'not-archived',
    `the undo has left ${counted(rootKeys.length, 'large collection')} alone, such as ` +
      `${JSON.stringify(rootKeys[0])}, because pages were missing at that moment already; ` +
      'all other keys are done; for the rest, choose an earlier moment',
  );
}

/** Yields the keys whose old rows came from the log, and those that neither log nor snapshot has. */
function* othersOf(keys: ChangedKeys, inSnapshot: ReadonlySet<string>): Generator<UndoneKey> {
  for (const changed of keys.values()) {
    const { key, old = null } = changed;
    if (inSnapshot.has(key)) continue;
    if (lacksValue(old)) {
      throw new ShiplogError(
        'archive-damaged',
        `the log renews a key at LSN ${old.lsn} that the snapshot lacks`,
      );
    }
    yield { changed, old };
  }
}
