/**
 * Sends keyspace notifications from a gateway's watch. It keeps the watch on the keys that the subscriptions can
 * match, and follows `notify-keyspace-events` through the same log, so all gateways switch at the same write.
 */
import { messageOf } from '../../../base/errors.ts';
import { PreconditionFailed } from '../../../client/index.ts';
import type { Clock, Timer } from '../../../env/time/clock.ts';
import type { OutlinedChange } from '../../client/watch-client.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { EventFlags } from '../../protocol/event-flags.ts';
import type { Cluster } from '../store/cluster.ts';
import type { Databases } from '../store/databases.ts';
import { notificationsOf } from './keyspace-events.ts';
import type { MessageWatch } from './message-watch.ts';
import type { SubscriptionKind } from './subscriber.ts';
import type { Subscriptions } from './subscriptions.ts';
import { type EventRange, type WatchedRange, coversAll, eventRangesOf, fitted } from './watch-selection.ts';

export interface NotificationDependencies {
  readonly clock: Clock;
  readonly prefix: string;
  readonly cluster: Cluster;
  readonly databases: Databases;
  readonly subscriptions: Subscriptions;
  readonly warn: (message: string) => void;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

/** Each change opens a stream, so the watch narrows only after this long without a new subscription. */
const NARROW_AFTER_MS = 1_000;
/** More recent ranges are shortened to their common prefixes, which the next subscriptions are likely to share. */
const RECENT_RANGES_MAX = 10;

export class Notifications {
  readonly #dependencies: NotificationDependencies;
  #watch: MessageWatch | undefined;
  #flags = EventFlags.NONE;
  #narrowing: Timer | undefined;
  /** The ranges of the subscriptions that are about to begin. */
  readonly #expected = new Set<readonly EventRange[]>();
  /** The ranges that were added since the watch has last narrowed. */
  #recent: readonly WatchedRange[] = [];

  constructor(dependencies: NotificationDependencies) {
    this.#dependencies = dependencies;
    dependencies.subscriptions.removals.listen(() => {
      if (this.#watch === undefined || this.#watch.further.length === 0) return;
      if (this.#narrowing === undefined) this.#narrowLater();
    });
  }

  /** @param flags the setting at the position where the watch starts. */
  use(watch: MessageWatch | undefined, flags = EventFlags.NONE): void {
    this.#watch = watch;
    this.#flags = flags;
    this.#narrow();
    // Existing subscriptions get events from the very next write.
    if (watch?.covers(watch.further) === false) watch.reconnect();
  }

  rangesOf(kind: SubscriptionKind, names: Argv): readonly EventRange[] {
    return names.flatMap((name) => eventRangesOf(this.#dependencies.prefix, kind, name));
  }

  /** Returns the ranges whose channels get events now. */
  enabled(ranges: readonly EventRange[]): readonly EventRange[] {
    return this.#flags.sends() ? ranges.filter(({ flag }) => this.#flags.has(flag)) : [];
  }

  /** Extends the watch for a subscription, and keeps it so at least until the returned function is called. */
  expect(ranges: readonly EventRange[]): () => void {
    this.#expected.add(ranges);
    const enabled = this.enabled(ranges);
    if (enabled.length > 0) this.#narrowLater();
    if (this.#watch !== undefined && !coversAll(this.#watch.further, enabled)) {
      this.#recent = fitted([...this.#recent, ...enabled], RECENT_RANGES_MAX);
      this.#select();
    }
    return () => {
      this.#expected.delete(ranges);
      if (this.enabled(ranges).length > 0) this.#narrowLater();
    };
  }

  /** A subscription may begin only in a turn in which this returns true. */
  covers(ranges: readonly EventRange[]): boolean {
    return this.#watch?.covers(this.enabled(ranges)) === true;
  }

  /** Also resolves if the watch stops. */
  async untilCovering(ranges: readonly EventRange[], signal?: AbortSignal): Promise<void> {
    await this.#watch?.until(() => this.covers(ranges), signal);
  }

  noteChange(change: OutlinedChange, position: string): void {
    const { cluster, databases, subscriptions } = this.#dependencies;
    if (change.key === cluster.channels.eventFlagsKey) return this.#noteSetting(change);
    const key = databases.redisKeyOf(change.key);
    if (key === undefined) return;
    for (const message of notificationsOf(change, key, this.#flags)) subscriptions.deliver(message, position);
  }

  /** A client sets the flags only at its start. So if the setting is deleted, it is stored again. */
  #noteSetting({ key, value }: OutlinedChange): void {
    const { cluster, closed, warn } = this.#dependencies;
    if (value !== undefined) return this.use(this.#watch, EventFlags.stored(value));
    if (this.#watch!.further.length === 0) return this.use(this.#watch);
    cluster
      .write([{ set: key, value: String(this.#flags), ifAbsent: true }], { signal: closed })
      .catch((error: unknown) => {
        if (!(error instanceof PreconditionFailed)) {
          warn(`notify-keyspace-events was deleted, and could not be stored again: ${messageOf(error)}`);
        }
      });
  }

  #narrowLater(): void {
    this.#narrowing?.cancel();
    this.#narrowing = this.#dependencies.clock.setTimer(NARROW_AFTER_MS, () => this.#narrow());
  }

  #narrow(): void {
    this.#narrowing?.cancel();
    this.#narrowing = undefined;
    this.#recent = [];
    this.#select();
  }

  #select(): void {
    const { subscriptions } = this.#dependencies;
    if (this.#watch === undefined) return;
    const kinds = ['channel', 'pattern'] as const;
    const ranges = kinds.flatMap((kind) => this.rangesOf(kind, subscriptions.namesOf(kind)));
    this.#watch.further = fitted([...this.enabled(ranges.concat(...this.#expected)), ...this.#recent]);
  }
}
