/** Follows the messages of some keys, each once and in the order of the log, through failovers and outages. */
import { Broadcast } from '../../base/async/broadcast.ts';
import {
  type Change,
  type Client,
  PositionCompacted,
  PositionLost,
  comparePositions,
  isShiplogError,
} from '../../client/index.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';

export interface MessageWatchOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly selection: { readonly prefix: string } | { readonly key: string };
  /** Without this position, the watch starts at the end of its node's log. */
  readonly after?: string | undefined;
  readonly onMessage: (key: string, value: Uint8Array) => void;
  /** Is called once if the watch has started, and can't go on without a gap. */
  readonly onLoss: (error: unknown) => void;
}

const RETRY_MS = 250;

export class MessageWatch {
  readonly #options: MessageWatchOptions;
  readonly #started = Promise.withResolvers<void>();
  readonly #advanced = new Broadcast();
  #stream = new AbortController();
  #position: string | undefined;
  /** The watch has passed on no message after this position. */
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

  /** Resolves when a node has accepted the watch. Rejects with the cause of a loss before that. */
  get started(): Promise<void> {
    return this.#started.promise;
  }

  /** Resolves when all messages through this position were passed on, or the watch has ended. */
  async untilReached(position: string, signal?: AbortSignal): Promise<void> {
    while (!this.hasReached(position)) await this.#advanced.next(signal);
  }

  hasReached(position: string): boolean {
    return (
      this.#isStopped || (this.#position !== undefined && comparePositions(this.#position, position) >= 0)
    );
  }

  /** Goes on from the same position with a new request, which has the client's current URLs and token. */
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
          // A failover has cut off the log behind a heartbeat's position. It may have spared all messages.
          this.#position = this.#lastMessagePosition;
          continue;
        }
        if (!mayResumeAfter(error)) return this.#lose(error);
        // The circuit breakers log the outage. The watch retries for as long as it lasts.
        await sleep(this.#options.clock, RETRY_MS, signal).catch(() => {});
      }
    }
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { client, selection } = this.#options;
    const onPosition = (position: string): void => this.#advanceTo(position);
    const batch: Change<Uint8Array>[] = [];
    // A session of its own keeps the positions of other logs from this watch.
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

  /** A set without its delete has made a row, so it is no message. An undo or an import may write such rows. */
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

/** A token or a CA that has stopped working is an outage, which a reload ends. */
function mayResumeAfter(error: unknown): boolean {
  if (!isShiplogError(error) || error instanceof PositionLost || error instanceof PositionCompacted) {
    return false;
  }
  if (error.code === 'bad-config' || error.code === 'peer-protocol') return true;
  return error.status === 401 || error.status > 500;
}
