/**
 * Reads the string keys of one Redis server, a page of SCAN at a time:
 *
 *   SCAN ─▶ TYPE ─▶ STRLEN ─▶ GET and PEXPIRETIME, for a few megabytes at a time
 *
 * Each step is one round trip, and drops the keys that Shiplog can't store. So Redis never has to send a value
 * that is too large. Other clients may change or delete a key between any two steps.
 */
import { isUtf8 } from 'node:buffer';
import { LIMITS, MIB } from '../../../base/limits.ts';
import { readableBytes } from '../../../base/readable-units.ts';
import type { Clock } from '../../../env/time/clock.ts';
import type { ImportNotices } from '../import-choices.ts';
import { type RedisCommand, type RedisConnection, RedisRefusal } from './redis-connection.ts';

export interface RedisEntry {
  /** The key as Shiplog will store it. */
  readonly key: string;
  readonly value: Buffer;
  readonly expiresAtMs: number | undefined;
}

export interface RedisScanOptions {
  /** Selects keys, in the syntax of SCAN's MATCH. */
  readonly pattern: string;
  /** Goes in front of each key. */
  readonly addedPrefix: string;
  readonly notices: ImportNotices;
  readonly clock: Clock;
}

interface SizedKey {
  readonly key: string;
  readonly sizeBytes: number;
}

