import type { Bytes } from '../resp/reply.ts';
import { MemberFlows } from './member-flows.ts';

/** The keyspace hits and misses of read-only commands. */
export interface Counts {
  hits: number;
  misses: number;
}

/**
 * The number of subscribers per channel and per pattern on the client's gateway. PUBLISH computes its reply
 * from them.
 */
export interface SubscriberCounts {
  readonly channels: readonly (readonly [Bytes, number])[];
  readonly patterns: readonly (readonly [Bytes, number])[];
  /** The error that PUBLISH returns if the gateway is not permitted to use Pub/Sub channels. */
  readonly refusal?: Bytes | undefined;
}

interface TransactionInputs {
  readonly subscriberCounts?: SubscriberCounts | undefined;
  readonly declaredKeys?: ReadonlySet<Bytes> | undefined;
  readonly seed?: number | undefined;
}

/**
 * The inputs of one transaction, and a record of what its commands have done. Transactions that are evaluated
 * together share a `View` of the keys, but each has its own `TransactionState`.
 */
export class TransactionState {
  readonly subscriberCounts: SubscriberCounts | undefined;
  readonly counts: Counts = { hits: 0, misses: 0 };
  readonly flows = new MemberFlows();
  /** The current random seed. It advances with each script and each randomly picked member. */
  seed: number;
  /** True if the transaction has changed a key or published a message. */
  hasWritten = false;
  /**
   * True if the transaction has done either of these:
   * - It has tried to write a key that no command declares, for example in EVAL's KEYS.
   * - It has published a pub/sub message.
   *
   * Always false for a transaction without a Lua script.
   */
  hasUndeclaredWrites = false;
  /** The error message of the last command that exceeded one of Shiplog's own limits. */
  metLimit: Bytes | undefined;
  /**
   * True if the transaction has removed elements from a collection (as LPOP does), or has delivered stream
   * entries to a consumer (as XREADGROUP does). The primary normally leaves it to the gateway to run a
   * transaction that both writes and returns stored data. This flag exempts the transaction from that rule.
   */
  hasTaken = false;
  /** True if the transaction has run a command such as LPOP or LMOVE, even if it found no element. */
  hasPopped = false;
  /**
   * The elements that commands such as LPOP, LREM and ZREM have removed from lists and sorted sets. LTRIM
   * does not count.
   * - `bytes`: their total size.
   * - `last`: the element that was removed last. A script that returns it counts as having popped a job.
   */
  removed: { readonly bytes: number; readonly last: Bytes } | undefined;
  /**
   * The keys that the commands name in their arguments, such as EVAL's KEYS. Only a script can write other
   * keys, so this is undefined for a transaction without a script.
   */
  readonly #declaredKeys: ReadonlySet<Bytes> | undefined;

  constructor({ subscriberCounts, declaredKeys, seed = 0 }: TransactionInputs = {}) {
    this.subscriberCounts = subscriberCounts;
    this.#declaredKeys = declaredKeys;
    this.seed = seed;
  }

  /** Records that a command tries to write or delete a key, to detect scripts that write undeclared keys. */
  noteWriteAttempt(key: Bytes): void {
    this.hasUndeclaredWrites ||= this.#declaredKeys?.has(key) === false;
  }

  notePublished(): void {
    this.hasWritten = true;
    this.hasUndeclaredWrites = this.#declaredKeys !== undefined;
  }

  /** Records that the transaction has removed an element from a list or a sorted set. */
  noteRemoved(element: Bytes): void {
    this.removed = { bytes: (this.removed?.bytes ?? 0) + element.length, last: element };
  }
}
