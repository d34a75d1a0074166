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
  /** Where the log ended if the key was missing. */
  readonly absentSince?: string | undefined;
}

export interface Transaction {
  readonly commands: readonly Argv[];
  readonly watched?: ReadonlyMap<Bytes, Watch> | undefined;
  /** True if a watched key may have been created and deleted again. The rows can't show that, so the caller checks it. */
  readonly hasMissingKeyChanged?: boolean;
  /** True if the commands need not be atomic, as in a pipeline, so the caller may split them. */
  readonly isDivisible?: boolean | undefined;
  /** The random seed for scripts and commands. It stays the same across retries. */
  readonly seed?: number;
  /** The client's RESP version. A worker thread needs it to encode large replies. */
  readonly version?: RespVersion | undefined;
  readonly subscriberCounts?: SubscriberCounts | undefined;
  readonly wait?: Wait | undefined;
  /** Makes a change of only a TTL depend on the whole row, and not just on the key's existence. */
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
  /** See `TransactionState`. */
  readonly hasUndeclaredWrites: boolean;
  readonly spansDatabases: boolean;
  /**
   * True if the replies probably contain stored data, as those of GET and GETSET do. Always false if the
   * transaction removes or dequeues an element.
   */
  readonly returnsData: boolean;
  readonly dequeue: Dequeue | undefined;
  /** The size of `TransactionState.removed`. It decides how much a worker may requeue at a full quota. */
  readonly removedBytes: number;
  readonly flows: MemberFlows['byKey'];
}

export interface Evaluation extends Pick<
  View,
  | 'reads'
  | 'writes'
  | 'removals'
  | 'deadlineReads'
  | 'needsValues'
  | 'missingListings'
  | 'missingPages'
  | 'warnings'
  | 'messages'
> {
  readonly results: readonly TransactionResult[];
  readonly reports: readonly TransactionReport[];
  /** True if a needed row, value or listing had not been fetched. Pages are reported in `missingPages`. */
  readonly isIncomplete: boolean;
  /** The number of such rows and listings. */
  readonly unreadCount: number;
  /** A bulk script's unguarded keys (bulk-script.ts). `reads`, `writes` and `removals` omit them. */
  readonly bulk?: BulkKeys;
  /** The rows that a worker has guessed (guessed-rows.ts). The evaluation holds only if all are right. */
  readonly guesses?: Rows['items'];
  readonly hasWholeRead: boolean;
  readonly usesTime: boolean;
}

export interface EvaluationOptions {
  /** Required if a transaction contains a script. */
  readonly interpreter?: Interpreter | undefined;
  readonly bounds?: Bounds | undefined;
  /** Called after each command. It may throw to abort the evaluation. */
  readonly afterCommand?: () => void;
}

interface Outcome {
  readonly replies: TransactionResult;
  readonly report: TransactionReport;
}

/** A write command's reply of up to this size is taken for a status or a count, and not for stored data. */
const SHORT_REPLY_BYTES = 40;
const STILL_WAITING: Outcome = {
  replies: undefined,
  report: {
    hits: 0,
    misses: 0,
    hasWritten: false,
    hasUndeclaredWrites: false,
    spansDatabases: false,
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
    checkReplyBytes(view.bounds, replyBytes);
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
    // With the missing data, the commands may stay within the limit, so let the caller evaluate again.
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
    // A waiter can be served in the middle of another client's pipeline, whose state must be restored.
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
  // The waiters that are served next name keys of the home database.
  state.otherDatabase = undefined;
  if (transaction.guardsTouches === true) {
    for (const [key, item] of view.writes) if (item?.keepsValue === true) view.reads.set(key, 'row');
  }
  warnOfLimit(view, commands);
  const { counts, hasWritten, hasUndeclaredWrites, spansDatabases, hasTaken } = state;
  const returnsData = surplusBytes > 0 && !hasTaken;
  const dequeue = dequeueOf(state, commands, replies ?? []);
  const removedBytes = state.removed?.bytes ?? 0;
  const flows = state.flows.byKey;
  return {
    replies,
    report: {
      ...counts,
      hasWritten,
      hasUndeclaredWrites,
      spansDatabases,
      returnsData,
      dequeue,
      removedBytes,
      flows,
    },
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

/** If data was missing, the written values are dropped, to save copying them between threads. */
function evaluationOf(view: View, outcomes: readonly Outcome[]): Evaluation {
  const { reads, writes, removals, needsValues, missingListings, missingPages, warnings } = view;
  const { unread, deadlineReads, hasWholeRead, usesTime, hasMissingData } = view;
  if (hasMissingData) {
    writes.forEach((item, key) => item && writes.set(key, { value: '', keepsValue: false }));
  }
  return {
    results: hasMissingData ? [] : outcomes.map(({ replies }) => replies),
    reports: outcomes.map(({ report }) => report),
    reads,
    writes,
    removals,
    deadlineReads,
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

/** Returns the names of the commands' keys, without regard to SELECT. */
export function namedKeysOf(commands: readonly Argv[]): Bytes[] {
  return commands.flatMap((argv) => keysOf(dataCommandOf(argv), argv));
}
