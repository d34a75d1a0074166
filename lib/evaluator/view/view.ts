/**
 * The keys as the commands of one transaction see them: the rows that were read, under the writes so far.
 *
 * A row that has not been fetched looks missing, and a value, a page or a listing looks empty. The view notes what the
 * commands have asked for, so that the caller can fetch it and start over.
 */
import { hash } from 'node:crypto';
import { LIMITS } from '../../base/limits.ts';
import {
  type CollectionType,
  type MarkedType,
  type SequenceType,
  isSequenceType,
} from '../../protocol/collection-mark.ts';
import { type Caches, MemberMap, memberTreeOf } from '../stored/member-map.ts';
import { writeMembers } from '../stored/member-writer.ts';
import { isHead, measure } from '../stored/page-refs.ts';
import { asQueue } from '../stored/page-size.ts';
import { Sequence } from '../stored/sequence.ts';
import {
  type Contents,
  type Members,
  damageMessage,
  decodeString,
  encodeString,
  typeOf,
  wrongType,
} from '../stored/stored-value.ts';
import type { WrittenCollection } from '../stored/tree-writer.ts';
import type { Words } from '../resp/words.ts';
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { Message } from '../stored/channel-layout.ts';
import { KeyLayout } from '../stored/key-layout.ts';
import { type Bounds, WIDEST_BOUNDS } from './bounds.ts';
import { MemberFlows } from './member-flows.ts';

export interface Item {
  /** The value in its stored form, which tells its type. */
  readonly value: Bytes;
  readonly deadlineMs?: number | undefined;
}

export interface StoredItem extends Item {
  readonly position: string;
  /** True if the row was read without its value. */
  readonly lacksValue?: true;
}

export interface WrittenItem extends Item, Partial<Omit<WrittenCollection, 'value'>> {
  /** True if only the deadline changes. */
  readonly keepsValue: boolean;
}

/** What has to stay as it was read until the commit: that the key exists or not, or its whole row. */
export type Dependency = 'existence' | 'row';

export interface ListingRequest {
  readonly pattern: Bytes;
  /** Without a cursor, the listing has all keys that match. */
  readonly cursor?: Bytes;
  readonly type?: string | undefined;
}

export interface Listing {
  readonly cursor: Bytes;
  readonly keys: Bytes[];
}

export type ListingResult = Listing | { readonly error: Bytes };

export interface Paging {
  /** False until all readers of the cluster's data know pages. A collection that has pages keeps them. */
  readonly isAllowed: boolean;
  /** False until all members know consumer groups. A stream that has one may get more. */
  readonly allowsGroups?: boolean;
  readonly leafBytes: number;
  /** The prefix of the database, which takes a part of each stored key. */
  readonly prefix: string;
}

/** The rows at one moment. A key that does not exist maps to undefined. */
export interface Rows extends Caches {
  readonly items: ReadonlyMap<Bytes, StoredItem | undefined>;
  /** The cluster's time. It is before the deadline of each item. */
  readonly nowMs: number;
  /** True if the items were read without their values, which then look empty. */
  readonly lacksValues?: boolean;
  /** A script's void run ends once it has missed this many rows. By default, they fill one request. */
  readonly unreadMax?: number;
  /** The time that TIME tells the first command. By default, this is `nowMs`. */
  readonly nowUs?: number;
  /** The listings by their names in `View.missingListings`. They are no part of a transaction's conditions. */
  readonly listings?: ReadonlyMap<string, ListingResult>;
  /** The pages that are at hand, by their ids. They never change, so they need no conditions either. */
  readonly pages?: { get(id: string): Bytes | undefined };
  /** Adds these pages of a key to `pages` before it returns, if it can. Only a script's thread can wait like that. */
  readonly awaitPages?: (key: Bytes, ids: readonly string[]) => void;
  /** Likewise adds the rows of these keys to `items`. */
  readonly awaitDeletedRows?: (keys: Words) => void;
  /** True in the thread that serves the connections. A whole read gets no pages there. */
  readonly isMainThread?: boolean;
  /** Commands that write collections need this. */
  readonly paging?: Paging;
}

