/**
 * Those who wait until reads on this node show a position. One look at what is visible, or at a change of
 * history, serves them all.
 */
import type { EpochHistory } from '../protocol/epoch-history.ts';
import { ShiplogError } from '../base/errors.ts';
import { type Position, formatPosition } from '../protocol/position.ts';
import { servesReads } from '../cluster/role-machine.ts';
import { judgePosition } from './judge-position.ts';
import type { NodeCore } from '../node/node-core.ts';

/** One for all: an error costs more than all the rest. */
const OVER = new Error('something has changed');

export interface PositionWaiter {
  readonly awaited: Position;
  onShown(): void;
  /** With `position-lost`, or `not-ready` where this node shows nothing any more. */
  onNeverShown(error: Error): void;
}

export class AwaitedPositions {
  readonly #core: NodeCore;
  readonly #waiters = new Set<PositionWaiter>();
  #isWatching = false;
  /** By which all were judged. */
  #history: EpochHistory | undefined;

  constructor(core: NodeCore) {
    this.#core = core;
  }

  /** Tells the waiter at once where there is nothing to wait for. */
  add(waiter: PositionWaiter): void {
    this.#waiters.add(waiter);
    this.#judge(waiter);
    if (this.#waiters.size > 0 && !this.#isWatching) void this.#watch();
  }

  delete(waiter: PositionWaiter): void {
    this.#waiters.delete(waiter);
  }

  /** @throws ShiplogError `position-lost`, `not-ready`, or the signal's reason when aborted first. */
  until(awaited: Position, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        this.delete(waiter);
        reject(signal.reason as Error);
      };
      const end = (): void => signal.removeEventListener('abort', onAbort);
      const waiter: PositionWaiter = {
        awaited,
        onShown: () => {
          end();
          resolve();
        },
        onNeverShown: (error) => {
          end();
          reject(error);
        },
      };
      signal.addEventListener('abort', onAbort, { once: true });
      this.add(waiter);
      if (signal.aborted) onAbort();
    });
  }

  async #watch(): Promise<void> {
    this.#isWatching = true;
    while (this.#waiters.size > 0) {
      await this.#untilChanged();
      this.#look();
    }
    this.#isWatching = false;
  }

  /**
   * There may be hundreds who wait for what is not visible yet: only another history or role says more about
   * that.
   */
  #look(): void {
    const engine = servesReads(this.#core.state) ? this.#core.engine : undefined;
    const judgesAll = engine === undefined || engine.history !== this.#history;
    this.#history = engine?.history;
    for (const waiter of this.#waiters) {
      if (judgesAll || waiter.awaited.lsn <= engine.table.visible.lsn) this.#judge(waiter);
    }
  }

  /** Resolves when more is visible, or history or role have changed. */
  async #untilChanged(): Promise<void> {
    const over = new AbortController();
    const ways = [this.#core.changes.next(over.signal)];
    const visible = this.#core.engine?.table.visible;
    if (visible !== undefined) ways.push(visible.reached(visible.lsn + 1, over.signal));
    await Promise.race(ways);
    for (const way of ways) way.catch(() => {});
    over.abort(OVER);
  }

  #judge(waiter: PositionWaiter): void {
    const { awaited } = waiter;
    try {
      const { history, table } = this.#core.readableEngine();
      const verdict = judgePosition(awaited, { history, visibleLsn: table.visible.lsn });
      if (verdict === 'possible') return;
      if (verdict === 'lost') {
        throw new ShiplogError(
          'position-lost',
          `${formatPosition(awaited)} is not in the history of this cluster, ` +
            'for instance because a failover lost it: ' +
            `this node is at ${formatPosition(history.positionOf(table.visible.lsn))}`,
          {
            extra: { position: formatPosition(awaited) },
          },
        );
      }
    } catch (error) {
      this.#waiters.delete(waiter);
      waiter.onNeverShown(error as Error);
      return;
    }
    this.#waiters.delete(waiter);
    waiter.onShown();
  }
}
