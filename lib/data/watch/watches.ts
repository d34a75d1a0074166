/** Where a watcher begins, and how much of the log watchers may see on this node. */
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { boundsOf } from '../../protocol/key-range.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Position, formatPosition } from '../../protocol/position.ts';
import { BatchReader } from './batch-reader.ts';
import { ChangeFeed } from './change-feed.ts';
import { KeySelection } from './key-selection.ts';
import { PIECE_BYTES, type ReadPage, Watcher } from './watcher.ts';
import type { DataService } from '../data-service.ts';
import type { Engine } from '../../storage/engine.ts';
import { listedOf } from '../keys/key-listing.ts';
import type { Watch, WatchRequest } from './watch-api.ts';
import type { NodeCore } from '../../node/node-core.ts';

export class Watches {
  readonly #core: NodeCore;
  readonly #data: DataService;
  /** Made for the first watcher: until then, watching costs nothing. */
  readonly #feeds = new WeakMap<Engine, ChangeFeed>();

  constructor(core: NodeCore, data: DataService) {
    this.#core = core;
    this.#data = data;
    for (const broadcast of [core.everywhere, core.changes]) {
      broadcast.listen(() => core.engine && this.#feeds.get(core.engine)?.wake());
    }
  }

  /** See `NodeApi.watch`. */
  async open(request: WatchRequest, signal: AbortSignal): Promise<Watch> {
    const { start, hasValues } = request;
    const engine = this.#core.readableEngine();
    if (start === 'initial') await this.#data.untilApplied(engine.visibleLsn, LIMITS.requestWaitMsMax);
    else if (start !== 'now') await this.#untilReached(start, engine, signal);
    signal.throwIfAborted();
    const shownLsn = this.#shownLsn(engine);
    const afterLsn = start === 'initial' ? engine.table.applied.lsn : start === 'now' ? shownLsn : start.lsn;
    const feed = this.#feeds.get(engine) ?? this.#openFeed(engine);
    feed.batches.refuseCompacted(afterLsn);
    const { clock } = this.#core.options.environment;
    const readPage = start === 'initial' ? pagesOf(engine, hasValues) : undefined;
    const watcher = new Watcher({
      feed,
      clock,
      history: () => engine.history,
      selection: new KeySelection(request),
      hasValues,
      afterLsn,
      readPage,
    });
    signal.addEventListener('abort', () => watcher.fail(signal.reason as Error), { once: true });
    return watcher;
  }

  async #untilReached(position: Position, engine: Engine, signal: AbortSignal): Promise<void> {
    try {
      await this.#data.waitFor(position, LIMITS.positionWaitMs, signal);
    } catch (error) {
      if (!isShiplogError(error, 'position-lost')) throw error;
      // Of an epoch that this history never had, the position does not tell where it began.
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
    const batches = new BatchReader(engine.wal);
    const feed = new ChangeFeed({
      batches,
      clock: this.#core.options.environment.clock,
      shownLsn: () => this.#shownLsn(engine),
    });
    engine.committer.onCommitted((committed) => {
      batches.keep(committed);
      feed.wake();
    });
    this.#feeds.set(engine, feed);
    return feed;
  }

  /**
   * In step, watchers see a write when reads do: once all nodes in step show it. Then the death of the
   * primary takes no event back.
   */
  #shownLsn(engine: Engine): number {
    const core = this.#core;
    if (core.readableEngine() !== engine) {
      throw new ShiplogError(
        'not-ready',
        'this node has replaced its data: continue after the last position',
      );
    }
    return core.isInStep
      ? Math.max(engine.wal.start.lsn, Math.min(engine.visibleLsn, core.minAppliedLsn))
      : engine.visibleLsn;
  }
}

function pagesOf(engine: Engine, hasValues: boolean): ReadPage {
  return (range, throughLsn) => {
    const { store, nowMs } = listedOf(engine);
    return store.keyPage({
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
