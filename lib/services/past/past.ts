/**
 * What a node can know of its cluster's past: the archive, continued by the node's own log.
 *
 *   archive    S────────S─────   ·  ·  ·   S────────S──────        S = snapshot
 *   own log                     (a gap)               ─────────┤ head
 *
 * Where both have a part of the log, the node's own is read. A log that begins at LSN 0 needs no snapshot,
 * because the table was empty then.
 */
import { ShiplogError, assert } from '../../base/errors.ts';
import { KIB } from '../../base/limits.ts';
import {
  type ClockCorrections,
  ambiguousTime,
  readingsOf,
  toTimeOfDay,
} from '../../protocol/clock-correction.ts';
import type { Batch } from '../../protocol/operation.ts';
import { type Position, formatPosition } from '../../protocol/position.ts';
import { type Clock, nextTurn } from '../../env/time/clock.ts';
import { type ClockDispute, disputedTime } from '../../storage/table/expiry/time-of-day.ts';
import type { Engine } from '../../storage/engine.ts';
import { judgePosition } from '../judge-position.ts';
import type { ArchivedPast, PastSnapshot } from './archived-past.ts';
import { type LogSpan, joinSpans, spanWith } from './log-spans.ts';
import type { RequestedMoment } from './past-api.ts';

export interface PastOptions {
  readonly engine: Engine;
  readonly clock: Clock;
  /** Undefined if the node has no archive. */
  readonly archive: ArchivedPast | undefined;
  /** The last LSN that reads saw when the request arrived. */
  readonly headLsn: number;
  /** The cluster's time when the request arrived. */
  readonly nowMs: number;
  readonly corrections: ClockCorrections;
  readonly dispute: ClockDispute | undefined;
  readonly signal: AbortSignal;
}

/** A reader of the log lets the node do other work after this many bytes. */
const TURN_BYTES = 256 * KIB;

export class Past {
  readonly headLsn: number;
  readonly nowMs: number;
  /** The snapshots up to the head, oldest first. */
  readonly snapshots: readonly PastSnapshot[];
  /** The stretches of the log that can be read, oldest first. */
  readonly spans: readonly LogSpan[];
  readonly #options: PastOptions;

  constructor(options: PastOptions) {
    const { engine, archive, headLsn } = options;
    this.#options = options;
    this.headLsn = headLsn;
    this.nowMs = options.nowMs;
    this.snapshots = archive?.snapshots.filter(({ lsn }) => lsn <= headLsn) ?? [];
    this.spans = joinSpans(
      [...(archive?.pieces ?? []), { afterLsn: engine.wal.start.lsn, throughLsn: headLsn }].map(
        ({ afterLsn, throughLsn }) => ({ afterLsn, throughLsn: Math.min(throughLsn, headLsn) }),
      ),
    );
  }

  positionOf(lsn: number): Position {
    return this.#options.engine.history.positionOf(lsn);
  }

