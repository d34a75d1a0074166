/** The rows that a gateway has borrowed or wants to borrow, by their stored keys, within a limit of memory. */
import { MIB } from '../../base/limits.ts';
import {
  type LoanNews,
  type LoanPoll,
  type Offer,
  POLL_KEYS_MAX,
  loanBytesOf,
} from '../../protocol/loan-document.ts';
import type { StoredItem } from '../../evaluator/view/view.ts';

/** What a read has found. */
export interface Row {
  /** This is undefined if the key is missing. */
  readonly item: StoredItem | undefined;
  /** False if the read has asked only for the position and the deadline. */
  readonly hasValue: boolean;
}

/** The position of a key's last write, or null if the key is missing. */
export type Version = string | null;

interface Copy {
  row: Row;
  state: 'wanted' | 'offered' | 'lent';
  /** True if the copy has answered a read since eviction last came by. */
  wasUsed: boolean;
  hits: number;
}

export interface CopiesOptions {
  readonly bytesMax: () => number;
  /** Hears of each copy that is recalled or evicted. */
  readonly onEnd: (key: string, hits: number) => void;
  /** Hears of the copies that have gone, for whatever reason. */
  readonly onDrop: (keys: Iterable<string>) => void;
  /** Hears which limit has evicted copies. */
  readonly onLimit: (limit: string) => void;
}

/** A copy costs about this much memory on top of its key and value. */
const COPY_BYTES = 500;
/** One copy takes at most this share of the memory. */
const COPY_SHARE_MAX = 1 / 8;
/** The primary keeps a record of each loan, and has to serve other gateways too. */
const COPIES_MAX = 100_000;
/** The primary reads each offered row, so a poll takes no further offers beyond this size. */
const OFFERED_BYTES_MAX = 4 * MIB;
/** After each poll, this many copies are checked for expiry. */
const SWEPT_COPIES_MAX = 256;

export class Copies {
  bytes = 0;
  readonly #options: CopiesOptions;
  readonly #copies = new Map<string, Copy>();
  readonly #wantedKeys = new Set<string>();
  readonly #returnedKeys = new Set<string>();
  /** The primary's memory that these copies take once they are lent. */
  #loanBytes = 0;
  #shareBytes = Infinity;
  #unswept: Iterator<[string, Copy], undefined> | undefined;

  constructor(options: CopiesOptions) {
    this.#options = options;
  }

  get count(): number {
    return this.#copies.size;
  }

  /** Returns the row of a key that is lent. */
  get(key: string): Row | undefined {
    const copy = this.#copies.get(key);
    if (copy?.state !== 'lent') return undefined;
    copy.wasUsed = true;
    copy.hits += 1;
    return copy.row;
  }

  /** Works like `get`, and does not count as a use. */
  peek(key: string): Row | undefined {
    const copy = this.#copies.get(key);
    return copy?.state === 'lent' ? copy.row : undefined;
  }

  /** Returns true for a copy that is lent, and also for one that is only offered. */
  has(key: string): boolean {
    return this.#copies.has(key);
  }

  /** Returns undefined if there is no copy, lent or not. */
  versionOf(key: string): Version | undefined {
    const copy = this.#copies.get(key);
    return copy && (copy.row.item?.position ?? null);
  }

  /** Returns whether there is a copy of this version of the row. One that lacks its value gets it. */
  complete(key: string, row: Row): boolean {
    const copy = this.#copies.get(key);
    if (copy === undefined || copy.row.item?.position !== row.item?.position) return false;
    if (row.hasValue && !copy.row.hasValue && this.#fits(key, row)) {
      this.bytes += bytesOf(key, row) - bytesOf(key, copy.row);
      copy.row = row;
      this.trim();
    }
    return true;
  }

