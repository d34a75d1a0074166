/**
 * The keys of one slice of a range that an undo has to look at, within a bound of memory.
 *
 * The slice begins as the whole rest of the range. When its keys and values outgrow the bound, it gives up
 * its highest keys. The undo then takes those in a later slice.
 */
import { type KeyBounds, boundsOfKey } from '../../protocol/key-range.ts';
import { type Clock, nextTurn } from '../../env/time/clock.ts';
import { type LoggedRow, type LoggedWrite, lacksValue, withValue } from '../past/logged-writes.ts';
import { type EvictionTrace, traceEviction } from './eviction-trace.ts';

export interface ChangedKey extends EvictionTrace {
  readonly key: string;
  /** The key's old row, null if it had none, or undefined if the log does not say. */
  old: LoggedRow | null | undefined;
  /** True if the last of the writes that are taken back is a delete. */
  isDeleted: boolean;
  isWrittenLater: boolean;
}

/** A key takes about this much memory in addition to its text, and so does a row. */
const ENTRY_BYTES = 96;
/** A slice that is too large keeps this share of its keys. */
const KEPT_SHARE = 0.75;
/** The new end of a slice is chosen from about this many of its keys, because sorting all takes too long. */
const SAMPLED_KEYS = 1_000;
/** A pass over all keys lets the node do other work after this many. */
const TURN_KEYS = 16_384;

export class ChangedKeys {
  readonly #keys = new Map<string, ChangedKey>();
  readonly #clock: Clock;
  readonly #bytesMax: number;
  #bounds: KeyBounds;
  #bytes = 0;

  constructor(bounds: KeyBounds, { clock, bytesMax }: { readonly clock: Clock; readonly bytesMax: number }) {
    this.#bounds = bounds;
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  get bounds(): KeyBounds {
    return this.#bounds;
  }

  get size(): number {
    return this.#keys.size;
  }

  get isTooLarge(): boolean {
    return this.#bytes > this.#bytesMax && this.#keys.size > 1;
  }

  get(key: string): ChangedKey | undefined {
    return this.#keys.get(key);
  }

  values(): Iterable<ChangedKey> {
    return this.#keys.values();
  }

  /** Notes a write that is taken back. The writes must come in the order of the log. */
  add(write: LoggedWrite): void {
    const { key, isDelete } = write;
    const known = this.#keys.get(key);
    if (known !== undefined) {
      known.isDeleted = isDelete;
      traceEviction(known, write);
      return;
    }
    const changed = {
      key,
      old: undefined,
      isDeleted: isDelete,
      isWrittenLater: false,
      lastDeadlineMs: null,
      isEvicted: false,
    };
    traceEviction(changed, write);
    this.#keys.set(key, changed);
    this.#bytes += bytesOf(changed);
  }

  setOld(changed: ChangedKey, old: LoggedRow | null): void {
    this.#bytes -= bytesOf(changed);
    changed.old = withValue(old, changed.old?.value);
    this.#bytes += bytesOf(changed);
  }

  /** Lowers the end of the slice until the slice fits into its memory, or has only one key. */
  async shrink(): Promise<void> {
    while (this.isTooLarge) {
      const stride = Math.ceil(this.#keys.size / SAMPLED_KEYS);
      const sample: Buffer[] = [];
      await this.#forEach(({ key }, index) => {
        if (index % stride === 0) sample.push(Buffer.from(key));
      });
      const high = sample.sort((one, other) => one.compare(other))[Math.floor(sample.length * KEPT_SHARE)]!;
      this.#bounds = { low: this.#bounds.low, high };
      await this.#forEach((changed) => {
        if (Buffer.compare(Buffer.from(changed.key), high) < 0) return;
        this.#keys.delete(changed.key);
        this.#bytes -= bytesOf(changed);
      });
    }
  }

  /** Returns the narrowest bounds around the keys whose old values are unknown, if there are such keys. */
  async boundsOfUnknown(): Promise<KeyBounds | undefined> {
    let lowest: Buffer | undefined;
    let highest: Buffer | undefined;
    await this.#forEach(({ key, old }) => {
      if (old !== undefined && !lacksValue(old)) return;
      const bytes = Buffer.from(key);
      if (lowest === undefined || Buffer.compare(bytes, lowest) < 0) lowest = bytes;
      if (highest === undefined || Buffer.compare(bytes, highest) > 0) highest = bytes;
    });
    return lowest && { low: lowest, high: boundsOfKey(String(highest)).high };
  }

  async #forEach(visit: (changed: ChangedKey, index: number) => void): Promise<void> {
    let index = 0;
    for (const changed of this.#keys.values()) {
      visit(changed, index);
      index += 1;
      if (index % TURN_KEYS === 0) await nextTurn(this.#clock);
    }
  }
}

/** Estimates the memory of an entry. A character of a string takes up to two bytes. */
function bytesOf({ key, old }: ChangedKey): number {
  return ENTRY_BYTES + 2 * key.length + (old ? ENTRY_BYTES + 2 * (old.value?.length ?? 0) : 0);
}
