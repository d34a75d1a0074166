/**
 * The gateway's side of a large transaction that it uploads (*stages*) to the primary in several requests.
 * lib/write/staging/README.md explains the protocol.
 */
import type { CallOptions } from '../../client/index.ts';
import type { Environment } from '../../env/environment.ts';
import { randomId } from '../../env/random.ts';
import { type Timer, sleep } from '../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { type KeyPart, keysIn } from '../../evaluator/run/key-parts.ts';
import { STAGING_IDLE_MS, STAGING_MS_MAX, type WritingStep } from '../../protocol/staging-document.ts';
import { conditionOf } from './batch-operations.ts';
import type { Operation } from './cluster.ts';
import type { Database } from './database.ts';

export interface RemoteTransactionOptions extends Pick<Environment, 'clock' | 'random'> {
  readonly database: Database;
  readonly call: CallOptions;
  /** Restarts the client's timeout. */
  readonly noteProgress: () => void;
}

const RENEWAL_INTERVAL_MS = STAGING_IDLE_MS / 6;
/**
 * The pause before the gateway resends a chunk of a transaction's keys, if an older transaction has locked
 * one of the keys.
 */
const BLOCKED_RETRY_MS = 50;

export class RemoteTransaction {
  readonly #options: RemoteTransactionOptions;
  readonly #id: string;
  #attempt = 0;
  #partCount = 0;
  #renewal!: Timer;

  constructor(options: RemoteTransactionOptions) {
    this.#options = options;
    this.#id = randomId(options.random);
    this.#keepRenewing();
  }

  /**
   * The field to add to a write request so that it commits this transaction. The primary then applies the
   * request's operations atomically with the deletes that the last call of `stage` has uploaded.
   */
  get commitStep(): WritingStep {
    return { id: this.#id, step: 'commit', attempt: this.#attempt, partCount: this.#partCount };
  }

  /** The request field that lets a write batch change keys which this transaction has locked. */
  get writeStep(): WritingStep {
    return { id: this.#id, step: 'write' };
  }

  /**
   * Uploads the keys that a script has used to the primary in chunks (`parts`), and locks them there. If the
   * script runs again after a conflict, call this again: the new upload replaces the old one, but the keys of
   * both stay locked.
   * @returns the keys that have changed since the script read them.
   */
  async stage(parts: readonly KeyPart[]): Promise<Bytes[]> {
    const { layout } = this.#options.database;
    this.#attempt += 1;
    this.#partCount = Math.max(1, parts.length);
    // The primary opens the transaction when the first chunk of keys arrives. So send an empty chunk if the
    // script has read no keys.
    if (parts.length === 0) await this.#stagePart(0, []);
    const changedKeys: Bytes[] = [];
    for (const [partIndex, part] of parts.entries()) {
      const keys = keysIn(part);
      const operations = keys.map(([key, position]): Operation => {
        const condition = conditionOf(part.dependency, position);
        const storedKey = layout.storedKey(key);
        return part.isDeleted ? { del: storedKey, ...condition } : { check: storedKey, ...condition };
      });
      for (const index of await this.#stagePart(partIndex, operations)) changedKeys.push(keys[index]![0]);
    }
    return changedKeys;
  }

  /** Releases the locks, unless a commit has done so. */
  end(): void {
    this.#renewal.cancel();
    this.#options.database.cluster.notifyTransaction({ id: this.#id, step: 'abort' });
  }

  async #stagePart(part: number, operations: readonly Operation[]): Promise<readonly number[]> {
    const { clock, database, call, noteProgress } = this.#options;
    const step = { id: this.#id, step: 'stage', attempt: this.#attempt, part } as const;
    const waitEndMs = clock.monotonicMs() + STAGING_MS_MAX;
    for (;;) {
      const { changed = [], isBlocked = false } = await database.cluster.stage(step, operations, call);
      // Keep the Redis client's command from timing out while it waits for another transaction's locks, but
      // only for `STAGING_MS_MAX`. After that, the command times out, which aborts this loop.
      if (clock.monotonicMs() < waitEndMs) noteProgress();
      if (!isBlocked) return changed;
      await sleep(clock, BLOCKED_RETRY_MS, call.signal);
    }
  }

  #keepRenewing(): void {
    const { clock, database } = this.#options;
    this.#renewal = clock.setTimer(RENEWAL_INTERVAL_MS, () => {
      database.cluster.notifyTransaction({ id: this.#id, step: 'renew' });
      this.#keepRenewing();
    });
  }
}
