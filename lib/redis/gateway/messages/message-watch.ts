/**
 * Streams the messages that are published under a key or prefix, and the changes of further keys. Each is
 * delivered once and in log order, also across failovers and outages.
 *
 * A stream's keys are fixed, and connecting takes several round trips. So for other keys, a *successor* connects
 * while the current stream goes on delivering. It then takes over, and skips what was delivered meanwhile.
 */
import { isDeepStrictEqual } from 'node:util';
import { Broadcast } from '../../../base/async/broadcast.ts';
import { PositionCompacted, PositionLost, comparePositions, isShiplogError } from '../../../client/index.ts';
import { type Clock, nextTurn, sleep } from '../../../env/time/clock.ts';
import { parsePosition } from '../../../protocol/position.ts';
import type { OutlinedChange, WatchClient } from '../../client/watch-client.ts';
import { type WatchedRange, covers, coversAll, within } from './watch-selection.ts';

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

interface Stream {
  readonly further: readonly WatchedRange[];
  /** The prefixes of a limited token, if a node has named them in a refusal. */
  readonly tokenPrefixes: readonly string[] | undefined;
  readonly controller: AbortController;
  /** The last position that the stream has sent, or the one after which it began. */
  position: string | undefined;
}

const RETRY_MS = 250;
/** A script's commit may have a million changes. Other clients, and the subscribers' sockets, have to run meanwhile. */
const CHANGES_PER_TURN = 1_024;

export class MessageWatch {
  readonly #options: MessageWatchOptions;
  readonly #started = Promise.withResolvers<void>();
  /** Fires when the position or the current stream has changed. */
  readonly #advanced = new Broadcast();
  #stream: Stream;
  #successor: Stream | undefined;
  /** Settles when the current stream has delivered the batch that it is delivering. */
  #passing: Promise<void> = Promise.resolve();
  #position: string | undefined;
  /** The position of the last change, or of the start. `#position` advances without changes too. */
  #lastChangePosition: string | undefined;
  #further: readonly WatchedRange[] = [];
  #hasStarted = false;
  #isStopped = false;

  constructor(options: MessageWatchOptions) {
    this.#options = options;
    this.#position = options.after;
    this.#lastChangePosition = options.after;
    this.#started.promise.catch(() => {});
    this.#stream = this.#newStream(undefined);
    void this.#run(this.#stream);
  }

  /** Resolves when a node has accepted the watch. Rejects on an earlier `stop` or permanent error. */
  get started(): Promise<void> {
    return this.#started.promise;
  }

  /** Waits until all messages through `position` are delivered, or the watch has stopped. */
  untilReached(position: string, signal?: AbortSignal): Promise<void> {
    return this.until(() => this.hasReached(position), signal);
  }

  hasReached(position: string): boolean {
    return (
      this.#isStopped || (this.#position !== undefined && comparePositions(this.#position, position) >= 0)
    );
  }

