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
  readonly shardChannels?: readonly (readonly [Bytes, number])[];
  /** The error that PUBLISH returns if the gateway is not permitted to use Pub/Sub channels. */
  readonly refusal?: Bytes | undefined;
}

interface TransactionInputs {
  readonly subscriberCounts?: SubscriberCounts | undefined;
  readonly declaredKeys?: ReadonlySet<Bytes> | undefined;
  readonly seed?: number | undefined;
}

/** One transaction's inputs, and what its commands have done. A `View` spans several transactions. */
export class TransactionState {
  readonly subscriberCounts: SubscriberCounts | undefined;
  readonly counts: Counts = { hits: 0, misses: 0 };
  readonly flows = new MemberFlows();
  /** The current random seed. It advances with each script and each randomly picked member. */
  seed: number;
  /** The number of the selected database, unless that is the home database. */
  otherDatabase: number | undefined;
  /** True if a command has used a key outside the home database. */
  spansDatabases = false;
  /** True if the transaction has changed a key or published a message. */
  hasWritten = false;
  /** True if the transaction has a script, and has published or tried to write an undeclared key. */
  hasUndeclaredWrites = false;
  /** The error message of the last command that exceeded one of Shiplog's own limits. */
  metLimit: Bytes | undefined;
  /** True if the transaction has removed members or delivered stream entries (see `returnsData`). */
  hasTaken = false;
  /** True if the transaction has run a pop or move, even if it found no element. */
  hasPopped = false;
  /** The total size and the last of the elements removed from lists and sorted sets, except by LTRIM. */
  removed: { readonly bytes: number; readonly last: Bytes } | undefined;
  /** The keys that the commands name. Undefined without a script, because only a script can write others. */
  readonly #declaredKeys: ReadonlySet<Bytes> | undefined;

  constructor({ subscriberCounts, declaredKeys, seed = 0 }: TransactionInputs = {}) {
    this.subscriberCounts = subscriberCounts;
    this.#declaredKeys = declaredKeys;
    this.seed = seed;
  }

  noteWriteAttempt(key: Bytes): void {
    this.hasUndeclaredWrites ||= this.#declaredKeys?.has(key) === false;
  }

  notePublished(): void {
    this.hasWritten = true;
    this.hasUndeclaredWrites = this.#declaredKeys !== undefined;
  }

  noteRemoved(element: Bytes): void {
    this.removed = { bytes: (this.removed?.bytes ?? 0) + element.length, last: element };
  }
}
