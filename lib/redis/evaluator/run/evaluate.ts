/**
 * Computes the replies and writes of Redis transactions from a snapshot of rows. This module does no I/O, so
 * it can run in any thread, and a caller can safely repeat an evaluation.
 */
import type { Dequeue } from '../../protocol/redis-document.ts';
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import type { Argv } from '../resp/argv.ts';
import { type Bytes, type Reply, type RespVersion, isNil, sizeOfReply } from '../resp/reply.ts';
import { keysOf } from '../commands/command.ts';
import { dataCommandOf, runCommand } from '../commands/data-commands.ts';
import { isEval } from '../lua/script-cache.ts';
import { type Interpreter, type Rows, View } from '../view/view.ts';
import { type Bounds, checkBounds, checkFitsBatch, checkReplyBytes } from '../view/bounds.ts';
import type { MemberFlows } from '../view/member-flows.ts';
import { type Counts, type SubscriberCounts, TransactionState } from '../view/transaction-state.ts';
import type { BulkKeys } from './key-parts.ts';
import { limitWarning } from './limit-warning.ts';
import { type Wait, Waiters } from './waiters.ts';

/** The state of a key at its WATCH. Both fields are log positions. */
export interface Watch {
  /** The key's last write, or undefined if it was missing. */
  readonly version?: string | undefined;
  /** Where the log ended if the key was missing. Undefined while a node's release can't check that. */
  readonly absentSince?: string | undefined;
}

export interface Transaction {
  readonly commands: readonly Argv[];
  readonly watched?: ReadonlyMap<Bytes, Watch> | undefined;
  /** True if a watched key may have been created and deleted again. The rows can't show that, so the caller checks it. */
  readonly hasMissingKeyChanged?: boolean;
  /**
   * True if the commands need not be atomic, as in a pipeline. If they exceed a limit, the caller may split
   * them and retry.
   */
  readonly isDivisible?: boolean | undefined;
  /**
   * The random seed for scripts and for commands such as SPOP. It stays the same when the transaction is
   * retried.
   */
  readonly seed?: number;
  /** The client's RESP version. A worker thread needs it to encode large replies. */
  readonly version?: RespVersion | undefined;
  readonly subscriberCounts?: SubscriberCounts | undefined;
  readonly wait?: Wait | undefined;
  /**
   * A command that changes only a key's TTL, such as EXPIRE, normally commits as long as the key still
   * exists. If this is true, it commits only if nobody has written the key since the command read it.
   */
  readonly guardsTouches?: boolean;
}

/**
 * One reply per command. Undefined means that a watched key has changed, or that a blocked command is still
 * waiting.
 */
export type TransactionResult = Reply[] | undefined;

/** A summary of what one transaction did, apart from its replies. */
export interface TransactionReport extends Readonly<Counts> {
  /** True if the transaction changed a key or published a message. */
  readonly hasWritten: boolean;
  /**
   * True if the transaction has a Lua script, and has effects beyond its declared keys (KEYS): it may have
   * written another key, or it has published a Pub/Sub message.
   */
  readonly hasUndeclaredWrites: boolean;
  /**
   * True if the replies probably contain stored data, as those of GET and GETSET do. A write command's reply
   * is taken for data if it is too long to be an `OK` or a count. Always false if the transaction removes or
   * dequeues an element, as LPOP and XREADGROUP do.
   */
  readonly returnsData: boolean;
  readonly dequeue: Dequeue | undefined;
  /**
   * The total size of the elements that commands such as LPOP, LREM and ZREM have removed from lists and
   * sorted sets. It determines how many bytes a worker may requeue when the storage quota is full. Elements
   * that LTRIM discards don't count.
   */
  readonly removedBytes: number;
  readonly flows: MemberFlows['byKey'];
}

export interface Evaluation extends Pick<
  View,
  | 'reads'
  | 'writes'
  | 'removals'
  | 'needsValues'
  | 'missingListings'
  | 'missingPages'
  | 'warnings'
  | 'messages'
