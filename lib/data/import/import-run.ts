/**
 * One import: lines come in, batches go out, one after another, so that what is in the cluster is always
 * the first so many lines and nothing behind them. While one batch is on its way to the disk the next one
 * is gathered; when that is full, nothing more is read, and the client has to wait.
 *
 *   http ─▶ body ─▶ LineSplitter ─▶ ImportLines ─▶ gathered ─▶ on its way ─▶ node.writeBatch
 */
import { Broadcast } from '../../base/async/broadcast.ts';
import type { BodyReservation } from '../../base/body-budget.ts';
import { ShiplogError, isShiplogError, isPublicError } from '../../base/errors.ts';
import { KIB, LIMITS } from '../../base/limits.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import type { Clock } from '../../env/time/clock.ts';
import { whileOverloaded } from '../../env/time/while-overloaded.ts';
import type { Reads } from '../read-api.ts';
import { type BatchWrite, type Writes, executeBatch } from '../write-api.ts';
import type { ImportOptions, RunningImport } from './import-api.ts';
import type { RequestedOperation } from '../../protocol/requested-operation.ts';
import { ImportLines } from './import-lines.ts';
import { LineSplitter } from '../../base/line-splitter.ts';

interface Gathered {
  writes: BatchWrite[];
  /** As they came: never less than what they take in the log. */
  bytes: number;
  throughLine: number;
}

/** Why it came to its end before its body did. */
interface ImportFailure {
  readonly error: unknown;
  /** The line that is to blame, where one is. */
  readonly line?: number;
  /**
   * Lines behind those that are durable up to this one may be in the cluster, too: a batch was sent on and
   * not confirmed.
   */
  readonly uncertainThroughLine?: number;
}

/**
 * Counted for a delete. It has to look for its key, and a batch of thousands would hold up all reads
 * meanwhile.
 */
const DELETE_BYTES = 8 * KIB;

export interface ImportingNode {
  readonly reads: Pick<Reads, 'visiblePosition'>;
  readonly writes: Pick<Writes, 'execute'>;
}

export class ImportRun implements RunningImport {
  readonly ended: Promise<ShiplogError | undefined>;
  readonly #node: ImportingNode;
  readonly #clock: Clock;
  readonly #options: ImportOptions;
  readonly #lines: ImportLines;
  readonly #splitter: LineSplitter;
  readonly #memory: BodyReservation;
  readonly #stopped = new AbortController();
  #lineBytes = 0;
  #gathered: Gathered = { writes: [], bytes: 0, throughLine: 0 };
  #onItsWayBytes = 0;
  #isRead = false;
  #failure: ImportFailure | undefined;
  #durableLines: number;
  #position: Position;
  /** Wakes the reader, which waits while the pending batch is full. */
  readonly #hasSpace = new Broadcast();
  /** Wakes the commit loop, which waits while the pending batch is empty. */
  readonly #hasWork = new Broadcast();

