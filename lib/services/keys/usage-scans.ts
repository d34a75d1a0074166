import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { boundsOf } from '../../protocol/key-range.ts';
import type { UsageDocument, UsageRequest, FolderUsage, KeySize } from '../../protocol/usage-document.ts';
import { type RowRange, RowUsage } from '../../storage/table/read/row-usage.ts';
import { type UsageSlice, NO_USAGE, addUsage, keepLargest } from '../../storage/table/read/usage-slice.ts';
import type { ReadGate } from '../../cluster/read-gate.ts';

/** A scan in row order holds all folders and collections in memory. It gives up beyond this many. */
const HELD_ENTRIES_MAX = 20_000;

/**
 * Measures what takes the space under a prefix. Each slice is a short read of its own, so listings and
 * checkpoints can run in between. In return, the result is not a consistent snapshot.
 */
export class UsageScans {
  readonly #source: Pick<ReadGate, 'readableEngine'>;
  #runningCount = 0;

  constructor(source: Pick<ReadGate, 'readableEngine'>) {
    this.#source = source;
  }

  /** @throws ShiplogError `overloaded` or `not-ready`; the signal's reason. */
  async run(request: UsageRequest, signal: AbortSignal): Promise<UsageDocument> {
    if (this.#runningCount >= LIMITS.usageScansMax) {
      throw new ShiplogError(
        'overloaded',
        `this node is measuring ${LIMITS.usageScansMax} prefixes already; ask again later`,
      );
    }
    this.#runningCount += 1;
    try {
      return await this.#scan(request, signal);
    } finally {
      this.#runningCount -= 1;
    }
  }

  async #scan(request: UsageRequest, signal: AbortSignal): Promise<UsageDocument> {
    const { prefix, delimiter } = request;
    const tally = new UsageTally(request);
    let bounds = boundsOf({ prefix });
    for (let isFirst = true; ; isFirst = false) {
      signal.throwIfAborted();
      // The node may replace its data with a snapshot between two slices.
      const { store, table } = this.#source.readableEngine();
      const slice = await store.scan('usageSlice', { bounds, prefix, delimiter, nowMs: table.nowMs() });
      const whole = isFirst && slice.next !== undefined ? await this.#scanRows(request, signal) : undefined;
      tally.add(whole ?? slice);
      if (whole !== undefined || slice.next === undefined) return tally.finish();
      bounds = boundsOf({ prefix, after: slice.next });
    }
  }

  /** Reads the whole prefix in row order. Returns undefined if it must be read in key order. */
  async #scanRows({ prefix, delimiter }: UsageRequest, signal: AbortSignal): Promise<UsageSlice | undefined> {
    const { store } = this.#source.readableEngine();
    const bounds = boundsOf({ prefix });
    const usage = new RowUsage();
    for (let rows: RowRange | undefined; usage.entryCount <= HELD_ENTRIES_MAX;) {
      signal.throwIfAborted();
      const engine = this.#source.readableEngine();
      // Row ids mean nothing in another store.
      if (engine.store !== store) break;
      const slice = await store.scan('rowUsageSlice', {
        bounds,
        prefix,
        delimiter,
        nowMs: engine.table.nowMs(),
        rows,
      });
      if (slice === undefined) break;
      usage.addSlice(slice);
      if (slice.next === undefined) return usage.finish();
      rows = slice.next;
    }
    return undefined;
  }
}

/**
 * Joins the slices of a prefix into one document. The keys of a folder are adjacent, so a folder is complete
 * when the next one begins. The tally therefore holds only the largest folders, however many there are.
 */
class UsageTally {
  readonly #request: UsageRequest;
  readonly #folders: FolderUsage[] = [];
  readonly #largestKeys: KeySize[] = [];
  #openFolder: FolderUsage | undefined;
  #others = NO_USAGE;
  #otherCount = 0;
  #direct = NO_USAGE;

  constructor(request: UsageRequest) {
    this.#request = request;
  }

  add({ folders, direct, largestKeys }: UsageSlice): void {
    for (const folder of folders) {
      if (folder.prefix === this.#openFolder?.prefix) {
        this.#openFolder = { prefix: folder.prefix, ...addUsage(this.#openFolder, folder) };
      } else {
        this.#closeFolder();
        this.#openFolder = folder;
      }
    }
    this.#direct = addUsage(this.#direct, direct);
    for (const key of largestKeys) keepLargest(this.#largestKeys, key, LIMITS.usageKeys);
  }

  finish(): UsageDocument {
    this.#closeFolder();
    return {
      prefix: this.#request.prefix,
      delimiter: this.#request.delimiter,
      total: [...this.#folders, this.#others].reduce(addUsage, this.#direct),
      folders: this.#folders,
      otherFolders: { count: this.#otherCount, ...this.#others },
      direct: this.#direct,
      largestKeys: this.#largestKeys,
    };
  }

  #closeFolder(): void {
    const dropped = this.#openFolder && keepLargest(this.#folders, this.#openFolder, this.#request.limit);
    this.#openFolder = undefined;
    if (dropped === undefined) return;
    this.#others = addUsage(this.#others, dropped);
    this.#otherCount += 1;
  }
}
