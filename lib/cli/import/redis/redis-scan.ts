/**
 * Reads the keys of one Redis server, a page of SCAN at a time:
 *
 *   SCAN ─▶ TYPE ─▶ STRLEN ─▶ GET and PEXPIRETIME, for a few megabytes at a time
 *
 * A hash, set or sorted set takes the same steps with the commands of its type, and is also measured. A large one is
 * read alone, with the SCAN of its type.
 * Each step is one round trip, and drops the keys that Shiplog can't store. So Redis never has to send a value
 * that is too large. Other clients may change or delete a key between any two steps.
 */
import { isUtf8 } from 'node:buffer';
import { LIMITS, MIB } from '../../../base/limits.ts';
import { readableBytes } from '../../../base/readable-units.ts';
import type { Clock } from '../../../env/time/clock.ts';
import { COLLECTION_MARK, COLLECTION_TYPES, type CollectionType } from '../../../protocol/collection-mark.ts';
import { type Members, encodeString } from '../../../evaluator/stored/stored-value.ts';
import { COMMAND_LIMITS } from '../../../evaluator/limits.ts';
import type { Bytes } from '../../../evaluator/resp/reply.ts';
import { KeyLayout, isDatabasePrefix, latin1Of } from '../../../evaluator/stored/key-layout.ts';
import type { ImportNotices } from '../import-choices.ts';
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

export interface RedisEntry {
  /** The key as Shiplog will store it. */
  readonly key: string;
  readonly value: Buffer;
  readonly expiresAtMs: number | undefined;
  /** The pages of a collection, by their ids. If there are any, `value` is their head. */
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
}

type KeyType = CollectionType | 'string';

interface TypedKey {
  readonly key: Buffer;
  readonly type: KeyType;
}

