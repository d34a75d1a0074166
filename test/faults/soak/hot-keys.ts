/**
 * Keys that both gateways read all the time and that seldom change, so they lie in the near caches. Each is a
 * counter, whose value only rises, even if a failed write lands late.
 */
import { randomInt } from 'node:crypto';
import type { Redis } from 'ioredis';
import type { Tally } from './tally.ts';

export const HOT_KEY_COUNT = 10;

interface HotKey {
  readonly name: string;
  /** The highest value that any reply has shown. A read that begins later must not show less. */
  seen: number;
  sentCount: number;
}

export class HotKeys {
  readCount = 0;
  readonly #tally: Tally;
  readonly #keys: readonly HotKey[] = Array.from({ length: HOT_KEY_COUNT }, (_, index) => ({
    name: `hot:${index}`,
    seen: 0,
    sentCount: 0,
  }));

  constructor(tally: Tally) {
    this.#tally = tally;
  }

  async fill(redis: Redis): Promise<void> {
    await Promise.all(this.#keys.map(({ name }) => redis.set(name, 0)));
  }

  /** Writes a key through one gateway, and reads it through all of them at once, when a stale copy is likeliest. */
  async write(clients: readonly Redis[]): Promise<void> {
    const key = this.#anyKey();
    key.sentCount += 1;
    const value = await this.#tally.write(clients[randomInt(clients.length)]!.incr(key.name));
    key.seen = Math.max(key.seen, value ?? 0);
    await Promise.all(clients.map((redis) => this.read(redis, key)));
  }

  async read(redis: Redis, key = this.#anyKey()): Promise<void> {
    const valueMin = key.seen;
    const reply = await this.#tally.read(redis.get(key.name));
    if (reply === undefined) return;
    this.readCount += 1;
    const value = Number(reply ?? Number.NaN);
    if (value >= valueMin && value <= key.sentCount) key.seen = Math.max(key.seen, value);
    else this.#tally.noteWrongReply(`${key.name} is ${reply}, expected ${valueMin} to ${key.sentCount}`);
  }

  #anyKey(): HotKey {
    return this.#keys[randomInt(HOT_KEY_COUNT)]!;
  }
}