type KeyReplies = [
  timeBefore: number | RedisRefusal,
  value: Buffer | null | RedisRefusal,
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

const VANISHED = 'expired or deleted during the import';
const KEY_TOO_LONG = `key longer than ${LIMITS.keyBytesMax} bytes`;
const VALUE_TOO_LARGE = `value larger than ${readableBytes(LIMITS.valueBytesMax)}`;

export class RedisScan {
  readonly #connection: RedisConnection;
  readonly #options: RedisScanOptions;
  #deadlineCommand: 'PEXPIRETIME' | 'PTTL' = 'PEXPIRETIME';

  constructor(connection: RedisConnection, options: RedisScanOptions) {
    this.#connection = connection;
    this.#options = options;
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
      const strings = await this.#stringsAmong(this.#validKeysAmong(names));
      for (const keys of groupedBySize(await this.#fittingAmong(strings))) yield await this.#read(keys);
    } while (cursor !== '0');
  }

  /** Redis before 7.0 lacks PEXPIRETIME, and tells only the time that is left. */
  async #chooseDeadlineCommand(): Promise<void> {
    const reply = await this.#connection.tryCall(['PEXPIRETIME', 'any key']);
    if (reply instanceof RedisRefusal && reply.message.includes('unknown command')) {
      this.#deadlineCommand = 'PTTL';
    }
  }

  #validKeysAmong(names: readonly Buffer[]): readonly string[] {
    const addedBytes = Buffer.byteLength(this.#options.addedPrefix);
    const keys: string[] = [];
    for (const name of names) {
      const sizeBytes = addedBytes + name.length;
      if (!isUtf8(name)) this.#leaveOut(name, 'key that is not UTF-8 text');
      else if (sizeBytes === 0) this.#leaveOut(name, 'empty key');
      else if (sizeBytes > LIMITS.keyBytesMax) this.#leaveOut(name, KEY_TOO_LONG);
      else keys.push(name.toString());
    }
    return keys;
  }

  async #stringsAmong(keys: readonly string[]): Promise<readonly string[]> {
    const types = await this.#connection.pipeline(keys.map((key) => ['TYPE', key]));
    const strings: string[] = [];
    for (const [index, key] of keys.entries()) {
      const reply = types[index] as Buffer | RedisRefusal;
      if (reply instanceof RedisRefusal) {
        this.#leaveOutRefused(['TYPE', key], key, reply);
        continue;
      }
      const type = reply.toString();
      if (type === 'string') strings.push(key);
      else this.#leaveOut(key, type === 'none' ? VANISHED : `type ${type}`);
    }
    return strings;
  }

  async #fittingAmong(keys: readonly string[]): Promise<readonly SizedKey[]> {
    const sizes = await this.#connection.pipeline(keys.map((key) => ['STRLEN', key]));
    const fitting: SizedKey[] = [];
    for (const [index, key] of keys.entries()) {
      const reply = sizes[index] as number | RedisRefusal;
      if (reply instanceof RedisRefusal) this.#leaveOutRefused(['STRLEN', key], key, reply);
      else if (reply > LIMITS.valueBytesMax) this.#leaveOut(key, VALUE_TOO_LARGE);
      else fitting.push({ key, sizeBytes: reply });
    }
    return fitting;
  }

  /**
   * Asks for each deadline before and after the value. If the two differ, another client has written the key
   * in between, and the value may not belong to the deadline. Such a key is read again.
   */
  async #read(keys: readonly string[], rereadsLeft = REREADS_MAX): Promise<readonly RedisEntry[]> {
    const askedAtMs = this.#options.clock.wallMs();
    const replies = await this.#connection.pipeline(
      keys.flatMap((key): RedisCommand[] => [
        [this.#deadlineCommand, key],
        ['GET', key],
        [this.#deadlineCommand, key],
      ]),
    );
    const entries: RedisEntry[] = [];
    const changedKeys: string[] = [];
    for (const [index, key] of keys.entries()) {
      const [timeBefore, value, time] = replies.slice(3 * index, 3 * index + 3) as KeyReplies;
      if (value instanceof RedisRefusal) this.#leaveOutRefused(['GET', key], key, value);
      else if (time instanceof RedisRefusal) this.#leaveOutRefused([this.#deadlineCommand, key], key, time);
      else if (value === null || time === NO_KEY) this.#leaveOut(key, VANISHED);
      else if (value.length > LIMITS.valueBytesMax) this.#leaveOut(key, VALUE_TOO_LARGE);
      else if (rereadsLeft > 0 && !this.#isSameDeadline(timeBefore, time)) changedKeys.push(key);
      else {
        const expiresAtMs = this.#deadlineOf(key, time, askedAtMs);
        entries.push({ key: this.#options.addedPrefix + key, value, expiresAtMs });
      }
    }
    if (changedKeys.length > 0) entries.push(...(await this.#read(changedKeys, rereadsLeft - 1)));
    return entries;
  }

  #isSameDeadline(before: number | RedisRefusal, after: number): boolean {
    if (before instanceof RedisRefusal) return false;
    const isCountingDown = this.#deadlineCommand === 'PTTL' && before >= 0 && after >= 0;
    return isCountingDown ? Math.abs(before - after) <= PTTL_TOLERANCE_MS : before === after;
  }

  #deadlineOf(key: string, time: number, askedAtMs: number): number | undefined {
    if (time === NO_DEADLINE) return undefined;
    const deadlineMs = this.#deadlineCommand === 'PTTL' ? askedAtMs + time : time;
    if (deadlineMs <= DEADLINE_MS_MAX) return deadlineMs;
    this.#options.notices.add('made permanent, deadline after the year 9999', shownKey(key));
    return undefined;
  }

  /** @throws RedisError unless the refusal concerns this key alone. */
  #leaveOutRefused(command: RedisCommand, key: string, refusal: RedisRefusal): void {
    if (refusal.message.startsWith('WRONGTYPE')) {
      this.#leaveOut(key, 'changed to another type during the import');
    } else if (/^NOPERM .*permissions to access/.test(refusal.message)) {
      this.#leaveOut(key, 'no permission in Redis');
    } else {
      throw this.#connection.errorOf(command, refusal);
    }
  }

  #leaveOut(key: string | Buffer, reason: string): void {
    this.#options.notices.addLeftOut(reason, shownKey(key));
  }
}

/** Splits keys into groups of at most `GROUP_BYTES_MAX`. Without keys, it yields one empty group. */
function* groupedBySize(keys: readonly SizedKey[]): Generator<readonly string[], void> {
  let group: string[] = [];
  let groupBytes = 0;
  for (const { key, sizeBytes } of keys) {
    if (group.length > 0 && groupBytes + sizeBytes > GROUP_BYTES_MAX) {
      yield group;
      group = [];
      groupBytes = 0;
    }
    group.push(key);
    groupBytes += sizeBytes;
  }
  yield group;
}

/** Quotes the start of a key. A key that is not text gets `\xNN` escapes, as in redis-cli. */
function shownKey(key: string | Buffer): string {
  const bytes = typeof key === 'string' ? Buffer.from(key) : key;
  const start = bytes.subarray(0, SHOWN_KEY_BYTES_MAX);
  const text = isUtf8(bytes) ? start.toString() : start.toString('latin1').replaceAll(/[^ -~]/g, hexEscaped);
  return `"${text}${start.length < bytes.length ? '…' : ''}"`;
}

function hexEscaped(character: string): string {
  return `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
}
