/** A sorted set that only gains members, as a tag of Laravel's cache does. One client writes it. */
import assert from 'node:assert/strict';
import { createHash, randomInt } from 'node:crypto';
import type { Redis } from 'ioredis';
import type { Tally } from './tally.ts';

const KEY = 'tag:products:entries';
/** With so many members, the tag has pages from the start. */
const MEMBERS_AT_FIRST = 3_000;
/** A member with its score, in its stored form. */
const MEMBER_BYTES = 70;
const MEASURED_WRITE_COUNT = 50;

export class GrowingTag {
  readonly #tally: Tally;
  /** The tag holds the members with lower numbers. A write that has failed is repeated. */
  #count = 0;

  constructor(tally: Tally) {
    this.#tally = tally;
  }

  get memberCount(): number {
    return this.#count;
  }

  get sizeBytes(): number {
    return this.#count * MEMBER_BYTES;
  }

  async fill(redis: Redis): Promise<void> {
    await redis.zadd(KEY, ...numbersBelow(MEMBERS_AT_FIRST).flatMap((number) => [number, memberOf(number)]));
    this.#count = MEMBERS_AT_FIRST;
  }

  /** Adds a member, and reads an earlier one. */
  async visit(redis: Redis): Promise<void> {
    if ((await this.#tally.write(this.#add(redis))) === undefined) return;
    const number = randomInt(this.#count);
    const score = await this.#tally.read(redis.zscore(KEY, memberOf(number)));
    if (score === undefined || score === String(number)) return;
    this.#tally.noteWrongReply(`member ${number} of the tag has the score ${score}`);
  }

  /** Returns the bytes of log that a new member costs on average. No other client may write meanwhile. */
  async measureWrite(redis: Redis, writtenLogBytes: () => Promise<number>): Promise<number> {
    const bytesBefore = await writtenLogBytes();
    for (let count = 0; count < MEASURED_WRITE_COUNT; count += 1) await this.#add(redis);
    return ((await writtenLogBytes()) - bytesBefore) / MEASURED_WRITE_COUNT;
  }

  async checkMembers(redis: Redis): Promise<void> {
    // The last write may have failed with an unknown outcome.
    await this.#add(redis);
    const expected = numbersBelow(this.#count).flatMap((number) => [memberOf(number), String(number)]);
    assert.deepEqual(await redis.zrange(KEY, '0', '-1', 'WITHSCORES'), expected);
  }

  async #add(redis: Redis): Promise<true> {
    await redis.zadd(KEY, this.#count, memberOf(this.#count));
    this.#count += 1;
    return true;
  }
}

function memberOf(number: number): string {
  return `${createHash('sha1').update(String(number)).digest('hex')}:product:${number}`;
}

function numbersBelow(count: number): number[] {
  return Array.from({ length: count }, (_, number) => number);
}
