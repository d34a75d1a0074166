/**
 * Streams the messages that are published under a key or prefix, and the changes of further keys. Each is
 * delivered once and in log order, also across failovers and outages.
 */
import { isDeepStrictEqual } from 'node:util';
import { Broadcast } from '../../../base/async/broadcast.ts';
import { PositionCompacted, PositionLost, comparePositions, isShiplogError } from '../../../client/index.ts';
import { type Clock, nextTurn, sleep } from '../../../env/time/clock.ts';
import type { OutlinedChange, WatchClient } from '../../client/watch-client.ts';
import { type WatchedRange, covers, within } from './watch-selection.ts';

export interface MessageWatchOptions {
  readonly client: WatchClient;
  readonly clock: Clock;
  readonly channels: WatchedRange;
  /** The log position after which the watch starts. The default is the end of the serving node's log. */
  readonly after?: string | undefined;
  readonly onMessage: (key: string, value: Uint8Array) => void;
  /** Gets the changes that are no messages, each with the position of its batch. */
  readonly onChange?: (change: OutlinedChange, position: string) => void;
  /** Called once if the watch breaks and can't resume. If it never started, `started` rejects instead. */
  readonly onLoss: (error: unknown) => void;
}

const RETRY_MS = 250;
/** A script's commit may have a million changes. Other clients, and the subscribers' sockets, need turns meanwhile. */
const CHANGES_PER_TURN = 1_024;

export class MessageWatch {
  readonly #options: MessageWatchOptions;
  readonly #started = Promise.withResolvers<void>();
  readonly #advanced = new Broadcast();
  #stream = new AbortController();
  #position: string | undefined;
  /** The position of the last change, or of the start. `#position` advances without changes too. */
  #lastChangePosition: string | undefined;
  #further: readonly WatchedRange[] = [];
  /** The prefixes of a limited token, once a node has named them in a refusal. */
  #tokenPrefixes: readonly string[] | undefined;
  #hasStarted = false;
  #isStopped = false;

  constructor(options: MessageWatchOptions) {
    this.#options = options;
    this.#position = options.after;
    this.#lastChangePosition = options.after;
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
    this.#tokenPrefixes = undefined;
    this.#stream.abort();
  }

  /** The keys that are watched besides the channels, as far as the token covers them. */
  get further(): readonly WatchedRange[] {
    return this.#further;
  }

  /** New ranges apply from the watch's current position on. */
  set further(ranges: readonly WatchedRange[]) {
    if (isDeepStrictEqual(ranges, this.#further)) return;
    this.#further = ranges;
    this.reconnect();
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
        if (signal.aborted || this.#learnsPrefixesFrom(error)) continue;
        if (error instanceof PositionLost && this.#position !== this.#lastChangePosition) {
          // A failover has discarded `#position`, but the last change's position may have survived. No change
          // lies between the two, so none is repeated.
          this.#position = this.#lastChangePosition;
          continue;
        }
        if (!mayResumeAfter(error)) return this.#lose(error);
        // Retry until the outage ends. The circuit breakers log it.
        await sleep(this.#options.clock, RETRY_MS, signal).catch(() => {});
      }
    }
  }

  /** Returns true if the token's prefixes are news, and allow a narrower watch. */
  #learnsPrefixesFrom(error: unknown): boolean {
    const named = isShiplogError(error, 'prefix-required') ? error.extra['prefixes'] : undefined;
    if (!Array.isArray(named) || isDeepStrictEqual(named, this.#tokenPrefixes)) return false;
    this.#tokenPrefixes = named.map(String);
    return this.#tokenPrefixes.some((text) => covers({ kind: 'prefix', text }, this.#options.channels));
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { client, clock, channels } = this.#options;
    const ranges = [channels, ...within(this.#further, this.#tokenPrefixes ?? [''])];
    const [key, prefix] = ['key', 'prefix'].map((wanted) =>
      ranges.filter(({ kind }) => kind === wanted).map(({ text }) => text),
    );
    // An aborted stream may lack keys that are watched now, so it must not advance the position.
    const onPosition = (position: string): void => {
      if (!signal.aborted) this.#advanceTo(position);
    };
    const batch: OutlinedChange[] = [];
    const options = { key, prefix, after: this.#position, onPosition, signal };
    for await (const change of client.watchOutlines(options, channels.text)) {
      if (batch.push(change) % CHANGES_PER_TURN === 0) await nextTurn(clock);
      if (signal.aborted) return;
      if (change.position === undefined) continue;
      await this.#passOn(batch.splice(0), change.position);
      this.#lastChangePosition = change.position;
      this.#advanceTo(change.position);
    }
  }

  /**
   * Delivers the messages of one atomic write. A message is a put directly followed by its delete. A put
   * alone, as from an import or an undo, is not one.
   */
  async #passOn(batch: readonly OutlinedChange[], position: string): Promise<void> {
    const { clock, channels, onMessage, onChange } = this.#options;
    for (const [index, change] of batch.entries()) {
      if ((index + 1) % CHANGES_PER_TURN === 0) await nextTurn(clock);
      if (this.#isStopped) return;
      const { key, value } = change;
      const next = batch[index + 1];
      const isPassing = value !== undefined && next?.key === key && next.deleted === 'request';
      if (isPassing && key.startsWith(channels.text)) onMessage(key, value);
      else onChange?.(change, position);
    }
  }

  #advanceTo(position: string): void {
    this.#position = position;
    this.#lastChangePosition ??= position;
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
