/**
 * Reads the keys of one Redis server. It lists and sorts all names first, because a node stores keys fastest in
 * their order. Then it reads the keys, a thousand at a time:
 *
 *   SCAN ─▶ sort ─▶ TYPE ─▶ STRLEN ─▶ GET and PEXPIRETIME, for a few megabytes at a time
 *
 * A collection takes the same steps with the commands of its type, and is also measured. A large one is
 * read alone, with the SCAN of its type. A large list, and any stream, is read alone and in order, and its leaves go
 * to the cluster ahead of its root.
 * Each step is one round trip, and drops the keys that Shiplog can't store. So Redis never has to send a value
 * that is too large. Other clients may change or delete a key between any two steps.
 */
import { isUtf8 } from 'node:buffer';
import { LIMITS, MIB } from '../../base/limits.ts';
import { readableBytes } from '../../base/readable-units.ts';
import type { Clock } from '../../env/time/clock.ts';
import {
  COLLECTION_MARK,
  COLLECTION_TYPES,
  type CollectionType,
  type MarkedType,
  type SequenceType,
  isSequenceType,
} from '../../protocol/collection-mark.ts';
import { pageKeyOf } from '../../protocol/pages.ts';
import { type Members, encodeString } from '../evaluator/stored/stored-value.ts';
import { COMMAND_LIMITS } from '../evaluator/limits.ts';
import type { Bytes } from '../evaluator/resp/reply.ts';
import { KeyLayout, isDatabasePrefix, latin1Of } from '../evaluator/stored/key-layout.ts';
import { type WholeGroup, layOutGroups } from '../collections/stream-groups.ts';
import type { ImportNotices } from '../../tools/import/import-choices.ts';
import { ExternalSort, type SortOptions } from '../../tools/import/sort/external-sort.ts';
import { ScratchError } from '../../tools/import/sort/scratch-file.ts';
import {
  type CollectionLimit,
  type CollectionRules,
  type CountedCollection,
  limitOf,
  membersOf,
  planReads,
  readInSteps,
  storedCollection,
} from './redis-collections.ts';
import { type RedisCommand, type RedisConnection, RedisRefusal } from './redis-connection.ts';
import { GroupReader } from './redis-groups.ts';
import { KeyRefused, type SequenceEnd, ask, linesOfList, readerOf, stepsOf } from './redis-sequences.ts';
import { type Pages, SequenceBuilder } from './sequence-builder.ts';

export interface RedisEntry {
  /** The key as Shiplog will store it. It is the key of a page if that page goes ahead of its root. */
  readonly key: string;
  readonly value: Buffer;
  readonly expiresAtMs: number | undefined;
  /** The pages of a collection, by their ids. If there are any, `value` is their root. */
  readonly pages?: ReadonlyMap<string, Bytes>;
}

export interface RedisScanOptions {
  /** Selects keys, in the syntax of SCAN's MATCH. */
  readonly pattern: string;
  /** Goes in front of each key. */
  readonly addedPrefix: string;
  /** Without these rules, only strings are read. */
  readonly collections?: CollectionRules | undefined;
  readonly notices: ImportNotices;
  readonly clock: Clock;
  readonly sort?: SortOptions;
  /** Is called with the number of names in each reply of SCAN. */
  readonly onListed?: (count: number) => void;
}

/** One command can read a small key of these types. */
type KeyType = CollectionType | 'list' | 'string';

interface TypedKey<Type = KeyType> {
  readonly key: Buffer;
  readonly type: Type;
}

interface SizedKey extends TypedKey {
  readonly sizeBytes: number;
}

interface Groups {
  readonly whole: readonly WholeGroup[];
  /** Tells the user what to do if the stream has groups, and they are not in `whole`. */
  readonly lossHint?: string;
}

type StoredContent = Pick<RedisEntry, 'value' | 'pages'>;

