/**
 * One consumer group of a stream. Each consumer and each pending entry is stored as a line of JSON. These
 * lines come before the stream's entries, in the same pages:
 *
 *     consumers by name │ pending entries by id │ the lines of the next group │ entries
 *
 * If a page has not been fetched, its lines appear not to exist, and the group's counts may become wrong.
 * That is harmless, because the result is discarded and the command runs again with the page.
 */
import type { Bytes } from '../resp/reply.ts';
import {
  type Consumer,
  type GroupHeader,
  type PendingEntry,
  countGroupLines,
  decodeConsumer,
  decodePending,
  encodeConsumer,
  encodePending,
} from '../stored/group-format.ts';
import type { Sequence } from '../stored/sequence.ts';
import { type StreamId, idAt, indexAmong, indexOfId, parseId } from './stream-ids.ts';

/** Pending entries are read in large slices, because each slice that misses a page reruns the command. */
const SLICE_LINES_MAX = 65_536;
/** A consumer that finds no entries must not seem dead to a cleanup, but a write for each poll would fill the log. */
const SEEN_INTERVAL_MS = 3_000;

export class ConsumerGroup {
  readonly stream: Sequence;
  readonly header: GroupHeader;
  /** True once the group differs from its stored form. */
  isChanged = false;
  /**
   * The last search among the pending entries. Ids mostly come in ascending order, so the next search can
   * start here. The index stays valid, because every insert or removal searches first, and so happens at it.
   */
  #lastSearch: { readonly id: StreamId; readonly index: number } | undefined;

  constructor(stream: Sequence, header: GroupHeader) {
    this.stream = stream;
    this.header = header;
  }

  static all(stream: Sequence): ConsumerGroup[] {
    return stream.metadata?.groups.map((header) => new ConsumerGroup(stream, header)) ?? [];
  }

  static find(stream: Sequence, name: Bytes): ConsumerGroup | undefined {
    const header = stream.metadata?.groups.find((each) => each.name === name);
    return header && new ConsumerGroup(stream, header);
  }

  /**
   * Adds a group to a stream. Only streams with groups track `entriesAdded`, so the first group initializes
   * it to the stream's length.
   */
  static create(stream: Sequence, name: Bytes, lastId: Bytes, entriesRead: number | null): ConsumerGroup {
    const { groups } = (stream.metadata ??= { entriesAdded: stream.size, maxDeletedId: '0-0', groups: [] });
    const header = { name, lastId, entriesRead, consumerCount: 0, pendingCount: 0 };
    groups.splice(groups.findLastIndex((each) => each.name < name) + 1, 0, header);
    return new ConsumerGroup(stream, header);
  }

  destroy(): void {
    const { groups } = this.stream.metadata!;
    this.stream.remove(this.#start, this.#pendingStart + this.header.pendingCount);
    groups.splice(groups.indexOf(this.header), 1);
    if (groups.length === 0) this.stream.metadata = undefined;
  }

  /**
   * The number of entries not yet delivered to the group. Redis derives the lag from counters, and reports
   * nil after some deletions. Shiplog counts the entries, so the lag is always known.
   */
  get lag(): number {
    return this.stream.size - indexOfId(this.stream, parseId(this.header.lastId) + 1n, 'newest');
  }

  consumers(countMax = Infinity): Consumer[] {
    return this.#decoded(this.#start, Math.min(this.#pendingStart, this.#start + countMax), decodeConsumer);
  }

  consumer(name: Bytes): Consumer | undefined {
    return this.#findConsumer(name).found;
  }

  /** Creates the consumer if it does not exist, and otherwise renews a `seen-time` that is no longer recent. */
  join(name: Bytes, nowMs: number): void {
    const known = this.consumer(name);
    if (known !== undefined && nowMs - known.seenMs < SEEN_INTERVAL_MS) return;
    this.setConsumer({ name, activeMs: -1, pendingCount: 0, lowestId: '0-0', ...known, seenMs: nowMs });
  }

  /** Updates a consumer's `seen-time`, and also its `active-time` if `isActive` is set. */
  noteSeen(name: Bytes, nowMs: number, { isActive }: { readonly isActive: boolean }): void {
    this.#changeConsumer(name, () => ({ seenMs: nowMs, ...(isActive && { activeMs: nowMs }) }));
  }

  setConsumer(consumer: Consumer): void {
    const { index, found } = this.#findConsumer(consumer.name);
    this.#splice('consumerCount', index, found === undefined ? 0 : 1, [encodeConsumer(consumer)]);
  }

  /** Deletes a consumer and its pending entries. Returns the number of deleted entries. */
  deleteConsumer(name: Bytes): number {
    const owned = [...this.pendingOf(name, 0n)];
    for (const { id } of owned) this.#splice('pendingCount', this.#indexOfPending(parseId(id)), 1, []);
    const { index, found } = this.#findConsumer(name);
    if (found !== undefined) this.#splice('consumerCount', index, 1, []);
    return owned.length;
  }

  pending(id: StreamId): PendingEntry | undefined {
    return this.#findPending(id).found;
  }

  pendingAt(index: number): PendingEntry | undefined {
    return this.#decoded(this.#pendingStart + index, this.#pendingStart + index + 1, decodePending)[0];
  }

  /**
   * Yields the pending entries whose ids are at least `id`. The group must not change during the iteration.
   */
  *pendingFrom(id: StreamId): Generator<PendingEntry, void> {
    const end = this.#pendingStart + this.header.pendingCount;
    // Start small, because most callers need only a few entries.
    for (
      let [index, count] = [this.#indexOfPending(id), 1];
      index < end;
      count = Math.min(2 * count, SLICE_LINES_MAX)
    ) {
      const entries = this.#decoded(index, Math.min(end, index + count), decodePending);
      if (entries.length === 0) return;
      yield* entries;
      index += count;
    }
  }

  /** Like `pendingFrom`, for one consumer's entries. */
  *pendingOf(name: Bytes, id: StreamId): Generator<PendingEntry, void> {
    const consumer = this.consumer(name);
    if (consumer === undefined || consumer.pendingCount === 0) return;
    const lowestId = parseId(consumer.lowestId);
    let leftCount = consumer.pendingCount;
    for (const entry of this.pendingFrom(id > lowestId ? id : lowestId)) {
      if (entry.consumer !== name) continue;
      yield entry;
      leftCount -= 1;
      if (leftCount === 0) return;
    }
  }

  /**
   * Adds a pending entry, or replaces the pending entry with the same id. The entry's consumer must exist.
   */
  setPending(entry: PendingEntry): void {
    const id = parseId(entry.id);
    const { index, found } = this.#findPending(id);
    this.#splice('pendingCount', index, found === undefined ? 0 : 1, [encodePending(entry)]);
    if (found?.consumer === entry.consumer) return;
    if (found !== undefined) this.#release(found);
    this.#assign(entry, 1);
  }

  /**
   * Adds pending entries of one consumer, sorted by id. They are appended together, because each insertion
   * copies a page. Only after XGROUP SETID or XCLAIM FORCE may they belong between other entries.
   */
  setAllPending(entries: readonly PendingEntry[]): void {
    const [first] = entries;
    if (first === undefined) return;
    const index = this.#indexOfPending(parseId(first.id));
    if (index < this.#pendingStart + this.header.pendingCount) {
      return entries.forEach((entry) => this.setPending(entry));
    }
    this.#splice('pendingCount', index, 0, entries.map(encodePending));
    this.#assign(first, entries.length);
  }

  /** Returns false if the entry was not pending. */
  deletePending(id: StreamId): boolean {
    const { index, found } = this.#findPending(id);
    if (found === undefined) return false;
    this.#splice('pendingCount', index, 1, []);
    this.#release(found);
    return true;
  }

  /** The index of this group's first line. It is negative, because index 0 is the stream's first entry. */
  get #start(): number {
    const { groups } = this.stream.metadata!;
    return -countGroupLines(groups.slice(groups.indexOf(this.header)));
  }

  get #pendingStart(): number {
    return this.#start + this.header.consumerCount;
  }