  timeOfDay(clusterMs: number): number {
    return toTimeOfDay(this.#options.corrections, clusterMs);
  }

  /** Formats a cluster time as the time of day in ISO 8601. */
  formatTime(clusterMs: number): string {
    return new Date(this.timeOfDay(clusterMs)).toISOString();
  }

  /** Returns the time of day that a moment was given as, or undefined for a position. */
  wallMsOf(moment: RequestedMoment): number | undefined {
    if (moment.kind === 'position') return undefined;
    return moment.kind === 'age' ? Math.max(0, this.timeOfDay(this.nowMs) - moment.ageMs) : moment.wallMs;
  }

  /**
   * Returns the LSN of the last operation up to a moment.
   * @param name the moment's parameter, for error messages.
   */
  async lsnOf(name: string, moment: RequestedMoment): Promise<number> {
    if (moment.kind === 'position') return this.#checkedLsn(name, moment.position);
    this.refuseDisputed(name, moment);
    const wallMs = this.wallMsOf(moment)!;
    const lsns = new Set<number | undefined>();
    for (const clusterMs of readingsOf(this.#options.corrections, wallMs)) {
      lsns.add(await this.#lsnAt(clusterMs));
    }
    if (lsns.size > 1) {
      const positions = [...lsns].map((each) =>
        each === undefined ? 'a moment before the known past' : formatPosition(this.positionOf(each)),
      );
      throw ambiguousTime(`"${name}"`, positions);
    }
    const [lsn] = lsns;
    if (lsn === undefined) throw await this.#tooEarly(new Date(wallMs).toISOString());
    return lsn;
  }

  /** @throws ShiplogError `bad-request` if the moment depends on which machine's clock is right. */
  refuseDisputed(name: string, { kind }: RequestedMoment): void {
    const { dispute } = this.#options;
    if (dispute === undefined || kind === 'position') return;
    if (kind === 'age' && !dispute.isPrimarySuspect) return;
    throw disputedTime(name, dispute, 'a position, which `shiplog history KEY` shows');
  }

  #checkedLsn(name: string, position: Position): number {
    const verdict = judgePosition(position, {
      history: this.#options.engine.history,
      visibleLsn: this.headLsn,
    });
    if (verdict === 'reached') return position.lsn;
    const given = `"${name}" is ${formatPosition(position)}`;
    if (verdict === 'lost') {
      throw new ShiplogError('position-lost', `${given}, which is not in the history of this cluster`);
    }
    const head = formatPosition(this.positionOf(this.headLsn));
    throw new ShiplogError('bad-request', `${given}, expected a position up to ${head}, where this node is`);
  }

  /** Returns undefined if the time is before everything that is known. */
  async #lsnAt(wallMs: number): Promise<number | undefined> {
    let lsn = this.#archivedLsnAt(wallMs);
    for (const { afterLsn, throughLsn } of this.spans) {
      for await (const batch of this.batches({ afterLsn: Math.max(afterLsn, lsn ?? 0), throughLsn })) {
        if (batch.wallMs > wallMs) return lsn;
        lsn = batch.lastLsn;
      }
    }
    return lsn;
  }

  /** Returns the last LSN that the archive's listing alone shows to be no later than `wallMs`. */
  #archivedLsnAt(wallMs: number): number | undefined {
    const pieces = this.#options.archive?.pieces ?? [];
    const points = [...this.snapshots, ...pieces.map((piece) => ({ ...piece, lsn: piece.throughLsn }))];
    let lsn: number | undefined;
    for (const point of points.sort((one, other) => one.lsn - other.lsn)) {
      if (point.wallMs > wallMs) break;
      lsn = Math.min(point.lsn, this.headLsn);
    }
    return lsn;
  }

  /**
   * Returns true if a clock was set back after the operation that follows `lsn`, to before that operation's
   * time. It judges the archived log by the listing alone, and does not look behind a gap.
   */
  async wasClockSetBack(lsn: number): Promise<boolean> {
    if (lsn < this.#completeAfterLsn || lsn >= this.headLsn) return false;
    const nextMs = await this.#timeAfter(lsn);
    const pieces = this.#options.archive?.pieces.filter(({ throughLsn }) => throughLsn > lsn) ?? [];
    if (this.nowMs < nextMs || pieces.some(({ wallMs }) => wallMs < nextMs)) return true;
    const archivedLsn = pieces.reduce((lastLsn, { throughLsn }) => Math.max(lastLsn, throughLsn), lsn);
    for await (const { wallMs } of this.batches({ afterLsn: archivedLsn, throughLsn: this.headLsn })) {
      if (wallMs < nextMs) return true;
    }
    return false;
  }

  /** Returns the time of the operation that follows `lsn`. */
  async #timeAfter(lsn: number): Promise<number> {
    for await (const { wallMs } of this.batches({ afterLsn: lsn, throughLsn: lsn + 1 })) return wallMs;
    assert(false, `the log has no operation after ${lsn}`);
  }

  /**
   * Returns the snapshot from which the table at `lsn` can be computed, or undefined for the empty table.
   * @throws ShiplogError `not-archived` unless the log is complete from there to the head.
   */
  async baseOf(lsn: number): Promise<PastSnapshot | undefined> {
    const snapshot = this.snapshots.findLast((each) => each.lsn <= lsn);
    if ((snapshot?.lsn ?? 0) >= this.#completeAfterLsn) return snapshot;
    throw await this.#tooEarly(formatPosition(this.positionOf(lsn)));
  }

  /** The earliest LSN that an undo can go back to, if there is one. */
  get earliestLsn(): number | undefined {
    const afterLsn = this.#completeAfterLsn;
    return afterLsn === 0
      ? Math.min(1, this.headLsn)
      : this.snapshots.find(({ lsn }) => lsn >= afterLsn)?.lsn;
  }

  /** The log has no gap from this LSN to the head. */
  get #completeAfterLsn(): number {
    return spanWith(this.spans, this.headLsn)?.afterLsn ?? this.headLsn;
  }

