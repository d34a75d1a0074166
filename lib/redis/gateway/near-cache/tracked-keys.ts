/**
 * Records which clients have cached which keys under CLIENT TRACKING, and notifies them when a key may have
 * changed. The gateway holds a cache lease on each tracked key, so the primary tells it about every write.
 * README.md in this folder explains the design.
 */
import type { Clock, Timer } from '../../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { NearCache } from './near-cache.ts';

export interface KeyTracker {
  /**
   * Tells the client that these keys may have changed. They are no longer tracked until it reads them again.
   */
  invalidate(keys: readonly TrackedKey[]): void;
}

/** A key that tracking clients have read. An invalidation ends it, and the next read creates a new one. */
export interface TrackedKey {
  readonly storedKey: string;
  /** The key's qualified name. */
  readonly name: Bytes;
  readonly trackers: Set<KeyTracker>;
  /** The number of running commands that read the key. */
  readerCount: number;
  state: 'unconfirmed' | 'leased' | 'ended';
  expiry?: Timer;
}

const CHECK_INTERVAL_MS = 100;
/**
 * A key that has no lease within this time is invalidated. Half of it may pass before the next poll can ask.
 */
const LEASE_WAIT_MS = 400;
/** A timer can't wait for weeks, so a tracked key with a longer TTL is invalidated early, after this time. */
const EXPIRY_WAIT_MS_MAX = 86_400_000;
/** The approximate memory overhead of a tracked key, and (below) of each client that tracks it. */
const KEY_BYTES = 400;
const TRACKER_BYTES = 100;

export class TrackedKeys {
  bytes = 0;
  readonly #clock: Clock;
  readonly #nearCache: NearCache | undefined;
  readonly #keys = new Map<string, TrackedKey>();
  /** The keys that await their lease, each with its deadline. */
  readonly #unconfirmed = new Map<TrackedKey, number>();
  #isCheckDue = false;

  constructor(clock: Clock, nearCache: NearCache | undefined) {
    this.#clock = clock;
    this.#nearCache = nearCache;
    nearCache?.serve({ has: (key) => this.#keys.has(key), end: (keys) => this.#end(keys) });
  }

  get count(): number {
    return this.#keys.size;
  }

  /**
   * Starts tracking a key before a client reads it. Call `endRead` afterwards.
   * @param passesNearCache true if the read goes through the near cache. Otherwise the key must be leased.
   * @returns undefined if the key can't be tracked. The caller must then invalidate it.
   */
  beginRead(storedKey: string, name: Bytes, passesNearCache: boolean): TrackedKey | undefined {
    if (this.#nearCache === undefined) return undefined;
    if (!passesNearCache && this.#nearCache.lifetimeMsOf(storedKey) === undefined) return undefined;
    let key = this.#keys.get(storedKey);
    if (key === undefined) {
      key = { storedKey, name, trackers: new Set(), readerCount: 0, state: 'unconfirmed' };
      this.#keys.set(storedKey, key);
      this.bytes += bytesOf(key);
    }
    key.readerCount += 1;
    return key;
  }

  endRead(key: TrackedKey): void {
    key.readerCount -= 1;
    this.#dropIfUnused(key);
  }

  /** Records that a client has cached the key, which must not have ended. */
  hold(key: TrackedKey, tracker: KeyTracker): void {
    if (!key.trackers.has(tracker)) this.bytes += TRACKER_BYTES;
    key.trackers.add(tracker);
    if (key.state === 'unconfirmed' && !this.#unconfirmed.has(key)) {
      this.#unconfirmed.set(key, this.#clock.monotonicMs() + LEASE_WAIT_MS);
    }
    this.#scheduleCheck();
  }

  release(key: TrackedKey, tracker: KeyTracker): void {
    if (key.trackers.delete(tracker)) this.bytes -= TRACKER_BYTES;
    this.#dropIfUnused(key);
  }

  /** Invalidates the unleased keys that this gateway has written. The primary reports the leased ones. */
  noteWrite(storedKeys: readonly string[]): void {
    this.#end(storedKeys.filter((key) => this.#nearCache?.lifetimeMsOf(key) === undefined));
  }

  #scheduleCheck(): void {
    if (this.#isCheckDue) return;
    this.#isCheckDue = true;
    this.#clock.setTimer(CHECK_INTERVAL_MS, () => {
      this.#isCheckDue = false;
      this.#check();
      if (this.#keys.size > 0) this.#scheduleCheck();
    });
  }

  #check(): void {
    const nearCache = this.#nearCache!;
    const ended: string[] = [];
    if (!nearCache.keepLease()) {
      for (const { storedKey, state } of this.#keys.values()) if (state === 'leased') ended.push(storedKey);
    }
    for (const [key, untilMs] of this.#unconfirmed) {
      const lifetimeMs = nearCache.lifetimeMsOf(key.storedKey);
      if (lifetimeMs !== undefined) this.#confirm(key, lifetimeMs);
      else if (this.#clock.monotonicMs() >= untilMs) ended.push(key.storedKey);
    }
    this.#end(ended);
  }

  /** Marks a key as leased. The primary does not report expiry, so a timer does. */
  #confirm(key: TrackedKey, lifetimeMs: number): void {
    key.state = 'leased';
    this.#unconfirmed.delete(key);
    if (lifetimeMs === Infinity) return;
    const waitMs = Math.min(Math.ceil(lifetimeMs), EXPIRY_WAIT_MS_MAX);
    key.expiry = this.#clock.setTimer(waitMs, () => this.#end([key.storedKey]));
  }

  #end(storedKeys: Iterable<string>): void {
    if (this.#keys.size === 0) return;
    const byTracker = new Map<KeyTracker, TrackedKey[]>();
    for (const storedKey of storedKeys) {
      const key = this.#keys.get(storedKey);
      if (key === undefined) continue;
      for (const tracker of key.trackers) {
        if (!byTracker.has(tracker)) byTracker.set(tracker, []);
        byTracker.get(tracker)!.push(key);
      }
      this.#drop(key);
    }
    for (const [tracker, keys] of byTracker) tracker.invalidate(keys);
  }

  #dropIfUnused(key: TrackedKey): void {
    if (key.state !== 'ended' && key.readerCount === 0 && key.trackers.size === 0) this.#drop(key);
  }

  #drop(key: TrackedKey): void {
    this.bytes -= bytesOf(key);
    key.state = 'ended';
    key.trackers.clear();
    key.expiry?.cancel();
    this.#keys.delete(key.storedKey);
    this.#unconfirmed.delete(key);
  }
}

function bytesOf({ storedKey, name, trackers }: TrackedKey): number {
  return KEY_BYTES + storedKey.length + name.length + TRACKER_BYTES * trackers.size;
}
