/** Reports the changes of an adapter's keys to a listener, whichever process has made the changes. */
import type { Change, Client } from '../index.ts';
import { type ErrorListener, codeOf } from './adapter-options.ts';
import type { KeySpace } from './key-space.ts';

export interface KeyWatcherOptions {
  readonly client: Client;
  readonly keys: KeySpace;
  /** The watcher reports the keys that begin with this text. */
  readonly start: string;
  readonly onChange: (event: 'update' | 'remove', key: string) => unknown;
  readonly onError: ErrorListener | undefined;
}

const RETRY_MS = 1_000;
/** A writer waits until the listener hears of the write. This limit ends the wait if the watch is down. */
const REPORT_WAIT_MS = 1_000;

export class KeyWatcher {
  /** Resolves when the watcher has its starting point, or when its first attempt has failed. */
  readonly started: Promise<void>;
  readonly #options: KeyWatcherOptions;
  readonly #stopped = new AbortController();
  /**
   * The long keys by their stored form (see key-space.ts), which is all that a node reports of a deletion.
   */
  readonly #longKeys = new Map<string, string>();
  /** For each key, the callbacks that wake the writers who are waiting in `untilReported`. */
  readonly #writers = new Map<string, Set<() => void>>();
  /** The watcher has reported all changes up to this position. */
  #position: string | undefined;

  constructor(options: KeyWatcherOptions) {
    this.#options = options;
    this.started = new Promise((resolve) => void this.#run(resolve));
  }

  stop(): void {
    this.#stopped.abort();
  }

  /** Runs `write`, and unless that returns false, waits until the listener has heard of a change of `key`. */
  async untilReported(key: string, write: () => Promise<boolean>): Promise<boolean> {
    const writers = this.#writers.get(key) ?? new Set();
    this.#writers.set(key, writers);
    const reported = new AbortController();
    const wake = (): void => reported.abort();
    writers.add(wake);
    try {
      const hasChanged = await write();
      if (hasChanged) await pause(REPORT_WAIT_MS, reported.signal);
      return hasChanged;
    } finally {
      writers.delete(wake);
      if (writers.size === 0) this.#writers.delete(key);
    }
  }

  /** Watches until `stop` is called. After an error the watch resumes, because no caller could restart it. */
  async #run(onStarted: () => void): Promise<void> {
    const { client, keys, start, onError } = this.#options;
    const { signal } = this.#stopped;
    while (!signal.aborted) {
      try {
        this.#position ??= await this.#findStart();
        onStarted();
        const changes = client.watch({
          prefix: keys.storedPrefixesOf(start),
          after: this.#position,
          values: false,
          signal,
          onPosition: (position) => (this.#position = position),
        });
        for await (const change of changes) {
          await this.#report(change);
          this.#position = change.position ?? this.#position;
        }
      } catch (error) {
        onStarted();
        if (signal.aborted) return;
        // The saved position is gone from the log, so restart at the current one.
        if (codeOf(error) === 'position-lost' || codeOf(error) === 'position-compacted') {
          this.#position = undefined;
        }
        onError?.(error);
        await pause(RETRY_MS, signal);
      }
    }
  }

  /** Returns the current position of the cluster's log. Also refills `#longKeys` from the cluster. */
  async #findStart(): Promise<string> {
    const { client, keys, start } = this.#options;
    const { signal } = this.#stopped;
    const { position } = await client.page({ prefix: keys.storedPrefixesOf(start)[0], limit: 1, signal });
    this.#longKeys.clear();
    for await (const { key, storedKey } of keys.longEntries(start, signal)) {
      this.#longKeys.set(storedKey, key);
    }
    return position;
  }

  async #report(change: Change): Promise<void> {
    const { keys, start, onChange, onError } = this.#options;
    const key = keys.ordinaryKeyOf(change.key) ?? (await this.#longKeyOf(change));
    if (key === undefined || !key.startsWith(start) || this.#stopped.signal.aborted) return;
    try {
      onChange(change.deleted === undefined ? 'update' : 'remove', key);
    } catch (error) {
      onError?.(error);
    }
    for (const wake of this.#writers.get(key) ?? []) wake();
  }

  /**
   * Updates `#longKeys`. Returns undefined if the key was deleted again before the watcher could look it up.
   */
  async #longKeyOf({ key: storedKey, deleted }: Change): Promise<string | undefined> {
    const key = this.#longKeys.get(storedKey) ?? (await this.#options.keys.readLongKey(storedKey));
    if (key === undefined || deleted !== undefined) this.#longKeys.delete(storedKey);
    else this.#longKeys.set(storedKey, key);
    return key;
  }
}

/** Resolves after `ms`, or as soon as the signal aborts. */
function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    signal.addEventListener('abort', end);
    if (signal.aborted) end();
  });
}
