/**
 * Receives pub/sub messages and keyspace events through one watch, which all subscribers of the
 * gateway share. The watch starts with the first subscription, and stops a while after the last has ended.
 */
import { loggedMessage } from '../../../env/observe/logged-key.ts';
import { type Timer, deadlineAfter } from '../../../env/time/clock.ts';
import { MessageWatch } from './message-watch.ts';
import type { WatchClient } from '../../client/watch-client.ts';
import { EventFlags } from '../../protocol/event-flags.ts';
import { type NotificationDependencies, Notifications } from './notifications.ts';

export interface FeedDependencies extends NotificationDependencies {
  readonly watchClient: WatchClient;
}

/** The watch outlives its subscribers by at least this long, because Celery subscribes for each task. */
const IDLE_MS = 60_000;

export class MessageFeed {
  readonly notifications: Notifications;
  readonly #dependencies: FeedDependencies;
  #watch: MessageWatch | undefined;
  #starting: Promise<void> | undefined;
  #isRunning = false;
  #idleTimer: Timer | undefined;
  #wasUsed = false;

  constructor(dependencies: FeedDependencies) {
    this.#dependencies = dependencies;
    this.notifications = new Notifications(dependencies);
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

  /** Reads `notify-keyspace-events`, and the end of the log, on an up-to-date node. */
  readEventFlags(): Promise<{ readonly flags: EventFlags; readonly position: string | undefined }> {
    const { cluster, closed } = this.#dependencies;
    return cluster.read(async (client) => {
      const reader = client.at(client.position);
      const value = await reader.getBytes(cluster.channels.eventFlagsKey, { signal: closed });
      return { flags: EventFlags.stored(value), position: reader.position };
    });
  }

  reconnect(): void {
    this.#watch?.reconnect();
  }

  async #open(): Promise<void> {
    const { clock, watchClient, cluster, subscriptions, closed } = this.#dependencies;
    const { layout } = cluster.channels;
    // A lagging node would report old messages as new, so start at an up-to-date node's position.
    const { flags, position: after } = await this.readEventFlags();
    closed.throwIfAborted();
    this.#watch = new MessageWatch({
      client: watchClient,
      clock,
      channels: { kind: 'prefix', text: layout.prefix },
      after,
      onMessage: (key, value) => {
        const message = layout.messageIn(key, value);
        if (message !== undefined) subscriptions.deliver(message);
      },
      onChange: (change, position) => this.notifications.noteChange(change, position),
      onLoss: (error) => this.#lose(error),
    });
    this.notifications.use(this.#watch, flags);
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
    warn(`closed the connections of all subscribers, which would miss messages: ${loggedMessage(error)}`);
    subscriptions.closeAll();
  }

  #stop(): void {
    this.#watch?.stop();
    this.#idleTimer?.cancel();
    this.#watch = undefined;
    this.notifications.use(undefined);
    this.#starting = undefined;
    this.#isRunning = false;
  }
}
