import { assert } from '../../../base/errors.ts';
import { OutcomeUnknown } from '../../../client/index.ts';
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
  transaction: Transaction;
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
  /**
   * A Lua script's deletes may be too many to commit atomically, and are then sent in several requests. True
   * from the first such request on: if the script fails after that, some keys may already be deleted.
   */
  hasWrittenPart = false;
  /** True once the client has timed out or disconnected. The writes must not be sent after that. */
  isAbandoned = false;
  /**
   * True if the gateway expects a script in this transaction to PUBLISH, or to write keys outside its KEYS.
   * Such a script may write any key. So it waits for all earlier writes in its database that have timed out
   * or lost their client, because they could still commit and overwrite its changes.
   *
   * If a script has such effects unexpectedly, the primary commits nothing. The gateway then sets this flag
   * and retries.
   */
  hasUndeclaredWrites = false;
  /**
   * True if this transaction started while an abandoned write was in flight: one whose client had timed out
   * or disconnected. The same client may have reconnected and sent this transaction, so the abandoned write
   * must not be applied after it.
   *
   * This matters for a script that writes keys outside its KEYS. With this flag set, the script runs in the
   * gateway instead of on the primary. The gateway thus learns the keys, and can wait for older writes to
   * them.
   */
  isBesideAbandoned = false;
  /**
   * How the finished transaction has removed elements from lists or sorted sets:
   * - `taken`: it popped elements, as with LPOP.
   * - `removed`: it removed them in another way, as with LREM.
   * - `asked`: it tried to pop, but found nothing.
   * - undefined: it did none of these, or has not finished.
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
   * True if the transaction may write, has no script, and uses just one key, with at least one collection
   * command. An example is HSET followed by EXPIRE of the same key.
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
 * Calls `send`, which sends the writes of these transactions. It first sets their `mayHaveWritten` flag: if a
 * client times out during the request, the gateway must know that the write may have been applied. The flag
 * is cleared if `send` fails with an error which proves that nothing was written.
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
    // A node's `incr` operation needs a stored value that is a plain number. That rules out some keys, such
    // as very long ones: they are stored under a hash of their name, so their stored value begins with the
    // real name.
    if (writes.some(({ kind, key }) => kind === 'incr' && !layout.isOrdinary(key))) return undefined;
    all.push(writes);
  }
  return all;
}
