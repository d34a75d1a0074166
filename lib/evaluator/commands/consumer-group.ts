/**
 * One consumer group of a stream. Its lines stand in front of the stream's entries, so they share their pages:
 *
 *     consumers by name │ pending entries by id │ the lines of the next group │ entries
 *
 * A line whose page is missing looks absent. The evaluation is void then, so the counts need not stay right.
 */
import type { Bytes } from '../resp/reply.ts';
import {
  type Consumer,
  type GroupHead,
  type PendingEntry,
  countGroupLines,
  decodeConsumer,
  decodePending,
  encodeConsumer,
  encodePending,
} from '../stored/group-format.ts';
import type { Sequence } from '../stored/sequence.ts';
import { type StreamId, idAt, parseId, placeAmong, placeOf } from './stream-ids.ts';

/** Each slice that misses a page costs another evaluation, so a long read needs large slices. */
const SLICE_LINES_MAX = 65_536;

export class ConsumerGroup {
  readonly stream: Sequence;
  readonly head: GroupHead;
  /** True once the group differs from its stored form. */
  isChanged = false;
  /** A command mostly goes through its ids in rising order. Each change follows a search, so the index stays right. */
  #lastSearch: { readonly id: StreamId; readonly index: number } | undefined;

  constructor(stream: Sequence, head: GroupHead) {
    this.stream = stream;
    this.head = head;
  }

  static all(stream: Sequence): ConsumerGroup[] {
    return stream.ledger?.groups.map((head) => new ConsumerGroup(stream, head)) ?? [];
  }

  static find(stream: Sequence, name: Bytes): ConsumerGroup | undefined {
    const head = stream.ledger?.groups.find((each) => each.name === name);
    return head && new ConsumerGroup(stream, head);
  }

  /** A stream without groups counts nothing, so its first group starts the counts from the entries that it has. */
  static create(stream: Sequence, name: Bytes, lastId: Bytes, entriesRead: number | null): ConsumerGroup {
    const { groups } = (stream.ledger ??= { entriesAdded: stream.size, maxDeletedId: '0-0', groups: [] });
    const head = { name, lastId, entriesRead, consumerCount: 0, pendingCount: 0 };
    groups.splice(groups.findLastIndex((each) => each.name < name) + 1, 0, head);
    return new ConsumerGroup(stream, head);
  }

