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
import { type EventRange, covers, eventRangesOf, fitted } from './watch-selection.ts';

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

/** Each change reopens the watch, so the ends of many subscriptions share one. */
const NARROW_AFTER_MS = 1_000;

export class Notifications {
  readonly #dependencies: NotificationDependencies;
  #watch: MessageWatch | undefined;
  #flags = EventFlags.NONE;
  #narrowing: Timer | undefined;

  constructor(dependencies: NotificationDependencies) {
    this.#dependencies = dependencies;
    dependencies.subscriptions.removals.listen(() => {
      if (this.#watch === undefined || this.#watch.further.length === 0) return;
      this.#narrowing ??= dependencies.clock.setTimer(NARROW_AFTER_MS, () => this.#select());
    });
  }

  /** @param flags the setting at the position where the watch starts. */
  use(watch: MessageWatch | undefined, flags = EventFlags.NONE): void {
    this.#watch = watch;
    this.#flags = flags;
    this.#select();
  }

  rangesOf(kind: SubscriptionKind, names: Argv): readonly EventRange[] {
    return names.flatMap((name) => eventRangesOf(this.#dependencies.prefix, kind, name));
  }

  /** Returns the ranges whose channels get events now. */
  enabled(ranges: readonly EventRange[]): readonly EventRange[] {
    return this.#flags.sends() ? ranges.filter(({ flag }) => this.#flags.has(flag)) : [];
  }

  /** Extends the watch. Call it in the same turn as the new subscriptions begin. */
  cover(ranges: readonly EventRange[]): void {
    const isCovered = (range: EventRange): boolean =>
      this.#watch!.further.some((each) => covers(each, range));
    if (!this.enabled(ranges).every(isCovered)) this.#select();
  }

  noteChange(change: OutlinedChange, position: string): void {
    const { cluster, databases, subscriptions } = this.#dependencies;
    if (change.key === cluster.channels.eventFlagsKey) return this.#noteSetting(change);
    const key = databases.redisKeyOf(change.key);
    if (key === undefined) return;
    for (const message of notificationsOf(change, key, this.#flags)) subscriptions.deliver(message, position);
  }

  /** A client sets the flags only at its start. So if the setting is deleted or evicted, it is stored again. */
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

  #select(): void {
    const { subscriptions } = this.#dependencies;
    this.#narrowing?.cancel();
    this.#narrowing = undefined;
    if (this.#watch === undefined) return;
    const kinds = ['channel', 'pattern'] as const;
    const ranges = kinds.flatMap((kind) => this.rangesOf(kind, subscriptions.namesOf(kind)));
    this.#watch.further = fitted(this.enabled(ranges));
  }
}