  #findConsumer(name: Bytes): { readonly index: number; readonly found: Consumer | undefined } {
    let [low, high] = [this.#start, this.#pendingStart];
    while (low < high) {
      const index = (low + high) >> 1;
      const [found] = this.#decoded(index, index + 1, decodeConsumer);
      if (found === undefined || found.name === name) return { index, found };
      if (found.name < name) low = index + 1;
      else high = index;
    }
    return { index: low, found: undefined };
  }

  #findPending(id: StreamId): { readonly index: number; readonly found: PendingEntry | undefined } {
    const index = this.#indexOfPending(id);
    const isThere = index < this.#pendingStart + this.header.pendingCount && idAt(this.stream, index) === id;
    return { index, found: isThere ? this.#decoded(index, index + 1, decodePending)[0] : undefined };
  }

  #indexOfPending(id: StreamId): number {
    const start = this.#pendingStart;
    const end = start + this.header.pendingCount;
    const last = this.#lastSearch;
    let index = start;
    if (last !== undefined && id >= last.id) {
      index = indexAmong(this.stream, id, [start + last.index, end], 'oldest');
    } else if (id > 0n) {
      index = indexAmong(this.stream, id, [start, end], 'newest');
    }
    this.#lastSearch = { id, index: index - start };
    return index;
  }

  /** Notes that a consumer has received `count` entries, of which the given one has the lowest id. */
  #assign({ id, consumer }: PendingEntry, count: number): void {
    this.#changeConsumer(consumer, ({ pendingCount, lowestId }) => ({
      pendingCount: pendingCount + count,
      lowestId: pendingCount === 0 || parseId(id) < parseId(lowestId) ? id : lowestId,
    }));
  }

  #release({ consumer }: PendingEntry): void {
    this.#changeConsumer(consumer, ({ pendingCount }) => ({ pendingCount: Math.max(0, pendingCount - 1) }));
  }

  #changeConsumer(name: Bytes, change: (consumer: Consumer) => Partial<Consumer>): void {
    const { index, found } = this.#findConsumer(name);
    if (found !== undefined) {
      this.#splice('consumerCount', index, 1, [encodeConsumer({ ...found, ...change(found) })]);
    }
  }

  /**
   * Like `Array.splice`, for the group's lines. They are indexed backwards from the stream's first entry, so
   * a removal does not shift the lines after it. The new lines therefore go to `index + removedCount`.
   */
  #splice(
    part: 'consumerCount' | 'pendingCount',
    index: number,
    removedCount: number,
    lines: readonly Bytes[],
  ): void {
    this.stream.remove(index, index + removedCount);
    this.header[part] -= removedCount;
    this.stream.insert(index + removedCount, lines);
    this.header[part] += lines.length;
    this.isChanged = true;
  }

  #decoded<Item>(start: number, end: number, decode: (line: Bytes) => Item): Item[] {
    return this.stream.decoding(() => this.stream.slice(start, end).map(decode));
  }
}
