/**
 * Keeps a line of blocked commands for each key, and decides which of them *looks* at its keys, and when.
 *
 * No change of a key goes without a look that starts after it. A change wakes the oldest command that sleeps. If none
 * sleeps, the first look that ends with nothing is repeated. A pop that leaves members behind is itself a change, so
 * it wakes the next command. A command that takes nothing, as XREAD does, looks after every change.
 */
import type { Timer } from '../../env/time/clock.ts';
import { ReplyError } from '../../evaluator/resp/reply.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { KeyWatches, type WatchParts } from './key-watches.ts';

export interface Waiter {
  /** Each type has a line of its own, so that a change wakes a command that can use the key. */
  readonly type: string;
  readonly takes: boolean;
  /** Ends the waiter's sleep. */
  wake(): void;
}

/** A waiter's place in the lines of its keys. */
export interface Place {
  readonly waiter: Waiter;
  readonly lines: readonly Line[];
  isAsleep: boolean;
  /** The changes that each line had seen when the waiter's last look began. */
  changeCounts: readonly number[];
}

interface Line {
  readonly storedKey: string;
  /** The places of each type, with the oldest first. */
  readonly places: Map<string, Set<Place>>;
  isWatched: boolean;
  changeCount: number;
  /** True if a look has found the key missing, and the watch has reported no change since that look began. */
  isEmpty: boolean;
  /** True if the last change has woken no waiter, and no look has begun since. */
  isUnseen: boolean;
  /** How many commands a change wakes. It doubles while they all get something, so that a burst wakes many soon. */
  wakeCount: number;
  wasUsed: boolean;
}

/** A worker usually sends its command again, so a key stays watched for at least this long after its last waiter. */
const LINGER_MS = 5_000;
const WAKE_COUNT_MAX = 256;

export class WaitingRoom {
  /** The number of waiters. */
  size = 0;
  readonly #parts: WatchParts;
  readonly #watches: KeyWatches;
  readonly #lines = new Map<string, Line>();
  #sweepTimer: Timer | undefined;

  constructor(parts: WatchParts) {
    this.#parts = parts;
    this.#watches = new KeyWatches(parts, (storedKey, isWatched) => {
      const line = this.#lines.get(storedKey)!;
      line.isWatched = isWatched;
      line.isEmpty = false;
      line.changeCount += 1;
      wake(line);
    });
  }

  /** @throws ReplyError if the commands of this gateway would wait for too many keys. */
  enter(waiter: Waiter, storedKeys: readonly string[]): Place {
    this.#makeRoomFor(storedKeys);
    const lines = storedKeys.map((storedKey) => this.#lineOf(storedKey));
    const place = { waiter, lines, isAsleep: false, changeCounts: lines.map((line) => line.changeCount) };
    for (const line of lines) {
      line.places.set(waiter.type, (line.places.get(waiter.type) ?? new Set()).add(place));
      line.wasUsed = true;
    }
    this.size += 1;
    this.#sweepTimer ??= this.#parts.clock.setTimer(LINGER_MS, () => this.#sweep());
    return place;
  }

  /** Returns true if a look would find nothing, unless a change is on its way. That change will wake a waiter. */
  isQuiet({ lines }: Place): boolean {
    return lines.every((line) => line.isEmpty);
  }

  beginLook(place: Place): void {
    place.isAsleep = false;
    place.changeCounts = place.lines.map((line) => line.changeCount);
    if (place.waiter.takes) for (const line of place.lines) line.isUnseen = false;
  }

  /** Notes that a look has found that all keys are missing. */
  noteEmpty({ lines, changeCounts }: Place): void {
    for (const [index, line] of lines.entries()) {
      line.isEmpty ||= line.isWatched && line.changeCount === changeCounts[index];
      line.wakeCount = 1;
    }
  }

  /** The place stays awake if its waiter has to look again at once. */
  fallAsleep(place: Place): void {
    const { waiter, lines, changeCounts } = place;
    for (const { storedKey } of lines) this.#watches.add(storedKey);
    place.isAsleep = waiter.takes
      ? !lines.some((line) => line.isUnseen)
      : lines.every((line, index) => line.changeCount === changeCounts[index]);
  }

  /** @param sourceKey the stored key from which the waiter has taken a member, if it has. */
  leave(place: Place, sourceKey: string | undefined): void {
    const { waiter, lines } = place;
    this.size -= 1;
    for (const line of lines) {
      const places = line.places.get(waiter.type);
      if (places?.delete(place) === true && places.size === 0) line.places.delete(waiter.type);
      line.wasUsed = true;
      if (line.storedKey === sourceKey) line.wakeCount = Math.min(2 * line.wakeCount, WAKE_COUNT_MAX);
      // The waiter may have been the one that had to look at this key.
      else if (waiter.takes && !place.isAsleep && !line.isEmpty) wake(line);
    }
  }

  /** Ends all watches. No command may wait any more. */
  close(): void {
    this.#sweepTimer?.cancel();
    this.#dropLines(() => true);
  }

  #makeRoomFor(storedKeys: readonly string[]): void {
    const { blockedKeysMax } = GATEWAY_LIMITS;
    const fits = (): boolean =>
      this.#lines.size + storedKeys.filter((key) => !this.#lines.has(key)).length <= blockedKeysMax;
    if (!fits()) this.#dropLines((line) => line.places.size === 0);
    if (fits()) return;
    throw new ReplyError(`ERR the blocked commands of a gateway may wait for at most ${blockedKeysMax} keys`);
  }

  #lineOf(storedKey: string): Line {
    const line = this.#lines.get(storedKey) ?? {
      storedKey,
      places: new Map(),
      isWatched: false,
      changeCount: 0,
      isEmpty: false,
      isUnseen: false,
      wakeCount: 1,
      wasUsed: true,
    };
    this.#lines.set(storedKey, line);
    return line;
  }

  #sweep(): void {
    this.#dropLines((line) => line.places.size === 0 && !line.wasUsed);
    for (const line of this.#lines.values()) line.wasUsed = false;
    this.#sweepTimer =
      this.#lines.size > 0 ? this.#parts.clock.setTimer(LINGER_MS, () => this.#sweep()) : undefined;
  }

  #dropLines(isDue: (line: Line) => boolean): void {
    for (const { storedKey } of this.#lines.values().filter(isDue)) {
      this.#lines.delete(storedKey);
      this.#watches.delete(storedKey);
    }
  }
}

function wake(line: Line): void {
  for (const places of line.places.values()) {
    let wokenCount = 0;
    for (const place of places) {
      if (place.waiter.takes && wokenCount === line.wakeCount) break;
      if (!place.isAsleep) continue;
      place.isAsleep = false;
      place.waiter.wake();
      wokenCount += 1;
    }
    if (wokenCount === 0) line.isUnseen = true;
  }
}