  constructor(node: ImportingNode, clock: Clock, options: ImportOptions) {
    this.#node = node;
    this.#clock = clock;
    this.#options = options;
    this.#lines = new ImportLines(options.skip);
    this.#memory = options.budget.open();
    this.#splitter = new LineSplitter({
      lineBytesMax: LIMITS.importLineBytesMax,
      reserve: (bytes) => this.#reserve(bytes),
    });
    this.#durableLines = options.skip;
    this.#position = node.reads.visiblePosition();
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
    this.#gathered = { writes: [], bytes: 0, throughLine: 0 };
    this.#stopped.abort(reason);
  }

  async #run(): Promise<ShiplogError | undefined> {
    try {
      await Promise.all([this.#read(), this.#commitAll()]);
    } finally {
      this.#memory.release();
    }
    return this.#failure && this.#errorOf(this.#failure);
  }

  /** Says with the reason what is in the cluster, and from where to go on. */
  #errorOf({ error, line, uncertainThroughLine }: ImportFailure): ShiplogError {
    const known = isPublicError(error)
      ? error
      : new ShiplogError('internal', 'the node failed; its log says why', { cause: error });
    const extra = {
      ...known.extra,
      lines: this.#durableLines,
      position: formatPosition(this.#position),
      ...(line !== undefined && { line }),
      ...(uncertainThroughLine !== undefined && { uncertainThroughLine }),
    };
    return new ShiplogError(
      known.code,
      line === undefined ? known.message : `line ${line}: ${known.message}`,
      { cause: error, extra, ...(known.retryAfterS !== undefined && { retryAfterS: known.retryAfterS }) },
    );
  }

  async #read(): Promise<void> {
    const { body } = this.#options;
    try {
      for (let chunk = await body.next(); chunk !== undefined; chunk = await body.next()) {
        for (const line of this.#splitter.lines(chunk)) {
          const room = this.#takeLine(line);
          if (room !== undefined) await room;
        }
      }
      const rest = this.#splitter.end();
      if (rest !== undefined) await this.#takeLine(rest);
      this.#lines.end();
      this.#gathered.throughLine = this.#lines.line;
    } catch (error) {
      const isOfClient = isShiplogError(error) && error.status < 500 && error.code !== 'body-timeout';
      if (isOfClient) this.#fail({ error, line: this.#lines.line });
      else this.stop(error as Error);
    }
    this.#isRead = true;
    this.#hasWork.fire();
  }

  /** A promise only where it has to wait: nearly all lines find room. */
  #takeLine(line: Buffer): Promise<void> | undefined {
    this.#throwIfFailed();
    const operation = this.#lines.take(line);
    if (operation === undefined) {
      if (this.#lines.line > this.#options.skip) this.#gathered.throughLine = this.#lines.line;
      return undefined;
    }
    if (!this.#hasRoomFor(line.length)) {
      return this.#room(line.length).then(() => this.#gather(operation, line.length));
    }
    this.#gather(operation, line.length);
    return undefined;
  }

  async #room(bytes: number): Promise<void> {
    while (!this.#hasRoomFor(bytes)) {
      await this.#hasSpace.next();
      this.#throwIfFailed();
    }
  }

  #gather(operation: RequestedOperation, bytes: number): void {
    const gathered = this.#gathered;
    gathered.writes.push({ operation, condition: {} });
    gathered.bytes += operation.kind === 'delete' ? Math.max(bytes, DELETE_BYTES) : bytes;
    gathered.throughLine = this.#lines.line;
    this.#reserve(this.#lineBytes);
    this.#hasWork.fire();
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  #hasRoomFor(bytes: number): boolean {
    const { writes, bytes: gatheredBytes } = this.#gathered;
    return (
      writes.length === 0 ||
      (writes.length < LIMITS.importBatchOperations && gatheredBytes + bytes <= LIMITS.importBatchBytes)
    );
  }

  async #commitAll(): Promise<void> {
    for (;;) {
      const batch = this.#gathered;
      if (batch.writes.length === 0) {
        if (this.#isRead) return this.#noteDurable(batch.throughLine);
        await this.#hasWork.next();
        continue;
      }
      this.#gathered = { writes: [], bytes: 0, throughLine: 0 };
      this.#onItsWayBytes = batch.bytes;
      this.#hasSpace.fire();
      try {
        const position = await this.#commit(batch.writes);
        if (position !== null) this.#position = position;
        this.#noteDurable(batch.throughLine);
      } catch (error) {
        const isUncertain =
          isShiplogError(error, 'ack-timeout') ||
          isShiplogError(error, 'outcome-unknown') ||
          !isShiplogError(error);
        if (isUncertain) this.#position = positionIn(error) ?? this.#position;
        // Whatever the reader has found meanwhile lies behind this.
        this.#failure = { error, ...(isUncertain && { uncertainThroughLine: batch.throughLine }) };
        this.stop(error as Error);
        return;
      } finally {
        this.#onItsWayBytes = 0;
        this.#reserve(this.#lineBytes);
      }
    }
  }

  #noteDurable(throughLine: number): void {
    if (throughLine <= this.#durableLines) return;
    this.#durableLines = throughLine;
    this.#options.onProgress(this);
  }

  async #commit(writes: readonly BatchWrite[]): Promise<Position | null> {
    const result = await whileOverloaded(
      this.#clock,
      () => executeBatch(this.#node.writes, writes, this.#options.durability, { awaitsSync: true }),
      this.#stopped.signal,
    );
    if (result.outcome !== 'written') {
      throw new ShiplogError('internal', 'a batch without conditions was refused by one');
    }
    return result.position;
  }

  /**
   * What came first counts. The reader ends; what it had gathered before a line that is wrong is still
   * written.
   */
  #fail(failure: ImportFailure): void {
    this.#failure ??= failure;
    this.#options.body.stop(this.#failure.error as Error);
    this.#hasSpace.fire();
    this.#hasWork.fire();
  }

  /**
   * Counts what is in memory, with a piece of a line of `lineBytes`.
   * @throws ShiplogError `overloaded`.
   */
  #reserve(lineBytes: number): void {
    const bytes = lineBytes + this.#gathered.bytes + this.#onItsWayBytes;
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

/** Where a batch is stored that nobody has confirmed, as far as the node says. */
function positionIn(error: unknown): Position | undefined {
  return isShiplogError(error) ? parsePosition(String(error.extra['position'])) : undefined;
}
