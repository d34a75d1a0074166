/**
 * Runs one import. It commits the lines in batches, one batch at a time, so the cluster always holds a prefix
 * of the input. During a commit, new lines are collected in the pending batch. When the pending batch is
 * full, reading stops and the client has to wait.
 *
 *   body ─▶ LineSplitter ─▶ ImportLines ─▶ pending batch ─▶ batch in flight ─▶ Writes.execute
 *
 * An export lists a large collection's root before its pages, but the primary accepts a root only after them.
 * So the import delays each root until its pages are written. Until then their lines don't count as imported,
 * and a resumed import sends them again. A root whose pages are missing from the input, or were edited there, is
 * skipped, and so is a small collection that is invalid. The import then ends with a failure that names them.
 */
import { Broadcast } from '../../base/async/broadcast.ts';
import type { BodyReservation } from '../../base/body-budget.ts';
import { counted } from '../../base/counted.ts';
import { ShiplogError, isShiplogError, publicErrorOf } from '../../base/errors.ts';
import { KIB, LIMITS } from '../../base/limits.ts';
import { valueTooLarge } from '../../protocol/json-document.ts';
import { hasIndex } from '../../protocol/page-walk.ts';
import { isAmongPages, isPageKey, splitPageKey } from '../../protocol/pages.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import type { Clock } from '../../env/time/clock.ts';
import { whileOverloaded } from '../../env/time/while-overloaded.ts';
import type { PageHold } from '../../write/pages/page-keeper.ts';
import { type BatchWrite, executeBatch } from '../write-api.ts';
import type { WriteService } from '../write-service.ts';
import type { ImportOptions, RunningImport, StoredFormOf } from './import-api.ts';
import type { RequestedOperation } from '../../protocol/requested-operation.ts';
import type { Value } from '../../protocol/value.ts';
import { type FootprintSources, ImportFootprint } from './import-footprint.ts';
import { ImportLines } from './import-lines.ts';
import { InputPages, OPEN_ROOTS_MAX } from './input-pages.ts';
import { LineSplitter } from '../../base/line-splitter.ts';

interface LineWrite extends BatchWrite {
  readonly line: number;
}

interface PendingBatch {
  writes: LineWrite[];
  /** The total size of the batch's input lines. It is also an upper bound for the batch's size in the log. */
  bytes: number;
  throughLine: number;
}

type Put = Extract<RequestedOperation, { readonly value: Value }>;

interface WaitingRoot {
  readonly operation: Put;
  readonly bytes: number;
  readonly line: number;
}

interface SkippedLine {
  readonly key: string;
  readonly line: number;
  readonly reason: string;
}

/** Explains why an import ended before the end of its body. */
interface ImportFailure {
  readonly error: unknown;
  /** This is the number of the invalid line, if a line caused the failure. */
  readonly line?: number;
  /** Set if a batch may or may not have been stored. It is the number of that batch's last input line. */
  readonly uncertainThroughLine?: number;
}

/**
 * A delete counts as at least this many bytes towards the size of a batch. This limits the number of deletes
 * per batch. Each delete must look up its key, and thousands of lookups at once would block all reads.
 */
const DELETE_BYTES = 8 * KIB;

const NAMED_KEYS_MAX = 10;
const LACKS_PAGES =
  'pages are missing from the input, or were edited there: change a large collection with a Redis client';

export interface ImportingNode extends FootprintSources {
  readonly writes: Pick<WriteService, 'execute' | 'untilBacklogApplied' | 'holdPages'>;
  readonly storedFormOf: StoredFormOf;
}

export class ImportRun implements RunningImport {
  readonly ended: Promise<ShiplogError | undefined>;
  readonly footprint: ImportFootprint;
  readonly #node: ImportingNode;
  readonly #clock: Clock;
  readonly #options: ImportOptions;
  readonly #lines: ImportLines;
  readonly #splitter: LineSplitter;
  readonly #memory: BodyReservation;
  readonly #stopped = new AbortController();
  #lineBytes = 0;
  #pending: PendingBatch = { writes: [], bytes: 0, throughLine: 0 };
  /**
   * The roots of the large collections whose pages may still follow. Each key begins with the key before it.
   */
  readonly #roots: WaitingRoot[] = [];
  readonly #pages = new InputPages();
  /** This begins with the first page. */
  #hold: PageHold | undefined;
  /** The first few lines that were skipped because they would damage a collection, and the number of all. */
  readonly #skipped = { count: 0, first: [] as SkippedLine[] };
  #inFlightBytes = 0;
  #isRead = false;
  #failure: ImportFailure | undefined;
  #durableLines: number;
  #position: Position;
  /** Wakes the loop that reads the request body. That loop waits while the pending batch is full. */
  readonly #hasSpace = new Broadcast();
  /** Wakes the commit loop, which waits while the pending batch is empty. */
  readonly #hasWork = new Broadcast();

