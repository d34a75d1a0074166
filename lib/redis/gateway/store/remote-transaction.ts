/**
 * The gateway's side of a large transaction that it uploads (*stages*) to the primary in several requests.
 * lib/redis/primary/staging/README.md explains the protocol.
 */
import type { CallOptions } from '../../../client/index.ts';
import type { Environment } from '../../../env/environment.ts';
import { randomId } from '../../../env/random.ts';
import { type Timer, sleep } from '../../../env/time/clock.ts';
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
   * To commit this transaction, send this value in the `transaction` field of a write request. The primary
   * then atomically applies that request's writes and the deletes that the latest call of `stage` uploaded.
   */
  get commitStep(): WritingStep {
    return { id: this.#id, step: 'commit', attempt: this.#attempt, partCount: this.#partCount };
  }

  /**
   * Marks a write request as this transaction's own, so that the transaction's locks don't block it. Send the
   * value in the request's `transaction` field. Such a request does not commit the transaction.
   */
  get writeStep(): WritingStep {
    return { id: this.#id, step: 'write' };
  }

  /**
   * Asks the primary to lock the keys that a script has used, and tells it which of them to delete at the
   * commit. Each element of `parts` is sent as one request.
   *
   * Call this after each run of the script. Only the deletes of the last call are committed, but the keys of
   * earlier calls stay locked.
   * @returns the keys that have changed since the script read them.
   */
  async stage(parts: readonly KeyPart[]): Promise<Bytes[]> {
    const { layout, cluster } = this.#options.database;
    const mayForce = await cluster.tracksDeletes();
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
        if (part.isForced && mayForce) return { del: storedKey, force: true, ...condition };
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
      // This loop retries while another transaction has locked the keys. The Redis command should not time
      // out during that wait, so `noteProgress` restarts its timeout. After `STAGING_MS_MAX`, let the command
      // time out, which ends the loop.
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
