/** Watches a changing set of keys, in as few streams as the nodes allow. It reports only that a key may have a new value. */
import { KIB, LIMITS } from '../../base/limits.ts';
import { messageOf } from '../../base/errors.ts';
import type { Change, WatchOptions } from '../../client/index.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';

export interface WatchParts {
  readonly clock: Clock;
  readonly watch: (options: WatchOptions) => AsyncIterable<Change>;
  readonly warn: (message: string) => void;
}

/** `isWatched` is false if later changes of the key may go unreported. */
export type OnChange = (storedKey: string, isWatched: boolean) => void;

/** The keys of a stream have to fit into the first line of its request, also behind a proxy. */
const QUERY_BYTES_MAX = 6 * KIB;
/** Each new key costs a new request, so a stream gathers new keys for this long. */
const RESTART_MS = 20;
/** While no watch runs, each key counts as changed once in this time. */
const RETRY_MS = 500;

export class KeyWatches {
  readonly #parts: WatchParts;
  readonly #onChange: OnChange;
  readonly #streams = new Set<WatchStream>();
  readonly #streamsByKey = new Map<string, WatchStream>();

  /** @param onChange is also called for each key once its watch runs, because an earlier change was not seen. */
  constructor(parts: WatchParts, onChange: OnChange) {
    this.#parts = parts;
    this.#onChange = onChange;
  }

  add(storedKey: string): void {
    if (this.#streamsByKey.has(storedKey)) return;
    const stream =
      this.#streams.values().find((each) => each.hasRoomFor(storedKey)) ??
      new WatchStream(this.#parts, this.#onChange);
    this.#streams.add(stream);
    this.#streamsByKey.set(storedKey, stream);
    stream.add(storedKey);
  }

  delete(storedKey: string): void {
    const stream = this.#streamsByKey.get(storedKey);
    this.#streamsByKey.delete(storedKey);
    if (stream?.delete(storedKey) === 'ended') this.#streams.delete(stream);
  }
}

/** One `GET /watch`. For a new key it starts again from its last position, so that the other keys miss nothing. */
class WatchStream {
  readonly #parts: WatchParts;
  readonly #onChange: OnChange;
  readonly #keys = new Set<string>();
  /** The keys for which no request has run yet. */
  readonly #newKeys = new Set<string>();
  #queryBytes = 0;
  #position: string | undefined;
  #request = new AbortController();
  #state: 'new' | 'opening' | 'running' | 'restarting' = 'new';

  constructor(parts: WatchParts, onChange: OnChange) {
    this.#parts = parts;
    this.#onChange = onChange;
  }

  hasRoomFor(key: string): boolean {
    return (
      this.#keys.size < LIMITS.watchedRangesMax && this.#queryBytes + queryBytesOf(key) <= QUERY_BYTES_MAX
    );
  }

  add(key: string): void {
    this.#keys.add(key);
    this.#newKeys.add(key);
    this.#queryBytes += queryBytesOf(key);
    if (this.#state === 'running') this.#restartSoon();
    if (this.#state !== 'new') return;
    this.#state = 'opening';
    this.#parts.clock.defer(() => void this.#follow());
  }

  delete(key: string): 'ended' | 'goes-on' {
    this.#keys.delete(key);
    this.#newKeys.delete(key);
    this.#queryBytes -= queryBytesOf(key);
    if (this.#keys.size > 0) return 'goes-on';
    this.#request.abort();
    return 'ended';
  }

  async #follow(): Promise<void> {
    while (this.#keys.size > 0) {
      this.#request = new AbortController();
      this.#state = 'opening';
      const { signal } = this.#request;
      try {
        await this.#read([...this.#keys], signal);
      } catch (error) {
        if (!signal.aborted) await this.#recover(error, signal);
      }
    }
  }

  async #read(keys: readonly string[], signal: AbortSignal): Promise<void> {
    const onPosition = (position: string): void => {
      this.#position = position;
      if (this.#state !== 'opening') return;
      this.#state = 'running';
      for (const key of keys) if (this.#newKeys.delete(key)) this.#onChange(key, true);
      if (this.#newKeys.size > 0) this.#restartSoon();
    };
    const options = { key: keys, values: false, after: this.#position, signal, onPosition };
    for await (const { key, deleted, position } of this.#parts.watch(options)) {
      if (deleted === undefined && this.#keys.has(key) && !this.#newKeys.has(key)) this.#onChange(key, true);
      if (position !== undefined) onPosition(position);
    }
  }

  /** The position may be lost or too old, so the next request begins at the present. */
  async #recover(error: unknown, signal: AbortSignal): Promise<void> {
    const { clock, warn } = this.#parts;
    warn(`blocked commands poll their keys until a watch runs again: ${messageOf(error)}`);
    this.#position = undefined;
    this.#state = 'opening';
    for (const key of this.#keys) {
      this.#newKeys.add(key);
      this.#onChange(key, false);
    }
    // The sleep ends early only when the last key has gone.
    await sleep(clock, RETRY_MS, signal).catch(() => {});
  }

  #restartSoon(): void {
    const request = this.#request;
    this.#state = 'restarting';
    this.#parts.clock.setTimer(RESTART_MS, () => request.abort());
  }
}

function queryBytesOf(key: string): number {
  return `&key=${encodeURIComponent(key)}`.length;
}