  constructor(node: ImportingNode, clock: Clock, options: ImportOptions) {
    this.#node = node;
    this.#clock = clock;
    this.#options = options;
    this.#lines = new ImportLines(options.skip, options);
    this.#memory = options.budget.open();
    this.#splitter = new LineSplitter({
      lineBytesMax: LIMITS.importLineBytesMax,
      tooLong: () => this.#lines.refuseOverlong(),
      reserve: (bytes) => this.#reserve(bytes),
    });
    this.#durableLines = options.skip;
    this.#position = node.reads.visiblePosition();
    this.footprint = new ImportFootprint(node);
    this.ended = this.#run();
  }

  get durableLines(): number {
    return this.#durableLines;
  }

  get position(): Position {
    return this.#position;
  }

  stop(reason: Error): void {
    this.#fail({ error: reason });
    this.#pending = { writes: [], bytes: 0, throughLine: 0 };
    this.#stopped.abort(reason);
  }

  async #run(): Promise<ShiplogError | undefined> {
    try {
      await Promise.all([this.#read(), this.#commitAll()]);
    } finally {
      this.#memory.release();
      this.footprint.end();
      this.#hold?.[Symbol.dispose]();
    }
    if (this.#failure !== undefined) return this.#errorOf(this.#failure);
    // An import fills SQLite's backlog, and makes its transactions as large as they can be. Writes of
    // another kind that joined such a transaction could cost far more, and would stall. So the import ends
    // only when SQLite has caught up.
    await this.#node.writes.untilBacklogApplied(this.#stopped.signal);
    const [first] = this.#skipped.first;
    return (
      first &&
      this.#errorOf({
        error: new ShiplogError('bad-request', 'all other lines are stored'),
        line: first.line,
      })
    );
  }

  /** Builds the error for the client. The error says how many lines are stored, so the client can resume. */
  #errorOf({ error, line, uncertainThroughLine }: ImportFailure): ShiplogError {
    const known = publicErrorOf(error);
    const { count, first } = this.#skipped;
    const damaged = first.map(({ key }) => key);
    const message =
      count === 0
        ? known.message
        : `skipped ${counted(count, 'damaged collection')} (${damaged.map((key) => JSON.stringify(key)).join(', ')}), ` +
          `whose keys stay as they were; in the first, ${first[0]!.reason}; ${known.message}`;
    const extra = {
      ...known.extra,
      lines: this.#durableLines,
      position: formatPosition(this.#position),
      ...(line !== undefined && { line }),
      ...(count > 0 && { damaged }),
      ...(uncertainThroughLine !== undefined && { uncertainThroughLine }),
    };
    return new ShiplogError(known.code, line === undefined ? message : `line ${line}: ${message}`, {
      cause: error,
      extra,
      ...(known.retryAfterS !== undefined && { retryAfterS: known.retryAfterS }),
    });
  }

  async #read(): Promise<void> {
    const { body } = this.#options;
    try {
      for (let chunk = await body.next(); chunk !== undefined; chunk = await body.next()) {
        for (const line of this.#splitter.lines(chunk)) {
          const untilSpace = this.#takeLine(line);
          if (untilSpace !== undefined) await untilSpace;
        }
      }
      const rest = this.#splitter.end();
      if (rest !== undefined) await this.#takeLine(rest);
      this.#lines.end();
      await this.#releaseRoots(undefined);
      this.#pending.throughLine = this.#lines.line;
    } catch (error) {
      const isClientError = isShiplogError(error) && error.status < 500 && error.code !== 'body-timeout';
      if (isClientError) this.#fail({ error, line: this.#lines.line });
      else this.stop(error as Error);
    }
    this.#isRead = true;
    this.#hasWork.fire();
  }

  /**
   * Adds a line to the pending batch.
   * @returns a promise if the batch is full, and undefined otherwise. The promise resolves when the line has
   * been added.
   */
  #takeLine(line: Buffer): Promise<void> | undefined {
    this.#throwIfFailed();
    const operation = this.#lines.take(line);
    if (operation === undefined) {
      if (this.#lines.line > this.#options.skip) {
        this.#pending.throughLine = this.#countedLine(this.#lines.line);
      }
      return undefined;
    }
    this.#options.checkKey(operation.key);
    if (this.#roots.length === 0) return this.#takeOperation(operation, line.length);
    return this.#releaseRoots(operation.key).then(() => this.#takeOperation(operation, line.length));
  }

  #takeOperation(operation: RequestedOperation, bytes: number): Promise<void> | undefined {
    const { line } = this.#lines;
    if (isPageKey(operation.key)) {
      // An edited page is not reported by itself: the root that needs it is skipped.
      if ('value' in operation && !this.#pages.add(operation.key, operation.value)) return undefined;
      this.#holdPagesOf(splitPageKey(operation.key).rootKey);
    } else if ('value' in operation) {
      if (hasIndex(operation.value)) {
        this.#roots.push({ operation, bytes, line });
        this.#reserve(this.#lineBytes);
        return undefined;
      }
      const storedForm = this.#node.storedFormOf(operation.key, operation.value);
      if (storedForm !== undefined) return this.#takeChecked(operation, storedForm, bytes);
    }
    return this.#add(operation, bytes);
  }

  async #takeChecked(operation: Put, storedForm: Promise<Value>, bytes: number): Promise<void> {
    let value: Value;
    try {
      value = await storedForm;
    } catch (error) {
      if (!isShiplogError(error, 'bad-request')) throw error;
      return this.#noteSkipped(operation, this.#lines.line, error.message);
    }
    this.#throwIfFailed();
    const valueBytes = Buffer.byteLength(value);
    if (valueBytes > LIMITS.valueBytesMax) throw valueTooLarge(`${valueBytes} bytes in its stored form`);
    await this.#add({ ...operation, value }, bytes + valueBytes - Buffer.byteLength(operation.value));
  }

  #add(operation: RequestedOperation, bytes: number): Promise<void> | undefined {
    const { line } = this.#lines;
    const write = { operation, condition: {}, line };
    if (!this.#fits(bytes)) return this.#untilSpace(bytes).then(() => this.#gather(write, bytes, line));
    this.#gather(write, bytes, line);
    return undefined;
  }

  #holdPagesOf(rootKey: string): void {
    const { roots } = (this.#hold ??= this.#node.writes.holdPages());
    roots.add(rootKey);
    if (roots.size > OPEN_ROOTS_MAX) roots.delete(roots.values().next().value!);
  }

  /** Passes on the roots whose pages can't follow `nextKey`, or all of them at the end of the input. */
  async #releaseRoots(nextKey: string | undefined): Promise<void> {
    for (let root = this.#roots.at(-1); root !== undefined; root = this.#roots.at(-1)) {
      const { operation, bytes, line } = root;
      if (nextKey !== undefined && isAmongPages(nextKey, operation.key)) return;
      await this.#untilSpace(bytes);
      this.#throwIfFailed();
      this.#roots.pop();
      const isWhole = this.#pages.hasAll(operation.key, operation.value);
      // The pages since this root may belong to a second root of the same key.
      if (nextKey !== operation.key) this.#pages.forget(operation.key);
      if (!isWhole) {
        this.#noteSkipped(operation, line, LACKS_PAGES);
        continue;
      }
      this.#gather(
        { operation, condition: {}, line },
        bytes,
        this.#lines.line - (nextKey === undefined ? 0 : 1),
      );
    }
  }

  /** Returns how many lines count as stored once `line` is. */
  #countedLine(line: number): number {
    const [root] = this.#roots;
    return root === undefined ? line : root.line - 1;
  }

  async #untilSpace(bytes: number): Promise<void> {
    while (!this.#fits(bytes)) {
      await this.#hasSpace.next();
      this.#throwIfFailed();
    }
  }

  #gather(write: LineWrite, bytes: number, throughLine: number): void {
    const pending = this.#pending;
    pending.writes.push(write);
    pending.bytes += write.operation.kind === 'delete' ? Math.max(bytes, DELETE_BYTES) : bytes;
    pending.throughLine = this.#countedLine(throughLine);
    this.#reserve(this.#lineBytes);
    this.#hasWork.fire();
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  #fits(bytes: number): boolean {
    const { writes, bytes: pendingBytes } = this.#pending;
    return (
      writes.length === 0 ||
      (writes.length < LIMITS.importBatchOperations && pendingBytes + bytes <= LIMITS.importBatchBytes)
    );
  }

  async #commitAll(): Promise<void> {
    for (;;) {
      const batch = this.#pending;
      if (batch.writes.length === 0) {
        if (this.#isRead) return this.#noteDurable(batch.throughLine);
        await this.#hasWork.next();
        continue;
      }
      this.#pending = { writes: [], bytes: 0, throughLine: 0 };
      this.#inFlightBytes = batch.bytes;
      this.#hasSpace.fire();
      this.footprint.expect(batch.writes.map(({ operation }) => operation.key));
      try {
        const position = await this.#commitUndamaged(batch.writes);
        if (this.#hold !== undefined) {
          for (const { operation } of batch.writes) this.#hold.roots.delete(operation.key);
        }
        if (position !== null) this.#position = position;
        this.#noteDurable(batch.throughLine);
      } catch (error) {
        const isUncertain =
          isShiplogError(error, 'ack-timeout') ||
          isShiplogError(error, 'outcome-unknown') ||
          !isShiplogError(error);
        if (isUncertain) this.#position = positionIn(error) ?? this.#position;
        // Replace any error that is already recorded, such as an invalid line after this batch. The client
        // must learn of the failure that comes first in the input.
        this.#failure = { error, ...(isUncertain && { uncertainThroughLine: batch.throughLine }) };
        this.stop(error as Error);
        return;
      } finally {
        this.#inFlightBytes = 0;
        this.#hasSpace.fire();
        this.#reserve(this.#lineBytes);
      }
    }
  }

  #noteDurable(throughLine: number): void {
    if (throughLine <= this.#durableLines) return;
    this.#durableLines = throughLine;
    this.#options.onProgress(this);
  }

  /** Commits the writes, except those that the primary refuses because they would damage a collection. */
  async #commitUndamaged(given: readonly LineWrite[]): Promise<Position | null> {
    for (let writes = given; writes.length > 0;) {
      try {
        return await this.#commit(writes);
      } catch (error) {
        if (!isShiplogError(error, 'damages-collection')) throw error;
        const refused = writes.findLast(({ operation }) => operation.key === error.extra['key'])!;
        this.#noteSkipped(refused.operation, refused.line, error.message);
        writes = writes.filter((write) => write !== refused);
      }
    }
    return null;
  }

  /** Notes a rejected line. A page with a TTL is not reported by itself: a root that lacks it is rejected too. */
  #noteSkipped({ kind, key }: RequestedOperation, line: number, reason: string): void {
    if (isPageKey(key) && kind !== 'delete') return;
    this.#skipped.count += 1;
    if (this.#skipped.count > NAMED_KEYS_MAX) return;
    this.#skipped.first.push({ key: isPageKey(key) ? splitPageKey(key).rootKey : key, line, reason });
  }

  async #commit(writes: readonly BatchWrite[]): Promise<Position | null> {
    const { durability, quotaName } = this.#options;
    const result = await whileOverloaded(
      this.#clock,
      () => executeBatch(this.#node.writes, writes, durability, { awaitsSync: true, quotaName }),
      this.#stopped.signal,
    );
    if (result.outcome !== 'written') {
      throw new ShiplogError('internal', 'a batch without conditions was refused by one');
    }
    return result.position;
  }

  /**
   * Records a failure, unless one is already recorded, and stops reading the body. If an invalid line caused
   * the failure, the lines before it are still committed.
   */
  #fail(failure: ImportFailure): void {
    this.#failure ??= failure;
    this.#options.body.stop(this.#failure.error as Error);
    this.#hasSpace.fire();
    this.#hasWork.fire();
  }

  /**
   * Reserves memory for all the input that the import holds: its uncommitted batches, what it remembers of
   * pages, and one partly read line.
   * @param lineBytes the size of the partly read line.
   * @throws ShiplogError `overloaded` if the memory budget for request bodies is used up.
   */
  #reserve(lineBytes: number): void {
    let bytes = lineBytes + this.#pending.bytes + this.#inFlightBytes + this.#pages.bytes;
    for (const root of this.#roots) bytes += root.bytes;
    if (!this.#memory.resizeTo(bytes)) {
      throw new ShiplogError(
        'overloaded',
        'the bodies of other requests fill the memory that is set aside for them; go on later',
        { retryAfterS: 1 },
      );
    }
    this.#lineBytes = lineBytes;
  }
}

/**
 * Returns the log position that a commit error carries, if any. For example, `ack-timeout` carries the
 * position of a batch that is stored here but that too few replicas have confirmed.
 */
function positionIn(error: unknown): Position | undefined {
  return isShiplogError(error) ? parsePosition(String(error.extra['position'])) : undefined;
}