  /** Keeps a row for the next offers. Returns false if it is too large. */
  add(key: string, row: Row): boolean {
    if (!this.#fits(key, row)) return false;
    this.giveBack(key);
    this.#copies.set(key, { row, state: 'wanted', wasUsed: true, hits: 0 });
    this.#loanBytes += loanBytesOf(key);
    this.#wantedKeys.add(key);
    this.bytes += bytesOf(key, row);
    this.trim();
    return true;
  }

  /** Drops a copy, and tells the primary with the next poll. */
  giveBack(key: string): void {
    if ((this.#copies.get(key)?.state ?? 'wanted') !== 'wanted') this.#returnedKeys.add(key);
    this.#drop(key);
  }

  /** Gives copies back until the rest fits. A copy that was used lately gets a second chance. */
  trim(): void {
    const limit = this.#exceededLimit();
    if (limit === undefined) return;
    this.#options.onLimit(limit);
    for (const [key, copy] of this.#copies) {
      if (copy.wasUsed) {
        copy.wasUsed = false;
        this.#copies.delete(key);
        this.#copies.set(key, copy);
      } else {
        this.giveBack(key);
        this.#options.onEnd(key, copy.hits);
        if (this.#exceededLimit() === undefined) return;
      }
    }
  }

  /** Returns what the next poll says of the keys. */
  takeChanges(): Pick<LoanPoll, 'offers' | 'returns'> {
    const offers: Offer[] = [];
    let offeredBytes = 0;
    for (const key of this.#wantedKeys) {
      if (offers.length === POLL_KEYS_MAX || offeredBytes >= OFFERED_BYTES_MAX) break;
      const copy = this.#copies.get(key)!;
      const { item } = copy.row;
      copy.state = 'offered';
      offers.push({ key, position: item?.position ?? null, deadlineMs: item?.deadlineMs ?? null });
      offeredBytes += bytesOf(key, copy.row);
      this.#wantedKeys.delete(key);
      // An offer ends the key's earlier loan. A return in a later poll would end the new one.
      this.#returnedKeys.delete(key);
    }
    const returns = [...this.#returnedKeys].slice(0, POLL_KEYS_MAX);
    for (const key of returns) this.#returnedKeys.delete(key);
    return { offers, returns };
  }

  /** Applies the answer to a poll. Returns the number of lent copies that it has recalled. */
  apply({ lent, recalls, timeMs, shareBytes = Infinity }: LoanNews): number {
    this.#shareBytes = shareBytes;
    for (const key of lent) {
      const copy = this.#copies.get(key);
      if (copy?.state === 'offered') copy.state = 'lent';
    }
    const recalledCount = recalls.filter((key) => this.#copies.get(key)?.state === 'lent').length;
    for (const key of recalls) {
      const copy = this.#copies.get(key);
      if (copy !== undefined) this.#options.onEnd(key, copy.hits);
      this.#drop(key);
    }
    this.#sweep(timeMs);
    return recalledCount;
  }

  clear(): void {
    this.#options.onDrop(this.#copies.keys());
    this.#copies.clear();
    this.#wantedKeys.clear();
    this.#returnedKeys.clear();
    this.bytes = 0;
    this.#loanBytes = 0;
    this.#shareBytes = Infinity;
    this.#unswept = undefined;
  }

  #exceededLimit(): string | undefined {
    if (this.bytes > this.#options.bytesMax()) return 'it has filled its share of --memory';
    if (this.#copies.size > COPIES_MAX) return `it holds ${COPIES_MAX} keys`;
    return this.#loanBytes > this.#shareBytes ? "it has filled its share of the primary's memory" : undefined;
  }

  /** Gives back the expired ones among the next copies, because expiry recalls nothing. */
  #sweep(timeMs: number): void {
    this.#unswept ??= this.#copies.entries();
    for (let count = 0; count < SWEPT_COPIES_MAX; count += 1) {
      const { done, value } = this.#unswept.next();
      if (done === true) {
        this.#unswept = undefined;
        return;
      }
      const [key, { row }] = value;
      if (timeMs > (row.item?.deadlineMs ?? Infinity)) this.giveBack(key);
    }
  }

  #fits(key: string, row: Row): boolean {
    return bytesOf(key, row) <= COPY_SHARE_MAX * this.#options.bytesMax();
  }

  #drop(key: string): void {
    const copy = this.#copies.get(key);
    if (copy === undefined) return;
    this.#copies.delete(key);
    this.#wantedKeys.delete(key);
    this.bytes -= bytesOf(key, copy.row);
    this.#loanBytes -= loanBytesOf(key);
    this.#options.onDrop([key]);
  }
}

function bytesOf(key: string, { item }: Row): number {
  return COPY_BYTES + key.length + (item?.value.length ?? 0);
}
