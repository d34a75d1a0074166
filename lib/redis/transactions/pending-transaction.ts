import { assert } from '../../base/errors.ts';
import { OutcomeUnknown } from '../../client/index.ts';
import type { Caller } from '../caller.ts';
import type { BlindWrite } from '../../evaluator/commands/blind-writes.ts';
import { argumentsOf, keysOf, mayWriteAnyKey, nameOf } from '../../evaluator/commands/command.ts';
import { COLLECTION_COMMANDS, dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import { mayBePartOfFill } from '../../evaluator/commands/fill-commands.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Database } from '../store/database.ts';
import type { KeyLayout } from '../../evaluator/stored/key-layout.ts';
import type { Transaction, TransactionResult } from '../../evaluator/run/evaluate.ts';
import { type Dequeue, type QueueRole, sharedRoleOf } from '../../protocol/redis-document.ts';
import type { QueuedTransaction } from './key-queues.ts';

/** A pending transaction: its commands, its client, and its progress from being queued to having a result. */
export class PendingTransaction implements QueuedTransaction {
  readonly transaction: Transaction;
  readonly database: Database;
  readonly caller: Caller;
  readonly role: QueueRole;
  readonly recorder: Caller['recorder'];
  readonly startMs: number;
  readonly result = Promise.withResolvers<TransactionResult>();
  /** The keys that the commands name, and those that are watched. A script may use others too. */
  readonly keys: Argv;
  /** The keys on which the transaction queues. Empty if it only reads, because reads never queue. */
  readonly queueKeys: readonly string[];
  readonly mayWrite: boolean;
  readonly mayWriteAnyKey: boolean;
  readonly hasScript: boolean;
  /**
   * The writes of each command, if all commands can be applied without reading first, like a plain SET.
   * Otherwise undefined.
   */
  readonly blindWrites: readonly (readonly BlindWrite[])[] | undefined;
  /** True once the transaction's writes have been sent. It is reset if they are definitely rejected. */
  mayHaveWritten = false;
  /** True once a script that is committed in several batches has begun to delete keys. */
  hasWrittenPart = false;
  /** True once the client has timed out or disconnected. The writes must not be sent after that. */
  isAbandoned = false;
  /**
   * True if the gateway expects the transaction's scripts to publish, or to write keys that are not in KEYS.
   * If false, the gateway orders the transaction only against writes to its declared keys, so the primary
   * declines to commit it if a script does either after all.
   */
  hasUndeclaredWrites = false;
  /**
   * True if, when this transaction started, a write of a timed-out or disconnected client was still in
   * flight. A script in this transaction could overtake that write on a key outside its KEYS, because the
   * per-key queues don't know about such keys.
   */
  isBesideAbandoned = false;
  /**
   * Whether the transaction has popped elements of a list or sorted set, removed them in another way, or
   * found nothing to pop. It is undefined if none of these applies, and until the transaction has a result.
   */
  dequeue: Dequeue | undefined;
  /** The total size of the dequeued elements, if it is known. */
  removedBytes: number | undefined;
  ticket = 0;
  isRunning = false;

  constructor(transaction: Transaction, caller: Caller, database: Database, startMs: number) {
    const { layout } = database;
    const { commands, watched } = transaction;
    const definitions = commands.map(dataCommandOf);
    const keys = new Set(watched?.keys());
    for (const [index, argv] of commands.entries()) {
      for (const key of keysOf(definitions[index]!, argv)) keys.add(key);
    }
    this.transaction = transaction;
    this.database = database;
    this.caller = caller;
    this.role = caller.role;
    this.recorder = caller.recorder;
    this.startMs = startMs;
    this.keys = [...keys];
    this.mayWrite = definitions.some(({ flags }) => flags.includes('write'));
    this.queueKeys = this.mayWrite ? this.keys.map((key) => layout.prefix + key) : [];
    this.mayWriteAnyKey = commands.some((argv, index) => mayWriteAnyKey(definitions[index]!, argv));
    this.hasScript = definitions.some(({ flags }) => flags.includes('script_runner'));
    const mayBeBlind = this.mayWrite && !watched?.size && this.recorder === undefined;
    this.blindWrites = mayBeBlind ? blindWritesOf(commands, layout) : undefined;
  }

  /** True if the transaction has a PUBLISH command. Calls from within scripts don't count. */
  get publishes(): boolean {
    return this.transaction.commands.some((argv) => nameOf(argv) === 'publish');
  }

  mayMeet(other: PendingTransaction): boolean {
    if (this.publishes && other.publishes) return true;
    return this.database === other.database && (this.hasUndeclaredWrites || other.hasUndeclaredWrites);
  }

  /**
   * True if the transaction writes one collection and nothing else, like a typical update of a web session.
   */
  get writesOneCollection(): boolean {
    if (!this.mayWrite || this.hasScript || this.keys.length !== 1) return false;
    return this.transaction.commands.some((argv) => nameOf(argv) in COLLECTION_COMMANDS);
  }
}

export function isAwaited(pending: PendingTransaction): boolean {
  return !pending.isAbandoned;
}

/**
 * Returns true if these transactions use no WATCH, and write only with the commands that cache libraries use,
 * such as SET and EXPIRE. Only such writes can be *cache fills*, which are acknowledged before they are
 * durable, because losing a cache entry in a failover is harmless.
 */
export function mayFill(transactions: readonly PendingTransaction[]): boolean {
  return transactions.every(
    ({ transaction }) => !transaction.watched?.size && transaction.commands.every(mayBePartOfFill),
  );
}

export function roleOf(transactions: readonly PendingTransaction[]): QueueRole | undefined {
  return sharedRoleOf(transactions.map(({ role }) => role));
}

/**
 * Calls `send`, and sets `mayHaveWritten` on these transactions unless the request definitely fails. If a
 * client times out meanwhile, the flag tells the gateway that the client's write may have been applied.
 */
export async function sendFor<Result>(
  transactions: readonly PendingTransaction[],
  send: () => Promise<Result>,
): Promise<Result> {
  assert(transactions.every(isAwaited), 'no batch holds the writes of an abandoned transaction');
  for (const pending of transactions) pending.mayHaveWritten = true;
  try {
    return await send();
  } catch (error) {
    for (const pending of transactions) pending.mayHaveWritten = error instanceof OutcomeUnknown;
    throw error;
  }
}

function blindWritesOf(commands: readonly Argv[], layout: KeyLayout): PendingTransaction['blindWrites'] {
  const all = [];
  for (const argv of commands) {
    const writes = dataCommandOf(argv).blind?.(argumentsOf(argv));
    if (writes === undefined) return undefined;
    // A node can't increment a key that is stored under a hash, because the stored value also holds the key's
    // name.
    if (writes.some(({ kind, key }) => kind === 'incr' && !layout.isOrdinary(key))) return undefined;
    all.push(writes);
  }
  return all;
}