> {
  readonly results: readonly TransactionResult[];
  readonly reports: readonly TransactionReport[];
  /**
   * True if the commands needed a row, a value or a SCAN or KEYS result that had not been fetched. The caller
   * must fetch it and evaluate again. Unfetched pages are reported separately, in `missingPages`.
   */
  readonly isIncomplete: boolean;
  /** The number of rows and SCAN or KEYS results that the commands needed, but that had not been fetched. */
  readonly unreadCount: number;
  /**
   * If a script uses more keys than one write request may contain, this holds the excess keys, which are sent
   * in separate requests. `reads`, `writes` and `removals` omit them.
   */
  readonly bulk?: BulkKeys;
  readonly hasWholeRead: boolean;
  readonly usesTime: boolean;
}

export interface EvaluationOptions {
  /** The Lua interpreter. It is required if a transaction contains a script. */
  readonly interpreter?: Interpreter | undefined;
  readonly bounds?: Bounds | undefined;
  /** Called after each command. It may throw to abort the evaluation. */
  readonly afterCommand?: () => void;
}

/** The replies of one transaction, and a summary of its effects. */
interface Outcome {
  readonly replies: TransactionResult;
  readonly report: TransactionReport;
}

/**
 * Used to guess whether a write command has returned stored data, as GETSET does. A reply of up to this size
 * is taken for a status or a count, such as `OK` or `1` (see `returnsData`).
 */
const SHORT_REPLY_BYTES = 40;
const STILL_WAITING: Outcome = {
  replies: undefined,
  report: {
    hits: 0,
    misses: 0,
    hasWritten: false,
    hasUndeclaredWrites: false,
    returnsData: false,
    dequeue: undefined,
    removedBytes: 0,
    flows: new Map(),
  },
};

/**
 * Runs the transactions in order, so that each sees the writes of the earlier ones.
 * @throws SplitAndRetry if they exceed a limit on memory, keys or reply size.
 */
export function evaluate(
  transactions: readonly Transaction[],
  rows: Rows,
  { interpreter, bounds, afterCommand }: EvaluationOptions = {},
): Evaluation {
  const view = new View(rows, interpreter, bounds);
  let replyBytes = 0;
  const noteReply = (bytes: number): void => {
    replyBytes += bytes;
    checkReplyBytes(view, replyBytes);
    afterCommand?.();
  };
  try {
    const outcomes = runAll(view, transactions, noteReply);
    if (!view.hasMissingData) {
      view.encodeCollections();
      checkBounds(view);
      checkFitsBatch(view);
    }
    return evaluationOf(view, outcomes);
  } catch (error) {
    // The commands exceeded a limit, but they saw unfetched data as empty, and may behave differently with
    // the real data. So ignore the error. The caller will fetch the data and evaluate again.
    if (error instanceof SplitAndRetry && view.hasMissingData) return evaluationOf(view, []);
    throw error;
  }
}

function runAll(
  view: View,
  transactions: readonly Transaction[],
  noteReply: (bytes: number) => void,
): Outcome[] {
  const outcomes = transactions.map(() => STILL_WAITING);
  const waiters = new Waiters(view, transactions, (index) => {
    // A push in one client's pipeline can wake another client's BRPOP, which then runs here, in the middle of
    // that pipeline. Running it overwrites `view.transaction`, so restore that field for the pipeline's
    // remaining commands.
    const interrupted = view.transaction;
    const outcome = runTransaction(view, transactions[index]!, noteReply);
    view.transaction = interrupted;
    if (isNil(outcome.replies![0]!)) return false;
    outcomes[index] = outcome;
    return true;
  });
  waiters.serveDue();
  for (const [index, transaction] of transactions.entries()) {
    if (transaction.wait !== undefined) continue;
    outcomes[index] = runTransaction(view, transaction, (bytes) => {
      noteReply(bytes);
      if (transaction.isDivisible === true) waiters.serveChanged();
    });
    waiters.serveChanged();
  }
  return outcomes;
}