/** A string in a form that commands can change without encoding it each time. */
export interface Draft {
  /** About how long the string is. */
  readonly length: number;
  encode(): Bytes;
}

/** Counts the keys that reading commands have found and missed. */
export interface Counts {
  hits: number;
  misses: number;
}

/** The subscribers of a transaction's gateway, which a script's PUBLISH counts. Each name comes with their number. */
export interface Audience {
  readonly channels: readonly (readonly [Bytes, number])[];
  readonly patterns: readonly (readonly [Bytes, number])[];
  /** PUBLISH fails with this error if the gateway may not use the channels. */
  readonly refusal?: Bytes | undefined;
}

export interface ScriptCall {
  readonly source: Bytes;
  readonly keys: Words;
  readonly args: Words;
  readonly isReadOnly?: boolean;
  /** Seeds `math.random` with 31 bits. It is the same in each attempt, so that a script asks for the same keys. */
  readonly seed: number;
}

export type Interpreter = (view: View, call: ScriptCall) => Reply;

export const SEED_COUNT = 2 ** 31;
/** This odd step keeps the seeds of a transaction's scripts far apart. */
const SEED_STEP = 0x4f1bbcdd;

/** Commands that ask for more pages than this are a whole read. So many leaves have up to 1 MiB. */
const SMALL_READ_PAGES_MAX = 64;
/** A key or a message takes about this much memory on top of its bytes. */
const ENTRY_BYTES = 200;
/** A view keeps this many drafts. That of a short string may take 16 KiB, which `heldBytes` does not count. */
const DRAFTS_MAX = 256;

export function mayHavePages(key: Bytes, paging: Paging | undefined): boolean {
  return paging?.isAllowed === true && new KeyLayout(paging.prefix).hasRoomForPages(key);
}

export class View {
  /** The keys on which the replies or the writes depend. */
  readonly reads = new Map<Bytes, Dependency>();
  /** A deleted key maps to undefined. */
  readonly writes = new Map<Bytes, WrittenItem | undefined>();
  readonly missingListings = new Map<string, ListingRequest>();
  /** The ids of the pages that were not at hand, by the keys of their heads. */
  readonly missingPages = new Map<Bytes, Set<string>>();
  /** The keys and listings for which the view had no real answer. */
  readonly unread = new Set<string>();
  /** The keys that a command has deleted, or would have deleted if they existed. */
  readonly removals = new Set<Bytes>();
  /** What the gateway should log, such as a script's call of a command that it lacks. */
  readonly warnings = new Set<Bytes>();
  readonly messages: Message[] = [];
  /** While commands wait in this view, it notes here the keys that have changed. */
  changedKeys: Set<Bytes> | undefined;
  audience: Audience | undefined;
  /** Each transaction has counts and flows of its own. */
  counts: Counts = { hits: 0, misses: 0 };
  flows = new MemberFlows();
  /** The keys that the running transaction names, if it has a script. */
  declaredKeys: ReadonlySet<Bytes> | undefined;
  /** True if the running transaction has changed a key, or has published. */
  hasWritten = false;
  /** True if it has a script and has published, or may have changed a key that it does not name. */
  hasUndeclaredWrites = false;
  /** The error of the last limit that a command of the running transaction has met. */
  metLimit: Bytes | undefined;
  /** True if the running transaction has taken members out of a collection. */
  hasTaken = false;
  /** The elements that the running transaction has removed from lists and sorted sets, except with LTRIM. */
  removed: { readonly bytes: number; readonly last: Bytes } | undefined;
  /** True if the running transaction has run a pop or a move, even one that has found nothing. */
  hasPopped = false;
  /** About how much memory the keys, the written values, the added members and the messages take. */
  heldBytes = 0;
  readonly bounds: Bounds;
  readonly nowMs: number;
  /** What TIME replies. It stands still within a script, and advances after each command of a client. */
  nowUs: number;
  /** True if a command has looked at a stored value. */
  needsValues = false;
  /** True if a command has asked for the time. */
  usesTime = false;
  /** True if a whole read was refused its pages. */
  hasWholeRead = false;
  pageMissCount = 0;
  seed = 0;
  /** Each collection is decoded once, however many commands use it. */
  readonly #collections = new Map<Bytes, MemberMap | Sequence>();
  /** The keys whose changed collections have no value in `writes` yet. */
  readonly #unencoded = new Set<Bytes>();
  /** The oldest draft comes first. */
  readonly #drafts = new Map<Bytes, Draft>();
  /** The keys whose changed drafts have no value in `writes` yet. */
  readonly #unencodedDrafts = new Set<Bytes>();
  /** The size of each collection before the command that has last asked for it. */
  readonly #sizesBefore = new Map<Bytes, number>();
  /** The part of `heldBytes` that the content of each written key takes. */
  readonly #contentBytes = new Map<Bytes, number>();
  /** The pages that the commands have asked for in the main thread. */
  readonly #pageIds = new Set<string>();
  readonly #rows: Rows;
  readonly #interpreter: Interpreter | undefined;