interface SizedKey extends TypedKey {
  readonly sizeBytes: number;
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
const LENGTH_COMMANDS = { string: 'STRLEN', hash: 'HLEN', set: 'SCARD', zset: 'ZCARD' } as const;
const READ_COMMANDS = { string: 'GET', hash: 'HGETALL', set: 'SMEMBERS' } as const;

const COLLECTIONS_HINT = 'To copy hashes, sets and sorted sets for the Redis gateway, add --collections.';
const SIZE_HINT = 'To copy larger collections, raise --collection-size, both here and for the gateway.';
const UPGRADE_HINT =
  'Larger collections need pages, which this cluster allows after `shiplog upgrade finish`.';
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
    let cursor = '0';
    do {
      const scan = ['SCAN', cursor, 'MATCH', this.#options.pattern, 'COUNT', String(PAGE_KEYS)] as const;
      const [next, names] = (await this.#connection.call(scan)) as [Buffer, Buffer[]];
      cursor = next.toString();
      const wanted = await this.#wantedAmong(this.#validKeysAmong(names));
      const { small, large } = await this.#fittingAmong(wanted);
      for (const keys of groupedBySize(small)) yield await this.#read(keys);
      for (const collection of large) yield await this.#readLarge(collection);
    } while (cursor !== '0');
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

  async #wantedAmong(keys: readonly Buffer[]): Promise<readonly TypedKey[]> {
    const types = await this.#connection.pipeline(keys.map((key) => ['TYPE', key]));
    const wanted: TypedKey[] = [];
    for (const [index, key] of keys.entries()) {
      const reply = types[index] as Buffer | RedisRefusal;
      if (reply instanceof RedisRefusal) {
        this.#leaveOutRefused(['TYPE', key], key, reply);
        continue;
      }
      const type = reply.toString();
      if (type === 'string' || (isCollectionType(type) && this.#options.collections !== undefined)) {
        wanted.push({ key, type });
        continue;
      }
      this.#leaveOut(key, type === 'none' ? VANISHED : `type ${type}`);
      if (isCollectionType(type)) this.#options.notices.addHint(COLLECTIONS_HINT);
    }
    return wanted;
  }

  async #fittingAmong(
    keys: readonly TypedKey[],
  ): Promise<{ readonly small: readonly SizedKey[]; readonly large: readonly CountedCollection[] }> {
    const commands = keys.map(({ key, type }): RedisCommand => [LENGTH_COMMANDS[type], key]);
    const lengths = await this.#connection.pipeline(commands);
    const small: SizedKey[] = [];
    const collections: CountedCollection[] = [];
    for (const [index, { key, type }] of keys.entries()) {
      const length = lengths[index] as number | RedisRefusal;
      if (length instanceof RedisRefusal) this.#leaveOutRefused(commands[index]!, key, length);
      else if (type !== 'string') {
        collections.push({ key, type, memberCount: length, limit: this.#limitOf(key) });
      } else if (length > LIMITS.valueBytesMax) this.#leaveOut(key, VALUE_TOO_LARGE);
      else small.push({ key, type, sizeBytes: length });
    }
    const large: CountedCollection[] = [];
    for (const [index, plan] of (await planReads(this.#connection, collections)).entries()) {
      const collection = collections[index]!;
      const { key, type, memberCount } = collection;
      if (plan === 'too-large') this.#leaveOutTooLarge(key, type, memberCount);
      else if (plan === 'in-steps') large.push(collection);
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
        const stored =
          type === 'string'
            ? this.#storedString(key, content as Buffer)
            : this.#storedCollection(key, type, membersOf(type, content as Buffer[]));
        if (stored !== undefined) entries.push(this.#entryOf(key, stored, time, askedAtMs));
      }
    }
    if (changedKeys.length > 0) entries.push(...(await this.#read(changedKeys, rereadsLeft - 1)));
    return entries;
  }

  /** Other clients may write between the steps. Each member that exists during all of them is read. */
  async #readLarge(collection: CountedCollection): Promise<readonly RedisEntry[]> {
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
      if (length !== members.size) {
        this.#options.notices.add('changed while it was read in steps', shownKey(key));
      }
      return [this.#entryOf(key, stored, time, askedAtMs)];
    }
    return [];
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
    const written = storedCollection(type, members, this.#limitOf(key));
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
      key: this.#layout?.storedKey(latin1Of(key)) ?? this.#options.addedPrefix + key.toString(),
      ...stored,
      expiresAtMs: this.#deadlineOf(key, time, askedAtMs),
    };
  }

  #limitOf(key: Buffer): CollectionLimit {
    return limitOf(key, this.#options.addedPrefix, this.#options.collections!);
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
    } else if (/^NOPERM .*permissions to access/.test(refusal.message)) {
      this.#leaveOut(key, 'no permission in Redis');
    } else {
      throw this.#connection.errorOf(command, refusal);
    }
  }

  #leaveOutTooLarge(key: Buffer, type: CollectionType, memberCount: number): void {
    const { notices, collections } = this.#options;
    const { collectionBytes, collectionMembersMax } = COMMAND_LIMITS;
    if (memberCount > collectionMembersMax) {
      return this.#leaveOut(key, `${type} with more than ${collectionMembersMax} members`);
    }
    const { bytesMax, mayHavePages } = this.#limitOf(key);
    const detail = collections!.allowsPages && !mayHavePages ? ' under a key too long for pages' : '';
    this.#leaveOut(key, `${type} larger than ${readableBytes(bytesMax)}${detail}`);
    if (!collections!.allowsPages) notices.addHint(UPGRADE_HINT);
    if (bytesMax < (mayHavePages ? collectionBytes : LIMITS.valueBytesMax)) notices.addHint(SIZE_HINT);
  }

  #leaveOut(key: Buffer, reason: string): void {
    this.#options.notices.addLeftOut(reason, shownKey(key));
  }
}

function isCollectionType(type: string): type is CollectionType {
  return COLLECTION_TYPES.some((known) => known === type);
}

/** One command reads a whole collection, so that its members belong to one moment. */
function readCommand(key: Buffer, type: KeyType): RedisCommand {
  return type === 'zset' ? ['ZRANGE', key, '0', '-1', 'WITHSCORES'] : [READ_COMMANDS[type], key];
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
