/**
 * Receives pub/sub messages from the cluster through one watch (a change stream) that all subscribers of the
 * gateway share. The watch starts with the first subscription, and stops a while after the last has ended.
 */
import { messageOf } from '../../../base/errors.ts';
import type { Client } from '../../../client/index.ts';
import { type Clock, type Timer, deadlineAfter } from '../../../env/time/clock.ts';
import type { Cluster } from '../store/cluster.ts';
import { MessageWatch } from './message-watch.ts';
import type { Subscriptions } from './subscriptions.ts';

export interface FeedDependencies {
  readonly clock: Clock;
  /** Separate from the client for reads, so that they stay on their node when the watch moves. */
  readonly watchClient: Client;
  readonly cluster: Cluster;
  readonly subscriptions: Subscriptions;
  readonly warn: (message: string) => void;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

/** The watch outlives its subscribers by at least this long, because Celery subscribes for each task. */
const IDLE_MS = 60_000;

export class MessageFeed {
  readonly #dependencies: FeedDependencies;
  #watch: MessageWatch | undefined;
  #starting: Promise<void> | undefined;
  #isRunning = false;
  #idleTimer: Timer | undefined;
  #wasUsed = false;

  constructor(dependencies: FeedDependencies) {
    this.#dependencies = dependencies;
    dependencies.closed.addEventListener('abort', () => this.#stop());
  }

  /** While true, a new subscriber either gets every later message or is disconnected. */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  /**
   * Starts the watch, unless it has started.
   * @throws ReplyError if the cluster is known to be down; the errors of Shiplog's client.
   */
  start(): Promise<void> {
    this.#wasUsed = true;
    return (this.#starting ??= this.#open().catch((error: unknown) => {
      this.#stop();
      throw error;
    }));
  }

  /** Waits up to `waitMs` until all messages published through this gateway were sent to its subscribers. */
  async untilDelivered(waitMs: number): Promise<void> {
    const { clock, cluster, subscriptions } = this.#dependencies;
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
    const { clock, watchClient, cluster, subscriptions, closed } = this.#dependencies;
    const { layout } = cluster.channels;
    // A lagging node would report old messages as new, so start at an up-to-date node's position. The read
    // serves only to learn it.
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
    const { clock, subscriptions } = this.#dependencies;
    this.#idleTimer = clock.setTimer(IDLE_MS, () => {
      if (subscriptions.isEmpty && !this.#wasUsed) return this.#stop();
      this.#wasUsed = !subscriptions.isEmpty;
      this.#stopWhenIdle();
    });
  }

  #lose(error: unknown): void {
    const { cluster, subscriptions, warn } = this.#dependencies;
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
