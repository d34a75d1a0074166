/**
 * Tracks the requests that wait for this node to reach a log position. A position is reached when reads can
 * see its write. One loop checks the requests whenever reads can see more of the log, and whenever the node's
 * role or epoch history changes.
 */
import type { EpochHistory } from '../protocol/epoch-history.ts';
import { ShiplogError } from '../base/errors.ts';
import { type Position, formatPosition } from '../protocol/position.ts';
import { servesReads } from '../cluster/role-machine.ts';
import { judgePosition } from './judge-position.ts';
import { Component } from '../cluster/component.ts';
import type { ServiceState } from './service-state.ts';

/**
 * `#untilChanged` waits for the first of two events, and aborts the other wait with this error. One instance
 * is reused, because creating an error each time would be slow.
 */
const CHANGED = new Error('something has changed');

export interface PositionWaiter {
  readonly awaited: Position;
  onShown(): void;
  /**
   * Called if reads on this node will never see the awaited position. The error is `position-lost`, or
   * `not-ready` if this node has stopped serving reads.
   */
  onNeverShown(error: Error): void;
}

export class AwaitedPositions extends Component<ServiceState> {
  readonly #waiters = new Set<PositionWaiter>();
  #isRunning = false;
  /** The epoch history as `#checkWaiters` last saw it. Used to detect that the history has changed. */
  #history: EpochHistory | undefined;

  /**
   * Registers a waiter for a log position. The waiter is notified when reads on this node can see the
   * position, or when it is clear that they never will. The notification may come before `add` returns.
   */
  add(waiter: PositionWaiter): void {
    this.#waiters.add(waiter);
    this.#check(waiter);
    if (this.#waiters.size > 0 && !this.#isRunning) void this.#run();
  }

  delete(waiter: PositionWaiter): void {
    this.#waiters.delete(waiter);
  }

  /**
   * Resolves once the position is visible to reads on this node.
   * @throws ShiplogError `position-lost` or `not-ready`.
   * @throws the signal's reason if the signal aborts first.
   */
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

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiters.size > 0) {
      await this.#untilChanged();
      this.#checkWaiters();
    }
    this.#isRunning = false;
  }

  /**
   * Notifies the waiters whose wait is over. There may be hundreds of waiters, so this method normally checks
   * only those whose LSN this node has reached. It checks every waiter if the epoch history has changed, or
   * if the node has stopped serving reads. Either event can make an awaited position unreachable.
   */
  #checkWaiters(): void {
    const engine = servesReads(this.shared.role.state) ? this.shared.generation.engine : undefined;
    const checksAll = engine === undefined || engine.history !== this.#history;
    this.#history = engine?.history;
    for (const waiter of this.#waiters) {
      if (checksAll || waiter.awaited.lsn <= engine.table.visible.lsn) this.#check(waiter);
    }
  }

  /**
   * Resolves when reads can see more of the log, or when this node's role or its list of epochs has changed.
   */
  async #untilChanged(): Promise<void> {
    const waiting = new AbortController();
    const events = [this.shared.role.changes.next(waiting.signal)];
    const visible = this.shared.generation.engine?.table.visible;
    if (visible !== undefined) events.push(visible.reached(visible.lsn + 1, waiting.signal));
    await Promise.race(events);
    for (const event of events) event.catch(() => {});
    waiting.abort(CHANGED);
  }

  #check(waiter: PositionWaiter): void {
    const { awaited } = waiter;
    try {
      const { history, table } = this.shared.readGate.readableEngine();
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