  /** Builds the error for a moment that can't be reached. It names the earliest moment that can. */
  async #tooEarly(given: string): Promise<ShiplogError> {
    const { earliestLsn } = this;
    if (earliestLsn === undefined) {
      const reason =
        this.#options.archive === undefined
          ? 'this node has no archive, and its log no longer begins at the start; see the option archive'
          : 'the archive has no snapshot yet from which the log is complete; see `shiplog status`';
      return new ShiplogError('not-archived', `can not go back to ${given}: ${reason}`);
    }
    const afterLsn = this.#completeAfterLsn;
    const earliestMs =
      afterLsn === 0
        ? await this.beginningMs()
        : this.snapshots.find(({ lsn }) => lsn === earliestLsn)!.wallMs;
    const time = this.formatTime(earliestMs ?? this.nowMs);
    const position = formatPosition(this.positionOf(earliestLsn));
    const reason = this.snapshots.some(({ lsn }) => lsn < afterLsn)
      ? 'the archive has a gap, which only `shiplog restore` can go behind'
      : 'the known past does not reach that far';
    return new ShiplogError(
      'not-archived',
      `can not go back to ${given}: ${reason}; choose ${time} (position ${position}) or later`,
      { extra: { earliest: position, earliestTime: time } },
    );
  }

  /** Returns the time of the oldest snapshot or operation that is known, if there is one. */
  async beginningMs(): Promise<number | undefined> {
    const [snapshot] = this.snapshots;
    const [span] = this.spans;
    const beginsWithLog = span !== undefined && span.afterLsn < (snapshot?.lsn ?? Infinity);
    return beginsWithLog ? await this.#timeAfter(span.afterLsn) : snapshot?.wallMs;
  }

  /**
   * Yields the batches that hold the operations of a span, oldest first. The first and the last may reach
   * beyond the span, and the span may reach beyond the head. A payload is valid until the next batch is read.
   */
  async *batches({ afterLsn, throughLsn }: LogSpan): AsyncGenerator<Batch> {
    const { engine, clock, signal } = this.#options;
    let lsn = afterLsn;
    let turnBytes = 0;
    while (lsn < throughLsn) {
      const begunLsn = lsn;
      const isOwn = lsn >= engine.wal.start.lsn;
      try {
        for await (const batch of isOwn ? engine.wal.readBatches(lsn) : this.#archived(lsn, throughLsn)) {
          signal.throwIfAborted();
          assert(batch.firstLsn <= lsn + 1, `the log goes on at ${batch.firstLsn}, expected ${lsn + 1}`);
          yield batch;
          lsn = batch.lastLsn;
          if (lsn >= throughLsn) return;
          turnBytes += batch.payload.length;
          if (turnBytes < TURN_BYTES) continue;
          turnBytes = 0;
          await nextTurn(clock);
        }
        assert(lsn > begunLsn, `the log ends at ${lsn}, expected ${throughLsn}`);
      } catch (error) {
        // If retention has removed the segment meanwhile, the next iteration reads the archive.
        const isRemoved = isOwn && lsn < engine.wal.start.lsn;
        if (!isRemoved || signal.aborted) throw error;
      }
    }
  }

  /** Yields archived batches, up to where the node's own log begins. */
  async *#archived(afterLsn: number, throughLsn: number): AsyncGenerator<Batch> {
    const { archive, engine } = this.#options;
    const { start } = engine.wal;
    if (archive === undefined) {
      throw new ShiplogError('not-archived', 'this node has just removed old log, and has no archive');
    }
    for await (const batch of archive.batches({ afterLsn, throughLsn: Math.min(throughLsn, start.lsn) })) {
      if (batch.lastLsn === start.lsn && batch.chain !== start.chain) {
        const position = formatPosition(this.positionOf(start.lsn));
        throw new ShiplogError(
          'archive-damaged',
          `the archive's log differs from this node's at ${position}`,
        );
      }
      yield batch;
    }
  }
}
