/** Runs the one watch that serves all subscribers of a gateway. It starts with the first, and outlasts the last. */
import { messageOf } from '../../base/errors.ts';
import type { Client } from '../../client/index.ts';
import { type Clock, type Timer, deadlineAfter } from '../../env/time/clock.ts';
import type { Cluster } from '../store/cluster.ts';
import { MessageWatch } from './message-watch.ts';
import type { Subscriptions } from './subscriptions.ts';

export interface FeedParts {
  readonly clock: Clock;
  /** Watches have a client of their own, so that their choice of a node moves no reads. */
  readonly watchClient: Client;
  readonly cluster: Cluster;
  readonly subscriptions: Subscriptions;
  readonly warn: (message: string) => void;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

/** The watch ends once no client has been subscribed for this long. Celery subscribes anew for each task. */
const IDLE_MS = 60_000;

export class MessageFeed {
  readonly #parts: FeedParts;
  #watch: MessageWatch | undefined;
  #starting: Promise<void> | undefined;
  #isRunning = false;
  #idleTimer: Timer | undefined;
  #wasUsed = false;

  constructor(parts: FeedParts) {
    this.#parts = parts;
    parts.closed.addEventListener('abort', () => this.#stop());
  }

  /** True if a subscriber that is added now misses no message, or else loses its connection. */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** @throws ReplyError during an outage; the errors of Shiplog's client. */
  start(): Promise<void> {
    this.#wasUsed = true;
    return (this.#starting ??= this.#open().catch((error: unknown) => {
      this.#stop();
      throw error;
    }));
  }

  /** Resolves when the subscribers have got all that this gateway has published so far, or after `waitMs`. */
  async untilDelivered(waitMs: number): Promise<void> {
    const { clock, cluster, subscriptions } = this.#parts;
    const position = cluster.channels.publishedPosition;
    if (position !== undefined && this.#watch?.hasReached(position) === false) {
      const deadline = deadlineAfter(clock, waitMs, () => new Error('the watch is behind'));
      await this.#watch.untilReached(position, deadline.signal).catch(() => {});
      deadline.cancel();
    }
    subscriptions.flush();
  }

  reconnect(): void {
    this.#watch?.reconnect();
  }

  async #open(): Promise<void> {
    const { clock, watchClient, cluster, subscriptions, closed } = this.#parts;
    const { layout } = cluster.channels;
    // A read of a node in step gives the position. A node that lags would send messages of the past.
    const after = await cluster.read(async (client) => {
      const reader = client.at(client.position);
      await reader.getBytes(layout.prefix, { signal: closed });
      return reader.position;
    });
    closed.throwIfAborted();
    this.#watch = new MessageWatch({
      client: watchClient,
      clock,
      selection: { prefix: layout.prefix },
      after,
      onMessage: (key, value) => {
        const message = layout.messageIn(key, value);
        if (message !== undefined) subscriptions.deliver(message);
      },
      onLoss: (error) => this.#lose(error),
    });
    await this.#watch.started;
    this.#isRunning = true;
    this.#stopWhenIdle();
  }

  #stopWhenIdle(): void {
    const { clock, subscriptions } = this.#parts;
    this.#idleTimer = clock.setTimer(IDLE_MS, () => {
      if (subscriptions.isEmpty && !this.#wasUsed) return this.#stop();
      this.#wasUsed = !subscriptions.isEmpty;
      this.#stopWhenIdle();
    });
  }

  #lose(error: unknown): void {
    const { cluster, subscriptions, warn } = this.#parts;
    this.#stop();
    cluster.channels.forgetPosition();
    if (subscriptions.isEmpty) return;
    warn(`closed the connections of all subscribers, which would miss messages: ${messageOf(error)}`);
    subscriptions.closeAll();
  }

  #stop(): void {
    this.#watch?.stop();
    this.#idleTimer?.cancel();
    this.#watch = undefined;
    this.#starting = undefined;
    this.#isRunning = false;
  }
}
