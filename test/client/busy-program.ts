/** A program that uses the client and the adapters without a break, and notes its errors and its pauses. */
import { promisify } from 'node:util';
import { expect } from 'chai';
import { ShiplogStore } from '../../lib/client/adapters/session.ts';
import { type Client, connect } from '../../lib/client/index.ts';
import { eventually, pause } from '../support/cluster.ts';

const ROUND_PAUSE_MS = 10;

export class BusyProgram {
  /** The longest time that one round of each activity has taken. */
  readonly longestRoundMs = new Map<string, number>();
  readonly #urls: readonly string[];
  readonly #prefix: string;
  readonly #db: Client;
  readonly #stopped = new AbortController();
  readonly #errors: string[] = [];
  readonly #rounds = new Map<string, number>();
  readonly #watchedCounts: number[] = [];
  readonly #running: Promise<void>[] = [];

  /** Starts the program. Each activity has a client of its own, so that it finds the primary by itself. */
  constructor(urls: readonly string[], prefix: string) {
    this.#urls = urls;
    this.#prefix = prefix;
    // The final check reads from the last URL, because the first may lead to a former primary.
    this.#db = connect(urls.at(-1)!);
    this.#repeat('incr', (db) => db.incr(`${prefix}count`));
    this.#repeat('get', (db) => db.get(`${prefix}count`));
    this.#repeat('get absent', (db) => Promise.all([db.get(`${prefix}a`), db.get(`${prefix}b`)]));
    this.#repeat('update', (db) => db.update(`${prefix}updated`, (value) => String(Number(value ?? 0) + 1)));
    this.#repeat('lock', async (db) => (await db.lock(`${prefix}turn`)).release());
    this.#repeat('session', async (db) => {
      const store = new ShiplogStore(db, {
        prefix: `${prefix}session/`,
        onError: (error) => this.#note('session', error),
      });
      await promisify(store.set.bind(store))('id', { cookie: { originalMaxAge: null } });
      expect(await promisify(store.get.bind(store))('id')).to.have.property('cookie');
    });
    this.#run('watch', () => this.#watch());
    this.#run('held lock', () => this.#holdLock());
  }

  /** Waits until every activity has completed a round that began after this call. */
  async untilProgress(): Promise<void> {
    const before = new Map(this.#rounds);
    await eventually(
      () =>
        this.#errors.length > 0 || [...before].every(([name, count]) => this.#rounds.get(name)! > count + 1),
    );
  }

  /** Stops the program, and checks that it saw no error, and each of its writes exactly once. */
  async stopAndCheck(): Promise<void> {
    await this.stop();
    expect(this.#errors).to.deep.equal([]);
    expect(await this.#db.get(`${this.#prefix}count`)).to.equal(String(this.#rounds.get('incr')));
    expect(await this.#db.get(`${this.#prefix}updated`)).to.equal(String(this.#rounds.get('update')));
    const [first] = this.#watchedCounts;
    expect(this.#watchedCounts).to.deep.equal(this.#watchedCounts.map((_count, index) => first! + index));
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await Promise.all(this.#running);
  }

  #repeat(name: string, round: (db: Client) => Promise<unknown>): void {
    const db = connect(this.#urls);
    this.#run(name, async () => {
      this.#rounds.set(name, 0);
      while (!this.#stopped.signal.aborted) {
        const startMs = performance.now();
        await round(db);
        this.#noteRound(name, startMs);
        await pause(ROUND_PAUSE_MS);
      }
    });
  }

  async #watch(): Promise<void> {
    const { signal } = this.#stopped;
    let startMs = performance.now();
    this.#rounds.set('watch', 0);
    for await (const { value } of connect(this.#urls).watch({ key: `${this.#prefix}count`, signal })) {
      this.#watchedCounts.push(Number(value));
      this.#noteRound('watch', startMs);
      startMs = performance.now();
    }
  }

  async #holdLock(): Promise<void> {
    await using lock = await connect(this.#urls).lock(`${this.#prefix}held`, { ttl: '15s' });
    while (!this.#stopped.signal.aborted) {
      lock.signal.throwIfAborted();
      await pause(100);
    }
  }

  #run(name: string, activity: () => Promise<void>): void {
    const running = activity().catch((error: unknown) => {
      if (error !== this.#stopped.signal.reason) this.#note(name, error);
    });
    this.#running.push(running);
  }

  #note(name: string, error: unknown): void {
    this.#errors.push(`${name}: ${String(error)}`);
  }

  #noteRound(name: string, startMs: number): void {
    this.#rounds.set(name, this.#rounds.get(name)! + 1);
    const tookMs = Math.round(performance.now() - startMs);
    this.longestRoundMs.set(name, Math.max(this.longestRoundMs.get(name) ?? 0, tookMs));
  }
}
