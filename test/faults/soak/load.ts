/** The paced load of the applications. All clients are ioredis, with its default timeouts and retries. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { BYSTANDERS_OUTSIDE_COUNT, BoundedCache, CACHE_DATABASE } from './bounded-cache.ts';
import { Counter } from './counter.ts';
import { GrowingTag } from './growing-tag.ts';
import { HOT_KEY_COUNT, HotKeys } from './hot-keys.ts';
import { useLock } from './lock.ts';
import { Sessions } from './sessions.ts';
import type { Tally } from './tally.ts';

const SESSION_CLIENT_COUNT = 18;
const INTERVAL_MS = 100;
const LOCK_INTERVAL_MS = 1_000;
const TAG_INTERVAL_MS = 500;
const HOT_WRITE_INTERVAL_MS = 1_000;
/** A client of sessions connects anew, to either gateway, after this many visits on average. */
const VISITS_PER_CONNECTION = 100;

export class Load {
  readonly cache: BoundedCache;
  readonly tag: GrowingTag;
  readonly hotKeys: HotKeys;
  readonly #sockets: readonly string[];
  readonly #tally: Tally;
  readonly #sessions: readonly Sessions[];
  readonly #counter: Counter;
  #clients: readonly Promise<void>[] = [];
  #isStopping = false;
  #longestPauseMs = 0;
  /** When each gateway has last acknowledged an increment, by its socket. */
  readonly #acknowledgedAtMs = new Map<string, number>();

  constructor(sockets: readonly string[], tally: Tally) {
    this.#sockets = sockets;
    this.#tally = tally;
    this.#sessions = Array.from({ length: SESSION_CLIENT_COUNT }, () => new Sessions(tally));
    this.#counter = new Counter('counter', tally);
    this.cache = new BoundedCache(tally);
    this.tag = new GrowingTag(tally);
    this.hotKeys = new HotKeys(tally);
  }

  /** Writes the keys that are there from the start. */
  fill(): Promise<void> {
    return this.withClient(async (redis) => {
      await this.cache.fill(redis);
      await this.tag.fill(redis);
      await this.hotKeys.fill(redis);
    });
  }

  /** Lends a connection, to either gateway unless a socket is given. */
  async withClient<Result>(use: (redis: Redis) => Promise<Result>, socket?: string): Promise<Result> {
    const redis = this.#connect(socket);
    try {
      return await use(redis);
    } finally {
      redis.disconnect();
    }
  }

  start(): void {
    const sockets = this.#sockets;
    this.#clients = [
      this.#runOnAll(INTERVAL_MS, (clients) => this.cache.visit(anyOf(clients)), CACHE_DATABASE),
      this.#runOnAll(TAG_INTERVAL_MS, (clients) => this.tag.visit(anyOf(clients))),
      this.#runOnAll(HOT_WRITE_INTERVAL_MS, (clients) => this.hotKeys.write(clients)),
      ...sockets.map((socket) =>
        this.withClient((redis) => this.#repeat(INTERVAL_MS, () => this.hotKeys.read(redis)), socket),
      ),
      ...this.#sessions.map((sessions) => this.#runSessions(sessions)),
      ...sockets.map((socket) => this.#runCounter(socket)),
      ...sockets.map((socket) => this.#runLock(socket)),
    ];
  }

  /** Returns whether every gateway has acknowledged a write after a time of `performance.now()`. */
  hasWrittenSince(sinceMs: number): boolean {
    return this.#sockets.every((socket) => (this.#acknowledgedAtMs.get(socket) ?? 0) > sinceMs);
  }

  /** Returns the longest time between two acknowledged increments of one gateway since the previous call. */
  takeLongestPauseMs(): number {
    const pauseMs = this.#longestPauseMs;
    this.#longestPauseMs = 0;
    return pauseMs;
  }

  /** Stops the load, and reads its keys a last time. Returns the number of lasting keys outside the cache. */
  async finish(): Promise<number> {
    this.#isStopping = true;
    await Promise.all(this.#clients);
    const redis = this.#connect();
    await this.#counter.check(redis);
    const sessionCounts = await Promise.all(this.#sessions.map((sessions) => sessions.keepActive(redis)));
    redis.disconnect();
    const counterAndTagCount = 2;
    const otherCount = counterAndTagCount + HOT_KEY_COUNT + BYSTANDERS_OUTSIDE_COUNT;
    return sessionCounts.reduce((sum, count) => sum + count, otherCount);
  }

  /** Repeats a step that gets one connection to each gateway. */
  async #runOnAll(
    intervalMs: number,
    step: (clients: readonly Redis[]) => Promise<void>,
    db = 0,
  ): Promise<void> {
    const clients = this.#sockets.map((socket) => this.#connect(socket, db));
    await this.#repeat(intervalMs, () => step(clients));
    for (const redis of clients) redis.disconnect();
  }

  async #runSessions(sessions: Sessions): Promise<void> {
    let redis = this.#connect();
    await this.#repeat(INTERVAL_MS, async () => {
      if (randomInt(VISITS_PER_CONNECTION) === 0) {
        redis.disconnect();
        redis = this.#connect();
      }
      await sessions.visit(redis);
    });
    redis.disconnect();
  }

  async #runCounter(socket: string): Promise<void> {
    const redis = this.#connect(socket);
    await this.#repeat(INTERVAL_MS, async () => {
      if (!(await this.#counter.increment(redis))) return;
      const nowMs = performance.now();
      const pauseMs = nowMs - (this.#acknowledgedAtMs.get(socket) ?? nowMs);
      this.#longestPauseMs = Math.max(this.#longestPauseMs, pauseMs);
      this.#acknowledgedAtMs.set(socket, nowMs);
    });
    redis.disconnect();
  }

  async #runLock(socket: string): Promise<void> {
    const redis = this.#connect(socket);
    await this.#repeat(LOCK_INTERVAL_MS, () => useLock(redis, this.#tally));
    redis.disconnect();
  }

  /** All clients keep the same beat, so that their commands share batches and cost little processor time. */
  async #repeat(intervalMs: number, step: () => Promise<void>): Promise<void> {
    let beat = 0;
    while (!this.#isStopping) {
      await step();
      const nowMs = performance.now();
      beat = Math.max(beat + 1, Math.ceil(nowMs / intervalMs));
      await sleep(beat * intervalMs - nowMs);
    }
  }

  #connect(socket = anyOf(this.#sockets), db = 0): Redis {
    return new Redis({ path: socket, db }).on('error', (error) => this.#tally.noteError(error));
  }
}

function anyOf<Item>(items: readonly Item[]): Item {
  return items[randomInt(items.length)]!;
}
