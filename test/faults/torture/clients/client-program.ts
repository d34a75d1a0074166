/**
 * A program on the JavaScript client, with its default options. Two clients take turns: each takes a lock,
 * increments a counter and releases the lock. The program has no retries of its own, so a failover must reach
 * it as a pause and never as an error.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import { type Client, connect } from '../../../../lib/client/index.ts';
import type { Finding } from '../checks/history-check.ts';
import type { Load } from './load.ts';

const LOCK_NAME = 'program';
const LOCK_KEY = `lock/${LOCK_NAME}`;
const COUNTER_KEY = 'program-turns';
/** A client sleeps this long while it holds the lock. */
const HOLD_MS = 20;
const POLL_INTERVAL_MS = 10;

export class ClientProgram {
  static readonly keys: readonly string[] = [LOCK_KEY, COUNTER_KEY];
  readonly #clients: readonly Client[];
  readonly #turnsMs: number[] = [];
  readonly #findings: Finding[] = [];
  #holderCount = 0;
  #lastHolder: Client | undefined;

  constructor(urls: readonly string[]) {
    // The clients read from different nodes.
    this.#clients = [connect(urls), connect(urls.toReversed())];
  }

  /** The moments at which an increment was answered, in rising order. */
  get turnsMs(): readonly number[] {
    return this.#turnsMs;
  }

  get findings(): readonly Finding[] {
    return this.#findings;
  }

  /** Runs the program until the load stops, or until the first finding. */
  start(load: Load): void {
    for (const client of this.#clients) load.add(this.#run(client, load));
  }

  async #run(client: Client, load: Load): Promise<void> {
    try {
      while (!load.isStopping && this.#findings.length === 0) {
        // Locks are not fair. On a busy machine, a client that asked again at once could win every time, until
        // the other one's timeout. So it asks only when the other one has got the lock.
        await (this.#lastHolder === client ? sleep(POLL_INTERVAL_MS) : this.#takeTurn(client));
      }
    } catch (error) {
      this.#findings.push({ kind: 'client-error', key: '', detail: String((error as Error).stack) });
    }
  }

  async #takeTurn(client: Client): Promise<void> {
    const lock = await client.lock(LOCK_NAME);
    this.#lastHolder = client;
    this.#holderCount += 1;
    if (this.#holderCount > 1) {
      this.#findings.push({ kind: 'held-twice', key: LOCK_KEY, detail: `was granted at ${lock.position}` });
    }
    const count = Number(await client.incr(COUNTER_KEY));
    const expected = this.#turnsMs.push(performance.now());
    if (count !== expected) {
      const kind = count < expected ? 'lost' : 'phantom';
      this.#findings.push({ kind, key: COUNTER_KEY, detail: `is ${count} after ${expected} increments` });
    }
    await sleep(HOLD_MS);
    this.#holderCount -= 1;
    await lock.release();
  }
}
