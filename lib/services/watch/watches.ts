/** Opens watches. Decides where each watch starts, and which writes a watcher may see on this node. */
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { boundsOf } from '../../protocol/key-range.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Position, formatPosition } from '../../protocol/position.ts';
import { BatchReader } from './batch-reader.ts';
import { ChangeFeed } from './change-feed.ts';
import { KeySelection } from './key-selection.ts';
import { PIECE_BYTES, type ReadPage, Watcher } from './watcher.ts';
import type { ReadService } from '../read-service.ts';
import type { Engine } from '../../storage/engine.ts';
import { listedOf } from '../keys/key-listing.ts';
import type { Watch, WatchRequest } from './watch-api.ts';
import { Component } from '../../cluster/component.ts';
import type { ServiceState } from '../service-state.ts';

export class Watches extends Component<ServiceState> {
  readonly #reads: Pick<ReadService, 'untilApplied' | 'waitFor'>;
  /** The change feed of each storage engine. It is created only when the first watch opens. */
  readonly #feeds = new WeakMap<Engine, ChangeFeed>();

  constructor(shared: ServiceState, reads: Pick<ReadService, 'untilApplied' | 'waitFor'>) {
    super(shared);
    this.#reads = reads;
    for (const trigger of [shared.step.minAppliedChanges, shared.role.changes]) {
      trigger.listen(() => {
        const engine = shared.generation.engine;
        if (engine !== undefined) this.#feeds.get(engine)?.wake();
      });
    }
  }

  /**
   * Opens a watch. It yields each change of the selected keys once, in log order, until the signal aborts.
   * @throws ShiplogError with one of these codes:
   * - `position-compacted`: `request.start` is too old. `extra.oldest` is the earliest possible start.
   * - `position-lost`: a failover discarded the position `request.start`. `extra.fork` is the last position
   *   that survived.
   * - any code of `ReadService.waitFor` or `ReadService.listKeys`.
   */
  async open(request: WatchRequest, signal: AbortSignal): Promise<Watch> {
    const { start, hasValues } = request;
    const engine = this.shared.readGate.readableEngine();
    if (start === 'initial') await this.#reads.untilApplied(engine.visibleLsn, LIMITS.requestWaitMsMax);
    else if (start !== 'now') await this.#untilReached(start, engine, signal);
    signal.throwIfAborted();
    const shownLsn = this.#shownLsn(engine);
    const afterLsn = start === 'initial' ? engine.table.applied.lsn : start === 'now' ? shownLsn : start.lsn;
    const feed = this.#feeds.get(engine) ?? this.#openFeed(engine);
    feed.batches.refuseCompacted(afterLsn);
    const { clock } = this.shared;
    const readPage = start === 'initial' ? pagesOf(engine, hasValues) : undefined;
    const watcher = new Watcher({
      feed,
      clock,
      history: () => engine.history,
      timeOfDay: engine.timeOfDay,
      renewedValues: engine.table.renewedValues,
      selection: new KeySelection(request),
      hasValues,
      outlineExcept: request.outlineExcept,
      afterLsn,
      readPage,
    });
    signal.addEventListener('abort', () => watcher.fail(signal.reason as Error), { once: true });
    return watcher;
  }

  async #untilReached(position: Position, engine: Engine, signal: AbortSignal): Promise<void> {
    try {
      await this.#reads.waitFor(position, LIMITS.positionWaitMs, signal);
    } catch (error) {
      if (!isShiplogError(error, 'position-lost')) throw error;
      // A failover has discarded the client's position. `fork` is the last surviving position of its epoch,
      // or null if this node knows of none.
      const epoch = engine.history.epochs.find(
        ({ number, id }) => number === position.epochNumber && id.startsWith(position.epochTag),
      );
      const fork =
        epoch?.lastLsn == null || epoch.lastLsn > position.lsn
          ? null
          : formatPosition({ ...position, lsn: epoch.lastLsn });
      throw new ShiplogError('position-lost', error.message, { extra: { ...error.extra, fork } });
    }
  }

  #openFeed(engine: Engine): ChangeFeed {
    const feed = new ChangeFeed({
      batches: new BatchReader(engine.wal),
      clock: this.shared.clock,
      shownLsn: () => this.#shownLsn(engine),
    });
    engine.committer.onCommitted((committed) => feed.noteCommitted(committed));
    this.#feeds.set(engine, feed);
    return feed;
  }

  /**
   * Returns the highest LSN that watchers may see. At `ack=step`, a node in step shows a write only once all
   * such nodes have applied it, so that a failover cannot undo an event. A node with an arbiter keeps to that
   * rule even while it is cut off.
   */
  #shownLsn(engine: Engine): number {
    const { readGate, step } = this.shared;
    if (readGate.readableEngine() !== engine) {
      throw new ShiplogError(
        'not-ready',
        'this node has replaced its data: continue after the last position',
      );
    }
    const lsnMax = step.isInStep ? step.minAppliedLsn : step.replicatedLsn;
    return Math.max(engine.wal.start.lsn, Math.min(engine.visibleLsn, lsnMax));
  }
}

function pagesOf(engine: Engine, hasValues: boolean): ReadPage {
  return (range, throughLsn) => {
    const { store, nowMs } = listedOf(engine);
    return store.scan('keyPage', {
      pages: 'hidden',
      bounds: boundsOf(range),
      nowMs,
      throughLsn,
      limit: LIMITS.listedKeys,
      bytesMax: PIECE_BYTES,
      detail: hasValues ? 'value' : 'position',
      isReverse: false,
      prefix: '',
      delimiter: undefined,
    });
  };
}