function runTransaction(view: View, transaction: Transaction, noteReply: (bytes: number) => void): Outcome {
  const { commands, watched, subscriberCounts, seed } = transaction;
  const declaredKeys = commands.some(isEval) ? new Set(namedKeysOf(commands)) : undefined;
  const state = new TransactionState({ subscriberCounts, declaredKeys, seed });
  view.transaction = state;
  let surplusBytes = 0;
  const run = (argv: Argv): Reply => {
    const reply = runCommand(view, argv);
    const bytes = sizeOfReply(reply);
    view.nowUs += 1;
    surplusBytes += bytes - (dataCommandOf(argv).flags.includes('write') ? SHORT_REPLY_BYTES : 0);
    noteReply(bytes);
    return reply;
  };
  const isUnchanged =
    transaction.hasMissingKeyChanged !== true &&
    [...(watched ?? [])].every(([key, { version }]) => view.isAt(key, version));
  const replies = isUnchanged ? commands.map(run) : undefined;
  if (transaction.guardsTouches === true) {
    for (const [key, item] of view.writes) if (item?.keepsValue === true) view.reads.set(key, 'row');
  }
  warnOfLimit(view, commands);
  const { counts, hasWritten, hasUndeclaredWrites, hasTaken } = state;
  const returnsData = surplusBytes > 0 && !hasTaken;
  const dequeue = dequeueOf(state, commands, replies ?? []);
  const removedBytes = state.removed?.bytes ?? 0;
  const flows = state.flows.byKey;
  return {
    replies,
    report: { ...counts, hasWritten, hasUndeclaredWrites, returnsData, dequeue, removedBytes, flows },
  };
}

function dequeueOf(
  { hasPopped, removed }: TransactionState,
  commands: readonly Argv[],
  replies: readonly Reply[],
): Dequeue | undefined {
  if (removed === undefined) return hasPopped ? 'asked' : undefined;
  // A script counts as a pop if it returns the last member that it removed. Job schedulers dequeue due jobs
  // that way, with ZRANGEBYSCORE and ZREM, because Redis has no command that pops only up to a given score.
  const isScriptedPop = (argv: Argv, index: number): boolean =>
    isEval(argv) && [replies[index]].flat().includes(removed.last);
  return hasPopped || commands.some(isScriptedPop) ? 'taken' : 'removed';
}

function warnOfLimit({ transaction: { metLimit }, warnings }: View, commands: readonly Argv[]): void {
  const warning = metLimit === undefined ? undefined : limitWarning(commands, metLimit);
  if (warning !== undefined) warnings.add(warning);
}

/**
 * Builds the result of `evaluate`. If data was missing, nothing will be committed, so the written values are
 * dropped to avoid copying them between threads.
 */
function evaluationOf(view: View, outcomes: readonly Outcome[]): Evaluation {
  const { reads, writes, removals, needsValues, missingListings, missingPages, warnings } = view;
  const { unread, hasWholeRead, usesTime, hasMissingData } = view;
  if (hasMissingData) {
    writes.forEach((item, key) => item && writes.set(key, { value: '', keepsValue: false }));
  }
  return {
    results: hasMissingData ? [] : outcomes.map(({ replies }) => replies),
    reports: outcomes.map(({ report }) => report),
    reads,
    writes,
    removals,
    needsValues,
    missingListings,
    missingPages,
    warnings,
    messages: hasMissingData ? [] : view.messages,
    isIncomplete: unread.size > 0,
    unreadCount: unread.size,
    hasWholeRead,
    usesTime,
  };
}

/** Returns true if the commands write a key or publish a message. */
export function changesLog({ writes, messages, bulk }: Evaluation): boolean {
  return (
    writes.size + messages.length > 0 ||
    bulk?.parts.some(({ isDeleted, isForced }) => isDeleted || isForced) === true
  );
}

export function namedKeysOf(commands: readonly Argv[]): Bytes[] {
  return commands.flatMap((argv) => keysOf(dataCommandOf(argv), argv));
}
