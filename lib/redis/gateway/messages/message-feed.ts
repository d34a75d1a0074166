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
  /**
   * The cluster client that receives the stream of pub/sub messages. Reads use a different client, so that
   * they stay on their node when the stream reconnects to another node.
   */
  readonly watchClient: Client;
  readonly cluster: Cluster;
  readonly subscriptions: Subscriptions;
  readonly warn: (message: string) => void;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

/**
 * The message stream stays open for at least this long without subscribers, because Celery subscribes and
 * unsubscribes for each task.
 */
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

  /**
   * True while the gateway is receiving pub/sub messages from the cluster. A client that subscribes in this
   * state can't miss a message unnoticed: if the gateway loses messages, it disconnects its subscribers.
   */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  /**
   * Starts receiving pub/sub messages from the cluster, unless that has already started.
   * @throws ReplyError if the cluster is known to be down.
   * @throws the errors of Shiplog's client library, if the request to the cluster fails.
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
    // A subscriber must not receive messages that were published before it subscribed, but a lagging node
    // would report them as new. So get the current log position from an up-to-date node, and deliver only the
    // messages after it. The read below serves only to learn that position.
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
