/**
 * Streams the messages that are published under a key or prefix. Each message is delivered once and in log
 * order, also across failovers and outages.
 */
import { Broadcast } from '../../../base/async/broadcast.ts';
import {
  type Change,
  type Client,
  PositionCompacted,
  PositionLost,
  comparePositions,
  isShiplogError,
} from '../../../client/index.ts';
import { type Clock, sleep } from '../../../env/time/clock.ts';

export interface MessageWatchOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly selection: { readonly prefix: string } | { readonly key: string };
  /** The log position after which the watch starts. The default is the end of the serving node's log. */
  readonly after?: string | undefined;
  readonly onMessage: (key: string, value: Uint8Array) => void;
  /** Called once if the watch breaks and can't resume. If it never started, `started` rejects instead. */
  readonly onLoss: (error: unknown) => void;
}

const RETRY_MS = 250;

export class MessageWatch {
  readonly #options: MessageWatchOptions;
  readonly #started = Promise.withResolvers<void>();
  readonly #advanced = new Broadcast();
  #stream = new AbortController();
  #position: string | undefined;
  /** The position of the last message, or of the start. `#position` advances without messages too. */
  #lastMessagePosition: string | undefined;
  #hasStarted = false;
  #isStopped = false;

  constructor(options: MessageWatchOptions) {
    this.#options = options;
    this.#position = options.after;
    this.#lastMessagePosition = options.after;
    this.#started.promise.catch(() => {});
    void this.#run();
  }

  /** Resolves when a node has accepted the watch. Rejects on an earlier `stop` or permanent error. */
  get started(): Promise<void> {
    return this.#started.promise;
  }

  /** Waits until all messages through `position` are delivered, or the watch has stopped. */
  async untilReached(position: string, signal?: AbortSignal): Promise<void> {
    while (!this.hasReached(position)) await this.#advanced.next(signal);
  }

  hasReached(position: string): boolean {
    return (
      this.#isStopped || (this.#position !== undefined && comparePositions(this.#position, position) >= 0)
    );
  }

  /** Reopens the stream at the current log position, so that changed URLs or a new token take effect. */
  reconnect(): void {
    this.#stream.abort();
  }

  stop(): void {
    this.#isStopped = true;
    this.#stream.abort();
    this.#started.reject(new Error('the watch has stopped'));
    this.#advanced.fire();
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      this.#stream = new AbortController();
      const { signal } = this.#stream;
      try {
        await this.#follow(signal);
      } catch (error) {
        if (signal.aborted) continue;
        if (error instanceof PositionLost && this.#position !== this.#lastMessagePosition) {
          // A failover has discarded `#position`, but the last message's position may have survived. No
          // message lies between the two, so none is repeated.
          this.#position = this.#lastMessagePosition;
          continue;
        }
        if (!mayResumeAfter(error)) return this.#lose(error);
        // Retry until the outage ends. The circuit breakers log it.
        await sleep(this.#options.clock, RETRY_MS, signal).catch(() => {});
      }
    }
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { client, selection } = this.#options;
    const onPosition = (position: string): void => this.#advanceTo(position);
    const batch: Change<Uint8Array>[] = [];
    // `at(undefined)` lets a node serve the watch without having reached the client's newest position. After
    // a move to another cluster, no node would reach it.
    const changes = client
      .at(undefined)
      .watchBytes({ ...selection, after: this.#position, onPosition, signal });
    for await (const change of changes) {
      batch.push(change);
      if (change.position === undefined) continue;
      this.#passOn(batch.splice(0));
      this.#lastMessagePosition = change.position;
      this.#advanceTo(change.position);
    }
  }

  /**
   * Delivers the messages of one atomic write. A message is a put directly followed by its delete. A put
   * alone, as from an import or an undo, is not one.
   */
  #passOn(batch: readonly Change<Uint8Array>[]): void {
    for (const [index, { key, value }] of batch.entries()) {
      const next = batch[index + 1];
      if (value !== undefined && next?.key === key && next.deleted === 'request') {
        this.#options.onMessage(key, value);
      }
    }
  }

  #advanceTo(position: string): void {
    this.#position = position;
    this.#lastMessagePosition ??= position;
    this.#hasStarted = true;
    this.#started.resolve();
    this.#advanced.fire();
  }

  #lose(error: unknown): void {
    this.#started.reject(error);
    this.stop();
    if (this.#hasStarted) this.#options.onLoss(error);
  }
}

/** A rejected token or certificate counts as temporary, because a reload of the configuration can fix it. */
function mayResumeAfter(error: unknown): boolean {
  if (!isShiplogError(error) || error instanceof PositionLost || error instanceof PositionCompacted) {
    return false;
  }
  if (error.code === 'bad-config' || error.code === 'peer-protocol') return true;
  return error.status === 401 || error.status > 500;
}