  /**
   * Reopens the stream, and delivers nothing after the current batch until then. So changed URLs, a new token and
   * `further` take effect at exactly this position.
   */
  reconnect(): void {
    if (!this.#isStopped) this.#open();
  }

  /** The keys that should be watched besides the channels, as far as the token covers them. */
  get further(): readonly WatchedRange[] {
    return this.#further;
  }

  /** New ranges apply once `covers` says so. */
  set further(ranges: readonly WatchedRange[]) {
    if (isDeepStrictEqual(ranges, this.#further)) return;
    this.#further = ranges;
    if (this.#successor === undefined) this.#prepareSuccessor();
  }

  /** Returns true if every change of these keys is delivered from now on, until `further` drops them. */
  covers(ranges: readonly WatchedRange[]): boolean {
    const selections = [this.#stream.further, this.#successor?.further ?? this.#further, this.#further];
    return selections.every((selection) => coversAll(selection, ranges));
  }

  /** Waits until a condition on `covers` or `hasReached` holds, or the watch has stopped. */
  async until(condition: () => boolean, signal?: AbortSignal): Promise<void> {
    while (!this.#isStopped && !condition()) await this.#advanced.next(signal);
  }

  stop(): void {
    this.#isStopped = true;
    this.#stream.controller.abort();
    this.#successor?.controller.abort();
    this.#started.reject(new Error('the watch has stopped'));
    this.#advanced.fire();
  }

  /** Replaces the current stream and its successor. */
  #open(tokenPrefixes?: readonly string[]): void {
    const stream = this.#newStream(tokenPrefixes);
    this.#successor?.controller.abort();
    this.#switchTo(stream);
    void this.#run(stream);
  }

  #prepareSuccessor(tokenPrefixes?: readonly string[]): void {
    this.#successor = undefined;
    if (this.#isStopped || isDeepStrictEqual(this.#further, this.#stream.further)) return;
    this.#successor = this.#newStream(tokenPrefixes);
    void this.#run(this.#successor);
  }

  #newStream(tokenPrefixes: readonly string[] | undefined): Stream {
    return { further: this.#further, tokenPrefixes, controller: new AbortController(), position: undefined };
  }

  #switchTo(stream: Stream): void {
    this.#stream.controller.abort();
    this.#stream = stream;
    this.#prepareSuccessor();
    this.#advanced.fire();
  }

  async #run(stream: Stream): Promise<void> {
    const { signal } = stream.controller;
    try {
      await this.#follow(stream);
    } catch (error) {
      const tokenPrefixes = this.#newPrefixesIn(error, stream);
      const mayRetry = tokenPrefixes !== undefined || mayResumeAfter(error);
      // Retry until the outage ends. The circuit breakers log it.
      if (mayResumeAfter(error)) await sleep(this.#options.clock, RETRY_MS, signal).catch(() => {});
      if (signal.aborted) return;
      if (stream === this.#successor) {
        // Only an error at the current position can end the watch.
        if (mayRetry) this.#prepareSuccessor(tokenPrefixes);
        else this.#open();
      } else if (mayRetry) {
        this.#open(tokenPrefixes);
      } else if (error instanceof PositionLost && this.#position !== this.#lastChangePosition) {
        // A failover has discarded `#position`, but the last change's position may have survived. No change
        // lies between the two, so none is repeated.
        this.#position = this.#lastChangePosition;
        this.#open();
      } else {
        this.#lose(error);
      }
    }
  }

  /** Returns the token's prefixes if they are news, and allow a narrower watch. */
  #newPrefixesIn(error: unknown, stream: Stream): readonly string[] | undefined {
    const named = isShiplogError(error, 'prefix-required') ? error.extra['prefixes'] : undefined;
    if (!Array.isArray(named) || isDeepStrictEqual(named, stream.tokenPrefixes)) return undefined;
    const prefixes = named.map(String);
    const allowsChannels = prefixes.some((text) => covers({ kind: 'prefix', text }, this.#options.channels));
    return allowsChannels ? prefixes : undefined;
  }

  async #follow(stream: Stream): Promise<void> {
    const { client, clock, channels } = this.#options;
    const { signal } = stream.controller;
    const ranges = [channels, ...within(stream.further, stream.tokenPrefixes ?? [''])];
    const [key, prefix] = ['key', 'prefix'].map((wanted) =>
      ranges.filter(({ kind }) => kind === wanted).map(({ text }) => text),
    );
    // A callback of the batch may have opened this stream, even before `#passing` was set.
    await Promise.resolve().then(() => this.#passing);
    if (signal.aborted) return;
    stream.position = this.#position;
    const onPosition = (position: string): Promise<void> => this.#receive(stream, [], position);
    const batch: OutlinedChange[] = [];
    const options = { key, prefix, after: stream.position, onPosition, signal };
    for await (const change of client.watchOutlines(options, channels.text)) {
      if (batch.push(change) % CHANGES_PER_TURN === 0) await nextTurn(clock);
      if (change.position !== undefined) await this.#receive(stream, batch.splice(0), change.position);
    }
  }

  async #receive(stream: Stream, batch: readonly OutlinedChange[], position: string): Promise<void> {
    const { signal } = stream.controller;
    if (stream === this.#successor && !signal.aborted) {
      this.#switchTo(stream);
      await this.#passing;
    }
    // An aborted stream may lack keys that are watched now, so it must not advance the position.
    if (signal.aborted) return;
    const reached = this.#position;
    const isBehind = reached !== undefined && stream.position !== reached;
    stream.position = position;
    if (isBehind && comparePositions(position, reached) <= 0) return;
    // A failover may have discarded `reached`. Only a node that is asked for that position tells.
    if (isBehind && epochOf(position) > epochOf(reached)) return this.reconnect();
    if (batch.length === 0) return this.#advanceTo(position);
    const passing = this.#passOn(batch, position);
    this.#passing = passing.catch(() => {});
    await passing;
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
    this.#lastChangePosition = position;
    this.#advanceTo(position);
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

function epochOf(position: string): number {
  return parsePosition(position)!.epochNumber;
}

/** A rejected token or certificate counts as temporary, because a reload of the configuration can fix it. */
function mayResumeAfter(error: unknown): boolean {
  if (!isShiplogError(error) || error instanceof PositionLost || error instanceof PositionCompacted) {
    return false;
  }
  if (error.code === 'bad-config' || error.code === 'peer-protocol') return true;
  return error.status === 401 || error.status > 500;
}