  destroy(): void {
    const { groups } = this.stream.ledger!;
    this.stream.remove(this.#start, this.#pendingStart + this.head.pendingCount);
    groups.splice(groups.indexOf(this.head), 1);
    if (groups.length === 0) this.stream.ledger = undefined;
  }

  /** Redis derives the lag from its counts, and has none after some deletions. Here it is always counted. */
  get lag(): number {
    return this.stream.size - placeOf(this.stream, parseId(this.head.lastId) + 1n, 'newest');
  }

  consumers(countMax = Infinity): Consumer[] {
    return this.#decoded(this.#start, Math.min(this.#pendingStart, this.#start + countMax), decodeConsumer);
  }

  consumer(name: Bytes): Consumer | undefined {
    return this.#findConsumer(name).found;
  }

  /** Creates a consumer that is not there yet. */
  join(name: Bytes, nowMs: number): void {
    if (this.consumer(name) !== undefined) return;
    this.setConsumer({ name, seenMs: nowMs, activeMs: -1, pendingCount: 0, lowestId: '0-0' });
  }

  /** Notes that a consumer has asked for entries, and whether it has got new ones. */
  noteSeen(name: Bytes, nowMs: number, { isActive }: { readonly isActive: boolean }): void {
    this.#changeConsumer(name, () => ({ seenMs: nowMs, ...(isActive && { activeMs: nowMs }) }));
  }

  setConsumer(consumer: Consumer): void {
    const { place, found } = this.#findConsumer(consumer.name);
    this.#splice('consumerCount', place, found === undefined ? 0 : 1, [encodeConsumer(consumer)]);
  }

  /** Returns how many pending entries have gone with the consumer. */
  deleteConsumer(name: Bytes): number {
    const owned = [...this.pendingOf(name, 0n)];
    for (const { id } of owned) this.#splice('pendingCount', this.#placeOf(parseId(id)), 1, []);
    const { place, found } = this.#findConsumer(name);
    if (found !== undefined) this.#splice('consumerCount', place, 1, []);
    return owned.length;
  }

  pending(id: StreamId): PendingEntry | undefined {
    return this.#findPending(id).found;
  }

  pendingAt(index: number): PendingEntry | undefined {
    return this.#decoded(this.#pendingStart + index, this.#pendingStart + index + 1, decodePending)[0];
  }

  /** Yields the pending entries from this id on. The group must not change meanwhile. */
  *pendingFrom(id: StreamId): Generator<PendingEntry, void> {
    const end = this.#pendingStart + this.head.pendingCount;
    // The slices grow, because most callers want only a few lines.
    for (
      let [place, count] = [this.#placeOf(id), 1];
      place < end;
      count = Math.min(2 * count, SLICE_LINES_MAX)
    ) {
      const entries = this.#decoded(place, Math.min(end, place + count), decodePending);
      if (entries.length === 0) return;
      yield* entries;
      place += count;
    }
  }

  /** Works like `pendingFrom` for one consumer. It reads only from the consumer's oldest entry to its newest. */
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

  /** Adds a pending entry, or replaces the one with its id. Its consumer has to be there. */
  setPending(entry: PendingEntry): void {
    const id = parseId(entry.id);
    const { place, found } = this.#findPending(id);
    this.#splice('pendingCount', place, found === undefined ? 0 : 1, [encodePending(entry)]);
    if (found?.consumer === entry.consumer) return;
    if (found !== undefined) this.#release(found);
    this.#assign(entry, 1);
  }

  /**
   * Works like `setPending` for entries of one consumer, in rising order. Each insertion copies a leaf, so they are
   * appended together. Only after XGROUP SETID or a forced claim can they belong among the pending entries.
   */
  setAllPending(entries: readonly PendingEntry[]): void {
    const [first] = entries;
    if (first === undefined) return;
    const place = this.#placeOf(parseId(first.id));
    if (place < this.#pendingStart + this.head.pendingCount) {
      return entries.forEach((entry) => this.setPending(entry));
    }
    this.#splice('pendingCount', place, 0, entries.map(encodePending));
    this.#assign(first, entries.length);
  }

  /** Returns whether the entry was pending. */
  deletePending(id: StreamId): boolean {
    const { place, found } = this.#findPending(id);
    if (found === undefined) return false;
    this.#splice('pendingCount', place, 1, []);
    this.#release(found);
    return true;
  }

  /** The lines in front of the entries have negative places. */
  get #start(): number {
    const { groups } = this.stream.ledger!;
    return -countGroupLines(groups.slice(groups.indexOf(this.head)));
  }

  get #pendingStart(): number {
    return this.#start + this.head.consumerCount;
  }

  #findConsumer(name: Bytes): { readonly place: number; readonly found: Consumer | undefined } {
    let [low, high] = [this.#start, this.#pendingStart];
    while (low < high) {
      const place = (low + high) >> 1;
      const [found] = this.#decoded(place, place + 1, decodeConsumer);
      if (found === undefined || found.name === name) return { place, found };
      if (found.name < name) low = place + 1;
      else high = place;
    }
    return { place: low, found: undefined };
  }

  #findPending(id: StreamId): { readonly place: number; readonly found: PendingEntry | undefined } {
    const place = this.#placeOf(id);
    const isThere = place < this.#pendingStart + this.head.pendingCount && idAt(this.stream, place) === id;
    return { place, found: isThere ? this.#decoded(place, place + 1, decodePending)[0] : undefined };
  }

  #placeOf(id: StreamId): number {
    const start = this.#pendingStart;
    const end = start + this.head.pendingCount;
    const last = this.#lastSearch;
    let place = start;
    if (last !== undefined && id >= last.id) {
      place = placeAmong(this.stream, id, [start + last.index, end], 'oldest');
    } else if (id > 0n) {
      place = placeAmong(this.stream, id, [start, end], 'newest');
    }
    this.#lastSearch = { id, index: place - start };
    return place;
  }

  /** Counts new pending entries of a consumer. The given entry has the lowest id among them. */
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
    const { place, found } = this.#findConsumer(name);
    if (found !== undefined) {
      this.#splice('consumerCount', place, 1, [encodeConsumer({ ...found, ...change(found) })]);
    }
  }

  /** Replaces the lines at a place. The places in front of it move, because they count from the first entry. */
  #splice(
    part: 'consumerCount' | 'pendingCount',
    place: number,
    removedCount: number,
    lines: readonly Bytes[],
  ): void {
    this.stream.remove(place, place + removedCount);
    this.head[part] -= removedCount;
    this.stream.insert(place + removedCount, lines);
    this.head[part] += lines.length;
    this.isChanged = true;
  }

  #decoded<Item>(start: number, end: number, decode: (line: Bytes) => Item): Item[] {
    return this.stream.decoding(() => this.stream.slice(start, end).map(decode));
  }
}