type KeyReplies = [
  timeBefore: number | RedisRefusal,
  content: Buffer | Buffer[] | null | RedisRefusal,
  time: number | RedisRefusal,
];

/** How many keys one SCAN looks at. Redis serves no other client during that command. */
const PAGE_KEYS = 1_000;
/** Bounds the replies that Redis has to buffer for the import. A larger value is read alone. */
const GROUP_BYTES_MAX = 4 * MIB;
const DEADLINE_MS_MAX = Date.UTC(10_000, 0) - 1;
/** PTTL counts down, so two replies for one deadline differ a little. */
const PTTL_TOLERANCE_MS = 1_000;
/** A key whose deadline still changes after this many further reads gets its latest deadline. */
const REREADS_MAX = 3;
const SHOWN_KEY_BYTES_MAX = 80;
/** PEXPIRETIME and PTTL return these numbers in place of a time. */
const NO_DEADLINE = -1;
const NO_KEY = -2;

/** These commands count the bytes of a string, and the members of a collection. */
const LENGTH_COMMANDS = {
  string: 'STRLEN',
  hash: 'HLEN',
  set: 'SCARD',
  zset: 'ZCARD',
  list: 'LLEN',
  stream: 'XLEN',
} as const;
const READ_COMMANDS = { string: 'GET', hash: 'HGETALL', set: 'SMEMBERS' } as const;
const SEQUENCE_COMMANDS: ReadonlySet<string> = new Set(['LLEN', 'LRANGE', 'XLEN', 'XRANGE', 'XINFO']);

const COLLECTIONS_HINT =
  'To copy hashes, sets, sorted sets, lists and streams for the Redis gateway, add --collections.';
const SIZE_HINT = 'To copy larger collections, raise --collection-size, both here and for the gateway.';
const UPGRADE_HINT =
  'Larger collections need pages, which this cluster allows after `shiplog upgrade finish`.';
const CHANGED_LIST_HINT =
  'A list that has changed may repeat or miss elements: stop the clients of Redis, and import again.';
const OLD_NODES_HINT =
  'Consumer groups need release 0.34.0 or later on all nodes: upgrade them, or forget a lost member, and import again.';
const REFUSED_GROUPS_HINT =
  'To copy consumer groups, allow the Redis user XINFO and XPENDING, and import again.';
const LARGE_GROUPS_HINT =
  'With its pending entries, a stream was too large: acknowledge or trim entries in Redis, and import again.';
const CHANGED_GROUPS_HINT =
  'Consumer groups have changed meanwhile: stop the clients of Redis, and import again.';
const CHANGED = 'changed while it was read in steps';
const VANISHED = 'expired or deleted during the import';
const KEY_TOO_LONG = `key longer than ${LIMITS.keyBytesMax} bytes`;
const VALUE_TOO_LARGE = `value larger than ${readableBytes(LIMITS.valueBytesMax)}`;

export class RedisScan {
  readonly #connection: RedisConnection;
  readonly #options: RedisScanOptions;
  /** The gateway's layout, if the keys go into one of its databases. */
  readonly #layout: KeyLayout | undefined;
  #deadlineCommand: 'PEXPIRETIME' | 'PTTL' = 'PEXPIRETIME';

  constructor(connection: RedisConnection, options: RedisScanOptions) {
    this.#connection = connection;
    this.#options = options;
    this.#layout = isDatabasePrefix(options.addedPrefix) ? new KeyLayout(options.addedPrefix) : undefined;
  }

