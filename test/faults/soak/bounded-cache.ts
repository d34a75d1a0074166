/** A cache in database 1, which the load overfills all the time, and the keys that eviction must spare. */
import assert from 'node:assert/strict';
import { createHash, randomInt } from 'node:crypto';
import type { Redis } from 'ioredis';
import { MIB } from '../../../lib/base/limits.ts';
import type { Tally } from './tally.ts';

export const CACHE_DATABASE = 1;
export const CACHE_PREFIX = `redis/${CACHE_DATABASE}/`;
export const CACHE_BOUND_BYTES = MIB;

const VALUE_BYTES = 1_000;
const CAPACITY = Math.ceil(CACHE_BOUND_BYTES / VALUE_BYTES);
/** Eviction spares the keys that expire within five minutes. */
const TTL_SECONDS = 7 * 86_400;
const BYSTANDERS_PER_DATABASE = 50;
/**
 * The bystanders are older than every entry, so a wrong eviction would take them first. The prefix of database
 * 10 differs least from the cache's. Within the cache, the keys without a TTL must stay.
 */
const BYSTANDER_DATABASES = [0, CACHE_DATABASE, 10];
export const BYSTANDERS_OUTSIDE_COUNT = BYSTANDERS_PER_DATABASE * (BYSTANDER_DATABASES.length - 1);

export class BoundedCache {
  readonly #tally: Tally;
  /** The number of the next entry. It advances when a write is acknowledged, so no entry is left out. */
  #next = 0;

  constructor(tally: Tally) {
    this.#tally = tally;
  }

  /** Writes the bystanders, and then more entries than fit. */
  async fill(redis: Redis): Promise<void> {
    await forEachBystander(redis, (key, database) =>
      database === CACHE_DATABASE ? redis.set(key, key) : redis.set(key, key, 'EX', TTL_SECONDS),
    );
    await redis.select(CACHE_DATABASE);
    await Promise.all(Array.from({ length: CAPACITY }, (_, number) => writeEntry(redis, number)));
    this.#next = CAPACITY;
    await redis.select(0);
  }

  /** Adds an entry and reads an earlier one. The oldest entries go first, so the newer half must be there. */
  async visit(redis: Redis): Promise<void> {
    if ((await this.#tally.write(writeEntry(redis, this.#next))) !== undefined) this.#next += 1;
    const age = 1 + randomInt(CAPACITY);
    const number = this.#next - age;
    const found = await this.#tally.read(redis.get(`entry:${number}`));
    if (found === undefined || found === valueOf(number) || (found === null && age > CAPACITY / 2)) return;
    this.#tally.noteWrongReply(`entry:${number} is ${found === null ? 'gone' : 'wrong'} after ${age} writes`);
  }

  async checkBystanders(redis: Redis): Promise<void> {
    await forEachBystander(redis, async (key, database) =>
      assert.equal(await redis.get(key), key, `${key} of database ${database} is lost`),
    );
  }
}

async function forEachBystander(
  redis: Redis,
  act: (key: string, database: number) => Promise<unknown>,
): Promise<void> {
  const keys = Array.from({ length: BYSTANDERS_PER_DATABASE }, (_, index) => `bystander:${index}`);
  for (const database of BYSTANDER_DATABASES) {
    await redis.select(database);
    await Promise.all(keys.map((key) => act(key, database)));
  }
  await redis.select(0);
}

function writeEntry(redis: Redis, number: number): Promise<unknown> {
  return redis.set(`entry:${number}`, valueOf(number), 'EX', TTL_SECONDS);
}

/** The value follows from the number, so the client keeps nothing. */
function valueOf(number: number): string {
  const hash = createHash('shake128', { outputLength: (VALUE_BYTES * 3) / 4 });
  return hash.update(String(number)).digest('base64');
}
