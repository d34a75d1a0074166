import { assert } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { OutcomeUnknown } from '../../../client/index.ts';
import type { Caller } from '../caller.ts';
import type { BlindWrite } from '../../evaluator/commands/blind-writes.ts';
import { argumentsOf, keysOf, mayWriteAnyKey, nameOf } from '../../evaluator/commands/command.ts';
import { COLLECTION_COMMANDS, dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import { isPublish } from '../../evaluator/commands/messages.ts';
import { keysAcrossDatabases } from '../../evaluator/commands/select.ts';
import { isEval } from '../../evaluator/lua/script-cache.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Database } from '../store/database.ts';
import type { KeyLayout } from '../../evaluator/stored/key-layout.ts';
import { isQualified } from '../../evaluator/stored/qualified-key.ts';
import type { Transaction, TransactionResult } from '../../evaluator/run/evaluate.ts';
import { type Dequeue, type QueueRole, sharedRoleOf } from '../../protocol/redis-document.ts';
import type { QueuedTransaction } from './key-queues.ts';

const ONE_COLLECTION = Symbol('one collection');
/** This is enough for the scripts of rate limiters and locks. */
const SHARED_SCRIPT_KEYS_MAX = 4;

/**
 * The commands with which cache libraries store entries. Other writes and scripts may update data that must
 * not be lost, such as a rate limit's counter.
 */
const STORING_COMMANDS: ReadonlySet<string> = new Set([
  ...['set', 'setex', 'psetex', 'setnx', 'mset', 'msetnx', 'hset', 'hmset', 'hsetnx'],
  ...['del', 'unlink', 'expire', 'pexpire', 'expireat', 'pexpireat'],
]);

/** A transaction with its client and its progress, from being queued to having a result. */
export class PendingTransaction implements QueuedTransaction {
  transaction: Transaction;
  /** The home database. The keys of others are qualified. */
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
  /** Each command's writes, if all are *blind*: they need no read, like a plain SET. */
  readonly blindWrites: readonly (readonly BlindWrite[])[] | undefined;
  /** True once the transaction's writes have been sent. It is reset if they are definitely rejected. */
  mayHaveWritten = false;
  /** True once a non-atomic bulk commit has begun to delete keys. */
  hasWrittenPart = false;
  /** True once the client has timed out or disconnected. The writes must not be sent after that. */
  isAbandoned = false;
  /**
   * True if a script is expected to publish, or to write outside its KEYS. It then waits for all abandoned
   * and in-doubt writes in its database. If a script does so unexpectedly, the primary declines it, and the
   * gateway retries with this flag.
   */
  hasUndeclaredWrites = false;
  /** True if the transaction names or watches a key of another database, or a script has used one. */
  spansDatabases: boolean;
  /** True if an abandoned write was in flight when this transaction started (see `runOnPrimary`). */
  isBesideAbandoned = false;
  /**
   * How the finished transaction has removed elements, if at all: `taken` by a pop, `removed` in another way,
   * or `asked` if a pop found nothing.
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
    const namesOf = (argv: Argv, position: number): Argv => keysOf(definitions[position]!, argv);
    for (const key of keysAcrossDatabases(commands, database.index, namesOf)) keys.add(key);
    this.transaction = transaction;
    this.database = database;
    this.caller = caller;
    this.role = caller.role;
    this.recorder = caller.recorder;
    this.startMs = startMs;
    this.keys = [...keys];
    this.spansDatabases = this.keys.some(isQualified);
    this.mayWrite = definitions.some(({ flags }) => flags.includes('write'));
    this.queueKeys = this.mayWrite ? this.keys.map((key) => layout.prefixedKey(key)) : [];
    this.mayWriteAnyKey = commands.some((argv, index) => mayWriteAnyKey(definitions[index]!, argv));
    this.hasScript = definitions.some(({ flags }) => flags.includes('script_runner'));
    const mayBeBlind = this.mayWrite && !watched?.size && this.recorder === undefined && !this.exceedsBatch;
    this.blindWrites = mayBeBlind ? blindWritesOf(commands, layout) : undefined;
  }

  /** True if the transaction names more keys than one batch takes, so that only the gateway can run it. */
  get exceedsBatch(): boolean {
    return this.keys.length > LIMITS.batchOperationsMax;
  }

  /** True if the transaction has a PUBLISH command. Calls from within scripts don't count. */
  get publishes(): boolean {
    return this.transaction.commands.some(isPublish);
  }

  mayMeet(other: PendingTransaction): boolean {
    if (this.publishes && other.publishes) return true;
    const mayShareDatabase = this.database === other.database || this.spansDatabases || other.spansDatabases;
    return mayShareDatabase && (this.hasUndeclaredWrites || other.hasUndeclaredWrites);
  }

  /**
   * Transactions of one kind may share a request although they have no key in common. Writes to a single collection,
   * such as HSET and EXPIRE of one key, are one kind. Each script is a kind of its own, so that a slow script neither
   * delays another nor gets it banned from the primary.
   */
  get sharedKind(): Bytes | typeof ONE_COLLECTION | undefined {
    const { commands } = this.transaction;
    if (!this.mayWrite || this.recorder !== undefined) return undefined;
    if (this.hasScript) {
      const isSmall = commands.length === 1 && this.keys.length <= SHARED_SCRIPT_KEYS_MAX;
      return isSmall && !this.hasUndeclaredWrites && isEval(commands[0]!) ? commands[0]![1] : undefined;
    }
    const hasCollection = commands.some((argv) => nameOf(argv) in COLLECTION_COMMANDS);
    return this.keys.length === 1 && hasCollection ? ONE_COLLECTION : undefined;
  }
}

export function isAwaited(pending: PendingTransaction): boolean {
  return !pending.isAbandoned;
}

/**
 * Returns whether the writes may be cache fills, which are acknowledged before they are durable. That
 * requires the commands that cache libraries use, and no WATCH.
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
 * Sends the transactions' writes. `mayHaveWritten` is set first, because a client may time out during the
 * request, and is cleared if the error proves that nothing was written.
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
    // A node's `incr` needs a plain number, but the value of a hashed key begins with the key's name.
    if (writes.some(({ kind, key }) => kind === 'incr' && !layout.isOrdinary(key))) return undefined;
    all.push(writes);
  }
  return all;
}

/** A fill is a cache write that is acknowledged before its sync (see lib/write/fills/README.md). */
function mayBePartOfFill(argv: Argv): boolean {
  return STORING_COMMANDS.has(nameOf(argv)) || !dataCommandOf(argv).flags.includes('write');
}