  /**
   * Yields the entries in groups, which may be empty. Each key that exists during the whole scan comes at
   * least once.
   * @throws RedisError
   */
  async *groups(): AsyncGenerator<readonly RedisEntry[], void> {
    await this.#chooseDeadlineCommand();
    using sort = new ExternalSort(this.#options.sort);
    let cursor = '0';
    do {
      const scan = ['SCAN', cursor, 'MATCH', this.#options.pattern, 'COUNT', String(PAGE_KEYS)] as const;
      const [next, names] = (await this.#connection.call(scan)) as [Buffer, Buffer[]];
      cursor = next.toString();
      this.#options.onListed?.(names.length);
      for (const name of this.#validKeysAmong(names)) {
        try {
          sort.add(this.#storedKey(name), name);
        } catch (error) {
          if (!(error instanceof ScratchError)) throw error;
          // The order only saves time, so a lack of disk space must not end the import.
          this.#options.notices.addHint(`The keys were sorted in parts, which is slower: ${error.message}.`);
          yield* this.#readSorted(sort);
          sort.clear();
          sort.add(this.#storedKey(name), name);
        }
      }
      yield [];
    } while (cursor !== '0');
    yield* this.#readSorted(sort);
  }

  async *#readSorted(sort: ExternalSort): AsyncGenerator<readonly RedisEntry[], void> {
    for (const names of pagesOfNames(sort)) {
      const { small, large } = await this.#fittingAmong(await this.#wantedAmong(names));
      for (const keys of groupedBySize(small)) yield await this.#read(keys);
      for (const { key, type, ...rest } of large) {
        if (isSequenceType(type)) {
          yield* this.#readSequence({ key, type, ...rest }, await this.#groupsOf({ key, type }));
        } else yield await this.#readLarge({ key, type, ...rest });
      }
    }
  }

  /** Redis before 7.0 lacks PEXPIRETIME, and tells only the time that is left. */
  async #chooseDeadlineCommand(): Promise<void> {
    const reply = await this.#connection.tryCall(['PEXPIRETIME', Buffer.from('any key')]);
    if (reply instanceof RedisRefusal && reply.message.includes('unknown command')) {
      this.#deadlineCommand = 'PTTL';
    }
  }

  /** For the gateway, every name is valid, because its layout hashes the names that a node would refuse. */
  #validKeysAmong(names: readonly Buffer[]): readonly Buffer[] {
    if (this.#layout !== undefined) return names;
    const addedBytes = Buffer.byteLength(this.#options.addedPrefix);
    const keys: Buffer[] = [];
    for (const name of names) {
      const sizeBytes = addedBytes + name.length;
      if (!isUtf8(name)) this.#leaveOut(name, 'key that is not UTF-8 text');
      else if (sizeBytes === 0) this.#leaveOut(name, 'empty key');
      else if (sizeBytes > LIMITS.keyBytesMax) this.#leaveOut(name, KEY_TOO_LONG);
      else keys.push(name);
    }
    return keys;
  }

  async #wantedAmong(keys: readonly Buffer[]): Promise<readonly TypedKey<MarkedType | 'string'>[]> {
    const types = await this.#connection.pipeline(keys.map((key) => ['TYPE', key]));
    const wanted: TypedKey<MarkedType | 'string'>[] = [];
    for (const [index, key] of keys.entries()) {
      const reply = types[index] as Buffer | RedisRefusal;
      if (reply instanceof RedisRefusal) {
        this.#leaveOutRefused(['TYPE', key], key, reply);
        continue;
      }
      const type = reply.toString();
      if (isSequenceType(type) && this.#wouldBeEvicted(key)) {
        this.#leaveOut(key, `${type} under a bound of --evict with ",all", which would evict it`);
      } else if (type === 'string' || (isMarkedType(type) && this.#options.collections !== undefined)) {
        wanted.push({ key, type });
      } else {
        this.#leaveOut(key, type === 'none' ? VANISHED : `type ${type}`);
        if (isMarkedType(type)) this.#options.notices.addHint(COLLECTIONS_HINT);
      }
    }
    return wanted;
  }

  #wouldBeEvicted(key: Buffer): boolean {
    const { evictedPrefixes = [] } = this.#options.collections ?? {};
    return evictedPrefixes.some((prefix) => this.#storedKey(key).startsWith(prefix));
  }

  async #fittingAmong(
    keys: readonly TypedKey<MarkedType | 'string'>[],
  ): Promise<{ readonly small: readonly SizedKey[]; readonly large: readonly CountedCollection[] }> {
    const commands = keys.map(({ key, type }): RedisCommand => [LENGTH_COMMANDS[type], key]);
    const lengths = await this.#connection.pipeline(commands);
    const small: SizedKey[] = [];
    const collections: CountedCollection[] = [];
    for (const [index, { key, type }] of keys.entries()) {
      const length = lengths[index] as number | RedisRefusal;
      if (length instanceof RedisRefusal) this.#leaveOutRefused(commands[index]!, key, length);
      else if (type !== 'string') {
        collections.push({ key, type, memberCount: length, limit: this.#limitOf(key, type) });
      } else if (length > LIMITS.valueBytesMax) this.#leaveOut(key, VALUE_TOO_LARGE);
      else small.push({ key, type, sizeBytes: length });
    }
    const large: CountedCollection[] = [];
    for (const [index, plan] of (await planReads(this.#connection, collections)).entries()) {
      const collection = collections[index]!;
      const { key, type, memberCount } = collection;
      if (plan === 'too-large') this.#leaveOutTooLarge(key, type, memberCount);
      else if (plan === 'in-steps' || type === 'stream') large.push(collection);
      else small.push({ key, type, sizeBytes: plan });
    }
    return { small, large };
  }

  /**
   * Asks for each deadline before and after the value. If the two differ, another client has written the key
   * in between, and the value may not belong to the deadline. Such a key is read again.
   */
  async #read(keys: readonly TypedKey[], rereadsLeft = REREADS_MAX): Promise<readonly RedisEntry[]> {
    const askedAtMs = this.#options.clock.wallMs();
    const replies = await this.#connection.pipeline(
      keys.flatMap(({ key, type }): RedisCommand[] => [
        [this.#deadlineCommand, key],
        readCommand(key, type),
        [this.#deadlineCommand, key],
      ]),
    );
    const entries: RedisEntry[] = [];
    const changedKeys: TypedKey[] = [];
    for (const [index, { key, type }] of keys.entries()) {
      const [timeBefore, content, time] = replies.slice(3 * index, 3 * index + 3) as KeyReplies;
      if (content instanceof RedisRefusal) this.#leaveOutRefused(readCommand(key, type), key, content);
      else if (time instanceof RedisRefusal) this.#leaveOutRefused([this.#deadlineCommand, key], key, time);
      else if (content === null || (type !== 'string' && content.length === 0) || time === NO_KEY) {
        this.#leaveOut(key, VANISHED);
      } else if (rereadsLeft > 0 && !this.#isSameDeadline(timeBefore, time)) {
        changedKeys.push({ key, type });
      } else {
        const stored = this.#storedWhole({ key, type }, content);
        if (stored !== undefined) entries.push(this.#entryOf(key, stored, time, askedAtMs));
      }
    }
    if (changedKeys.length > 0) entries.push(...(await this.#read(changedKeys, rereadsLeft - 1)));
    return entries;
  }

  /** Other clients may write between the steps. Each member that exists during all of them is read. */
  async #readLarge(collection: CountedCollection<CollectionType>): Promise<readonly RedisEntry[]> {
    const { key, type, limit } = collection;
    const { members, sizeBytes } = await readInSteps(this.#connection, collection, limit.bytesMax);
    const askedAtMs = this.#options.clock.wallMs();
    const [length, time] = (await this.#connection.pipeline([
      [LENGTH_COMMANDS[type], key],
      [this.#deadlineCommand, key],
    ])) as [number | RedisRefusal, number | RedisRefusal];
    if (length instanceof RedisRefusal) this.#leaveOutRefused([LENGTH_COMMANDS[type], key], key, length);
    else if (time instanceof RedisRefusal) this.#leaveOutRefused([this.#deadlineCommand, key], key, time);
    else if (members.size === 0 || time === NO_KEY) this.#leaveOut(key, VANISHED);
    else if (sizeBytes > limit.bytesMax) this.#leaveOutTooLarge(key, type, length);
    else {
      const stored = this.#storedCollection(key, type, members);
      if (stored === undefined) return [];
      if (length !== members.size) this.#options.notices.add(CHANGED, shownKey(key));
      return [this.#entryOf(key, stored, time, askedAtMs)];
    }
    return [];
  }

  /** A stream whose groups can't be had is still copied, and the import names it. */
  async #groupsOf({ key, type }: TypedKey<SequenceType>): Promise<Groups> {
    const { collections, clock } = this.#options;
    if (type === 'list') return { whole: [] };
    if (collections?.allowsGroups !== true) return { whole: [], lossHint: OLD_NODES_HINT };
    try {
      return { whole: await new GroupReader(this.#connection, key, clock).read() };
    } catch (error) {
      if (!(error instanceof KeyRefused)) throw error;
      const hasChanged = /^(NOGROUP|WRONGTYPE|ERR no such key)/.test(error.message);
      return { whole: [], lossHint: hasChanged ? CHANGED_GROUPS_HINT : REFUSED_GROUPS_HINT };
    }
  }

  /** If the sequence is left out after all, the primary sweeps the leaves that went ahead. */
  async *#readSequence(
    collection: CountedCollection<SequenceType>,
    groups: Groups,
  ): AsyncGenerator<readonly RedisEntry[], void> {
    const { key, type, limit } = collection;
    const { headers, lines: groupLines } = layOutGroups(groups.whole);
    const reader = readerOf(this.#connection, key, type);
    const builder = new SequenceBuilder(type, limit);
    try {
      for await (const lines of stepsOf(reader, groupLines)) {
        const leaves = builder.append(lines, reader.lastId);
        if (builder.exceedsLimit && headers.length > 0) {
          return yield* this.#readSequence(collection, { whole: [], lossHint: LARGE_GROUPS_HINT });
        }
        if (builder.exceedsLimit) return this.#leaveOutSequence(key, type, builder);
        yield this.#entriesOfPages(key, leaves);
      }
      const end = await reader.end();
      const askedAtMs = this.#options.clock.wallMs();
      const time = (await ask(this.#connection, [this.#deadlineCommand, key])) as number;
      if (end === undefined || time === NO_KEY) return this.#leaveOut(key, VANISHED);
      const leaves = builder.append(
        [],
        end.lastId,
        headers.length > 0 ? { ...end.counts!, groups: headers } : undefined,
      );
      const stored = this.#rowOf(key, builder.stored);
      if (stored === undefined) return;
      this.#noteLosses(key, type, end, groups);
      yield [...this.#entriesOfPages(key, leaves), this.#entryOf(key, stored, time, askedAtMs)];
    } catch (error) {
      if (!(error instanceof KeyRefused)) throw error;
      this.#leaveOutRefused(error.command, key, error.refusal);
    }
  }

  #entriesOfPages(key: Buffer, pages: Pages): readonly RedisEntry[] {
    return [...pages].map(([id, page]) => ({
      key: pageKeyOf(this.#storedKey(key), id),
      value: Buffer.from(page, 'latin1'),
      expiresAtMs: undefined,
    }));
  }

  #noteLosses(key: Buffer, type: SequenceType, { hasChanged, hasGroups }: SequenceEnd, groups: Groups): void {
    const { notices } = this.#options;
    if (hasChanged) notices.add(CHANGED, shownKey(key));
    if (hasChanged && type === 'list') notices.addHint(CHANGED_LIST_HINT);
    if (hasGroups !== true || groups.whole.length > 0) return;
    notices.add('copied without their consumer groups', shownKey(key), Infinity);
    notices.addHint(groups.lossHint ?? CHANGED_GROUPS_HINT);
  }

  /** Takes the reply of `readCommand`. Returns undefined for a key that is left out. */
  #storedWhole({ key, type }: TypedKey, content: Buffer | Buffer[]): StoredContent | undefined {
    if (type === 'string') return this.#storedString(key, content as Buffer);
    if (type !== 'list') return this.#storedCollection(key, type, membersOf(type, content as Buffer[]));
    const builder = new SequenceBuilder(type, this.#limitOf(key, type));
    // The first append returns no leaf.
    builder.append(linesOfList(content as Buffer[]));
    if (!builder.exceedsLimit) return this.#rowOf(key, builder.stored);
    this.#leaveOutSequence(key, type, builder);
    return undefined;
  }

  /** Returns undefined for a string that is left out. */
  #storedString(key: Buffer, content: Buffer): StoredContent | undefined {
    // Only a string that begins with the mark changes, so no other needs a copy.
    const hasMark = content.toString('latin1', 0, COLLECTION_MARK.length) === COLLECTION_MARK;
    const value = hasMark ? Buffer.from(encodeString(content.toString('latin1')), 'latin1') : content;
    return this.#rowOf(key, { value });
  }

  /** Returns undefined for a collection that is left out. */
  #storedCollection(key: Buffer, type: CollectionType, members: Members): StoredContent | undefined {
    const written = storedCollection(type, members, this.#limitOf(key, type));
    if (written !== undefined) {
      return this.#rowOf(key, { value: Buffer.from(written.value, 'latin1'), pages: written.pages });
    }
    this.#leaveOutTooLarge(key, type, members.size);
    return undefined;
  }

  /** Applies the gateway's layout. Returns undefined for a value that is then too large, and is left out. */
  #rowOf(key: Buffer, content: StoredContent): StoredContent | undefined {
    const name = latin1Of(key);
    const value =
      this.#layout?.isOrdinary(name) === false
        ? Buffer.from(this.#layout.storedValue(name, latin1Of(content.value)))
        : content.value;
    if (value.length <= LIMITS.valueBytesMax) return { ...content, value };
    this.#leaveOut(key, VALUE_TOO_LARGE);
    return undefined;
  }

  #entryOf(key: Buffer, stored: StoredContent, time: number, askedAtMs: number): RedisEntry {
    return {
      key: this.#storedKey(key),
      ...stored,
      expiresAtMs: this.#deadlineOf(key, time, askedAtMs),
    };
  }

  #storedKey(key: Buffer): string {
    return this.#layout?.storedKey(latin1Of(key)) ?? this.#options.addedPrefix + key.toString();
  }

  #limitOf(key: Buffer, type: MarkedType): CollectionLimit {
    return limitOf(key, type, this.#options.addedPrefix, this.#options.collections!);
  }

  #isSameDeadline(before: number | RedisRefusal, after: number): boolean {
    if (before instanceof RedisRefusal) return false;
    const isCountingDown = this.#deadlineCommand === 'PTTL' && before >= 0 && after >= 0;
    return isCountingDown ? Math.abs(before - after) <= PTTL_TOLERANCE_MS : before === after;
  }

  #deadlineOf(key: Buffer, time: number, askedAtMs: number): number | undefined {
    if (time === NO_DEADLINE) return undefined;
    const deadlineMs = this.#deadlineCommand === 'PTTL' ? askedAtMs + time : time;
    if (deadlineMs <= DEADLINE_MS_MAX) return deadlineMs;
    this.#options.notices.add('made permanent, deadline after the year 9999', shownKey(key));
    return undefined;
  }

  /** @throws RedisError unless the refusal concerns this key alone. */
  #leaveOutRefused(command: RedisCommand, key: Buffer, refusal: RedisRefusal): void {
    if (refusal.message.startsWith('WRONGTYPE')) {
      this.#leaveOut(key, 'changed to another type during the import');
    } else if (isForbiddenKey(command, refusal)) {
      this.#leaveOut(key, 'no permission in Redis');
    } else {
      throw this.#connection.errorOf(command, refusal);
    }
  }

  #leaveOutSequence(key: Buffer, type: SequenceType, builder: SequenceBuilder): void {
    if (builder.hasOversizedMember) this.#leaveOut(key, `${type} with a ${VALUE_TOO_LARGE}`);
    else this.#leaveOutTooLarge(key, type, builder.memberCount);
  }

  #leaveOutTooLarge(key: Buffer, type: MarkedType, memberCount: number): void {
    const { notices, collections } = this.#options;
    const { collectionBytes } = COMMAND_LIMITS;
    const { bytesMax, membersMax, mayHavePages } = this.#limitOf(key, type);
    if (memberCount > membersMax) return this.#leaveOut(key, `${type} with more than ${membersMax} members`);
    const detail = collections!.allowsPages && !mayHavePages ? ' under a key too long for pages' : '';
    this.#leaveOut(key, `${type} larger than ${readableBytes(bytesMax)}${detail}`);
    if (!collections!.allowsPages) notices.addHint(UPGRADE_HINT);
    if (bytesMax < (mayHavePages ? collectionBytes : LIMITS.valueBytesMax)) notices.addHint(SIZE_HINT);
  }

  #leaveOut(key: Buffer, reason: string): void {
    this.#options.notices.addLeftOut(reason, shownKey(key));
  }
}

/** A user who may not read lists or streams can still import all other keys. */
function isForbiddenKey([name]: RedisCommand, { message }: RedisRefusal): boolean {
  return SEQUENCE_COMMANDS.has(name)
    ? message.startsWith('NOPERM')
    : /^NOPERM .*permissions to access/.test(message);
}

function isMarkedType(type: string): type is MarkedType {
  return isSequenceType(type) || COLLECTION_TYPES.some((known) => known === type);
}

/** One command reads a whole collection, so that its members belong to one moment. */
function readCommand(key: Buffer, type: KeyType): RedisCommand {
  if (type === 'list') return ['LRANGE', key, '0', '-1'];
  return type === 'zset' ? ['ZRANGE', key, '0', '-1', 'WITHSCORES'] : [READ_COMMANDS[type], key];
}

/** Yields the sorted names, `PAGE_KEYS` at a time. A name that SCAN has returned twice comes once. */
function* pagesOfNames(sort: ExternalSort): Generator<readonly Buffer[], void> {
  let page: Buffer[] = [];
  for (const { value: name } of sort.sorted()) {
    if (page.at(-1)?.equals(name) === true) continue;
    if (page.length === PAGE_KEYS) {
      yield page;
      page = [];
    }
    page.push(name);
  }
  if (page.length > 0) yield page;
}

/** Splits keys into groups of at most `GROUP_BYTES_MAX`. Without keys, it yields one empty group. */
function* groupedBySize(keys: readonly SizedKey[]): Generator<readonly TypedKey[], void> {
  let group: TypedKey[] = [];
  let groupBytes = 0;
  for (const { key, type, sizeBytes } of keys) {
    if (group.length > 0 && groupBytes + sizeBytes > GROUP_BYTES_MAX) {
      yield group;
      group = [];
      groupBytes = 0;
    }
    group.push({ key, type });
    groupBytes += sizeBytes;
  }
  yield group;
}

/** Quotes the start of a key. A key that is not text gets `\xNN` escapes, as in redis-cli. */
function shownKey(bytes: Buffer): string {
  const start = bytes.subarray(0, SHOWN_KEY_BYTES_MAX);
  const text = isUtf8(bytes) ? start.toString() : start.toString('latin1').replaceAll(/[^ -~]/g, hexEscaped);
  return `"${text}${start.length < bytes.length ? '…' : ''}"`;
}

function hexEscaped(character: string): string {
  return `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
}