  constructor(rows: Rows, interpreter: Interpreter | undefined, bounds = WIDEST_BOUNDS) {
    this.#rows = rows;
    this.bounds = bounds;
    this.nowMs = rows.nowMs;
    this.nowUs = rows.nowUs ?? 1_000 * rows.nowMs;
    this.#interpreter = interpreter;
  }

  /** True once something was missing, so that neither the replies nor the writes count. */
  get isVoid(): boolean {
    return this.unread.size > 0 || this.pageMissCount > 0;
  }

  /** True if a void run should end, so that the rows which it has missed so far are read. */
  get hasFoundEnough(): boolean {
    return this.unread.size >= (this.#rows.unreadMax ?? LIMITS.readKeysMax);
  }

  get allowsGroups(): boolean {
    return this.#rows.paging?.allowsGroups === true;
  }

  /** The number of keys that have a new value. */
  get valueCount(): number {
    return this.#contentBytes.size;
  }

  /** Returns the reply of TIME. */
  time(): Reply {
    this.usesTime = true;
    return [Math.floor(this.nowUs / 1_000_000), this.nowUs % 1_000_000].map(String);
  }

  typeOf(key: Bytes): MarkedType | 'string' | 'none' {
    const opened = this.#collections.get(key);
    if (opened !== undefined) return opened.type;
    const item = this.#get(key);
    return item === undefined ? 'none' : typeOf(item.value);
  }

  /** Returns the size of a value with its pages. A collection that this view has changed counts as it was read. */
  storedBytesOf(key: Bytes): number | undefined {
    const item = this.#get(key);
    if (item === undefined) return undefined;
    const stored = this.#unencoded.has(key) ? (this.#rows.items.get(key)?.value ?? '') : item.value;
    try {
      return measure(stored).bytes;
    } catch (error) {
      throw error instanceof SyntaxError ? new ReplyError(damageMessage(key, typeOf(stored))) : error;
    }
  }

  /** @throws ReplyError if the key has another type. */
  getString(key: Bytes): Bytes | undefined {
    if (this.#collections.has(key)) throw wrongType();
    const item = this.#get(key);
    return item && decodeString(item.value);
  }

  /** Works like `getString`, but returns a draft of this kind. After a change to it, call `saveDraft`. */
  draft<Kind extends Draft>(key: Bytes, kind: new (value: Bytes | undefined) => Kind): Kind {
    const known = this.#drafts.get(key);
    if (known instanceof kind) return known;
    const draft = new kind(this.getString(key));
    this.#keepDraft(key, draft);
    return draft;
  }

  /** Writes what `draft` has returned, and keeps the deadline. */
  saveDraft(key: Bytes, draft: Draft): void {
    this.replaceString(key, '');
    this.#keepDraft(key, draft);
    this.#unencodedDrafts.add(key);
    this.#noteContent(key, draft.length);
  }

  /**
   * Returns a collection's members, and none for a missing key. After a change to them, call `saveMembers`.
   * @throws ReplyError if the key has another type, or is damaged.
   */
  members<Type extends CollectionType>(key: Bytes, type: Type): MemberMap<Type> {
    const found = this.typeOf(key);
    if (found === 'none') return this.#open(key, type, new Map());
    if (found !== type) throw wrongType();
    if (!this.#collections.has(key)) this.#collections.set(key, this.#open(key, type, this.#get(key)!.value));
    return this.#handOut(key) as MemberMap<Type>;
  }

  /** Works like `members`, for a list or a stream. */
  sequence(key: Bytes, type: SequenceType): Sequence {
    const found = this.typeOf(key);
    if (found === 'none') return this.#openSequence(key, type, undefined);
    if (found !== type) throw wrongType();
    if (!this.#collections.has(key)) {
      this.#collections.set(key, this.#openSequence(key, type, this.#get(key)!.value));
    }
    return this.#handOut(key) as Sequence;
  }

  /** Writes what `members` or `sequence` has returned, and keeps the deadline. Only a stream may stay empty. */
  saveMembers(key: Bytes, members: MemberMap | Sequence): void {
    const { type, size } = members;
    const gain = size - (members === this.#collections.get(key) ? this.#sizesBefore.get(key)! : 0);
    this.#sizesBefore.set(key, size);
    this.hasTaken ||= gain < 0;
    if (type === 'list' || type === 'zset') {
      this.flows.note(key, type, gain);
    }
    this.#setCollection(key, members, this.deadlineMsOf(key));
  }

  /** Records that the running transaction has removed an element from a list or a sorted set. */
  noteRemoved(element: Bytes): void {
    this.removed = { bytes: (this.removed?.bytes ?? 0) + element.length, last: element };
  }

  /** Replaces whatever the key holds, and its deadline. */
  replaceMembers<Type extends CollectionType>(key: Bytes, type: Type, members: Members<Type>): void {
    this.#setCollection(key, this.#newMembers(key, type, members), undefined);
  }

  /** Gives the key `to` the value and the deadline of `from`, which has to exist. */
  copy(from: Bytes, to: Bytes): void {
    const item = this.#get(from)!;
    if (!this.#unencoded.has(from) && !isHead(item.value)) return this.set(to, item);
    // Pages belong to the key of their head, so the copy needs pages of its own.
    this.#setCollection(to, this.#copyOfMembers(from, to), item.deadlineMs);
  }

  /** Completes `writes`. Call this after the last command. */
  encodeCollections(): void {
    const { paging } = this.#rows;
    for (const key of this.#unencodedDrafts) this.#encodeDraft(key);
    for (const key of this.#unencoded) {
      if (this.missingPages.size > 0) return;
      const members = this.#collections.get(key)!;
      const queue = asQueue(key, members, this.writes.get(key)!.deadlineMs);
      const written =
        members instanceof Sequence
          ? members.write(paging!.leafBytes, mayHavePages(key, paging), queue)
          : writeMembers(members.tree, paging!.leafBytes, mayHavePages(key, paging), queue);
      this.writes.set(key, { ...this.writes.get(key)!, ...written });
      const pageBytes = written.pages.values().reduce((bytes, page) => bytes + page.length, 0);
      this.#noteContent(key, written.value.length + pageBytes);
    }
  }

  has(key: Bytes): boolean {
    if (!this.writes.has(key)) this.#noteRead(key, 'existence');
    return this.#peek(key) !== undefined;
  }

  /** Returns undefined if the key is missing, or has no deadline. */
  deadlineMsOf(key: Bytes): number | undefined {
    if (!this.writes.has(key)) this.#noteRead(key, 'row');
    return this.#peek(key)?.deadlineMs;
  }

  /** A deadline that has passed deletes the key. */
  set(key: Bytes, { value, deadlineMs }: Item): void {
    this.#forgetDecoded(key);
    this.#write(key, { value, deadlineMs, keepsValue: false });
    if (this.writes.get(key) !== undefined) this.#noteContent(key, value.length);
  }

  /** Sets the value, and keeps the deadline. */
  replaceString(key: Bytes, value: Bytes): void {
    this.set(key, { value: encodeString(value), deadlineMs: this.deadlineMsOf(key) });
  }

  /** Sets the deadline, and keeps the value. Returns whether the key existed. */
  replaceDeadline(key: Bytes, deadlineMs: number | undefined): boolean {
    if (!this.has(key)) return false;
    this.#write(key, { value: this.#peek(key)!.value, deadlineMs, keepsValue: this.#showsStoredValue(key) });
    return true;
  }

  /** Fetches the rows of one DEL together, if the thread may wait for them. */
  prepareDeletes(keys: Words): void {
    this.#rows.awaitDeletedRows?.(keys.filter((key) => !this.writes.has(key)));
  }

  /** Returns whether the key existed. */
  delete(key: Bytes): boolean {
    this.removals.add(key);
    this.#checkDeclared(key);
    const isWritten = this.writes.has(key);
    if (!isWritten) this.#noteRead(key, 'existence');
    // A script does not wait for this row, because one that deletes thousands of keys would wait for each.
    if (!isWritten && !this.#rows.items.has(key)) {
      this.unread.add(key);
      return false;
    }
    if ((isWritten ? this.writes : this.#rows.items).get(key) === undefined) return false;
    this.#forgetDecoded(key);
    this.heldBytes -= this.#contentBytes.get(key) ?? 0;
    this.#contentBytes.delete(key);
    this.writes.set(key, undefined);
    this.changedKeys?.add(key);
    this.hasWritten = true;
    return true;
  }

  publish(message: Message): void {
    this.messages.push(message);
    this.hasWritten = true;
    this.hasUndeclaredWrites = this.declaredKeys !== undefined;
    this.heldBytes += message.channel.length + message.payload.length + ENTRY_BYTES;
  }

  /** Returns whether the key's last write has this position. Undefined stands for a missing key. */
  isAt(key: Bytes, position: string | undefined): boolean {
    if (this.writes.has(key)) return false;
    this.#noteRead(key, 'row');
    return this.#rows.items.get(key)?.position === position;
  }

  /** Returns the stored keys, without the writes of this view. */
  list(request: ListingRequest): Listing {
    const name = JSON.stringify(request);
    const listing = this.#rows.listings?.get(name);
    if (listing === undefined) {
      this.missingListings.set(name, request);
      this.unread.add(name);
      return { cursor: '0', keys: [] };
    }
    if ('error' in listing) throw new ReplyError(listing.error);
    return listing;
  }

  /** Only a view in the thread for scripts has an interpreter. */
  runScript(call: Omit<ScriptCall, 'seed'>): Reply {
    return this.#interpreter!(this, { ...call, seed: this.#nextSeed() });
  }

  /** Draws a whole number. Each attempt of a transaction draws the same ones. */
  randomBelow(count: number): number {
    return hash('sha1', String(this.#nextSeed()), 'buffer').readUInt32LE() % count;
  }

  #nextSeed(): number {
    this.seed = (this.seed + SEED_STEP) % SEED_COUNT;
    return this.seed;
  }

  #get(key: Bytes): Item | undefined {
    this.#encodeDraft(key);
    if (this.#showsStoredValue(key)) {
      this.#noteRead(key, 'row');
      this.needsValues = true;
      if (this.#rows.lacksValues === true) this.unread.add(key);
    }
    const item = this.#peek(key);
    if (!this.#showsStoredValue(key) || this.#rows.items.get(key)?.lacksValue !== true) return item;
    this.unread.add(key);
    return undefined;
  }

  #noteRead(key: Bytes, dependency: Dependency): void {
    const before = this.reads.get(key);
    if (before === undefined) this.heldBytes += key.length + ENTRY_BYTES;
    if (before !== 'row') this.reads.set(key, dependency);
  }

  #checkDeclared(key: Bytes): void {
    this.hasUndeclaredWrites ||= this.declaredKeys?.has(key) === false;
  }

  #noteContent(key: Bytes, bytes: number): void {
    this.heldBytes += bytes - (this.#contentBytes.get(key) ?? 0);
    this.#contentBytes.set(key, bytes);
  }

  #keepDraft(key: Bytes, draft: Draft): void {
    this.#drafts.set(key, draft);
    if (this.#drafts.size <= DRAFTS_MAX) return;
    const [oldestKey] = this.#drafts.keys();
    this.#encodeDraft(oldestKey!);
    this.#drafts.delete(oldestKey!);
  }

  #encodeDraft(key: Bytes): void {
    if (!this.#unencodedDrafts.delete(key)) return;
    const value = encodeString(this.#drafts.get(key)!.encode());
    this.writes.set(key, { ...this.writes.get(key)!, value });
    this.#noteContent(key, value.length);
  }

  #handOut(key: Bytes): MemberMap | Sequence {
    const members = this.#collections.get(key)!;
    this.#sizesBefore.set(key, members.size);
    return members;
  }

  #newMembers(
    key: Bytes,
    type: CollectionType,
    entries: Iterable<[Bytes, Contents[CollectionType]]>,
  ): MemberMap {
    const members = this.#open(key, type, new Map());
    for (const [name, content] of entries) members.set(name, content);
    return members;
  }

  #open<Type extends CollectionType>(key: Bytes, type: Type, content: Bytes | Members): MemberMap<Type> {
    return new MemberMap(
      memberTreeOf(key, type, content, (ids) => this.#pagesOf(key, ids), this.#rows),
      (this.#rows.paging?.prefix ?? '') + key,
    );
  }

  #openSequence(key: Bytes, type: SequenceType, stored: Bytes | undefined): Sequence {
    return new Sequence(key, type, stored, (ids) => this.#pagesOf(key, ids));
  }

  #copyOfMembers(from: Bytes, to: Bytes): MemberMap | Sequence {
    const type = this.typeOf(from) as MarkedType;
    if (!isSequenceType(type)) return this.#newMembers(to, type, this.members(from, type).entries());
    const original = this.sequence(from, type);
    const copy = this.#openSequence(to, type, undefined);
    copy.insert(0, original.slice(-original.groupLineCount, original.size));
    copy.lastId = original.lastId;
    copy.ledger = structuredClone(original.ledger);
    return copy;
  }

  #pagesOf(key: Bytes, ids: readonly string[]): Bytes[] | undefined {
    const { pages, awaitPages, isMainThread = false } = this.#rows;
    if (isMainThread) for (const id of ids.slice(0, SMALL_READ_PAGES_MAX + 1)) this.#pageIds.add(id);
    this.hasWholeRead ||= this.#pageIds.size > SMALL_READ_PAGES_MAX;
    awaitPages?.(key, ids);
    const values = ids.map((id) => (this.hasWholeRead ? undefined : pages?.get(id)));
    if (values.every((value) => value !== undefined)) return values;
    const missingIds = this.missingPages.get(key) ?? new Set();
    ids.filter((_, index) => values[index] === undefined).forEach((id) => missingIds.add(id));
    this.missingPages.set(key, missingIds);
    this.pageMissCount += 1;
    return undefined;
  }

  #setCollection(key: Bytes, members: MemberMap | Sequence, deadlineMs: number | undefined): void {
    if (members.size === 0 && members.type !== 'stream') {
      this.delete(key);
      return;
    }
    this.set(key, { value: '', deadlineMs });
    this.#collections.set(key, members);
    this.#unencoded.add(key);
    this.#noteContent(key, Math.max(0, members.addedBytes));
  }

  #forgetDecoded(key: Bytes): void {
    this.#collections.delete(key);
    this.#unencoded.delete(key);
    this.#drafts.delete(key);
    this.#unencodedDrafts.delete(key);
  }

  #peek(key: Bytes): Item | undefined {
    if (this.writes.has(key)) return this.writes.get(key);
    const item = this.#rows.items.get(key);
    if (item === undefined && !this.#rows.items.has(key)) this.unread.add(key);
    return item;
  }

  #showsStoredValue(key: Bytes): boolean {
    return !this.writes.has(key) || this.writes.get(key)?.keepsValue === true;
  }

  #write(key: Bytes, item: WrittenItem): void {
    if ((item.deadlineMs ?? Infinity) <= this.nowMs) return void this.delete(key);
    if (!this.reads.has(key) && !this.writes.has(key)) this.heldBytes += key.length + ENTRY_BYTES;
    this.#checkDeclared(key);
    this.hasWritten = true;
    this.changedKeys?.add(key);
    this.writes.set(key, item);
  }
}
