/** Works out what transactions reply and write. This module is pure, so it can run in any thread, and again. */
import type { Take } from '../../protocol/redis-document.ts';
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import type { Words } from '../resp/words.ts';
import { type Bytes, type Reply, type RespVersion, isNil, sizeOfReply } from '../resp/reply.ts';
import { keysOf } from '../commands/command.ts';
import { dataCommandOf, runCommand } from '../commands/data-commands.ts';
import { isEval } from '../lua/script-cache.ts';
import { type Audience, type Counts, type Interpreter, type Rows, View } from '../view/view.ts';
import { type Bounds, checkBounds, checkFitsBatch, checkReplyBytes } from '../view/bounds.ts';
import { MemberFlows } from '../view/member-flows.ts';
import type { BulkKeys } from './key-parts.ts';
import { limitWarning } from './limit-warning.ts';
import { type Wait, Waiters } from './waiters.ts';

export interface Transaction {
  readonly commands: readonly Words[];
  /** The position of each watched key at the time of its WATCH. */
  readonly watched?: ReadonlyMap<Bytes, string | undefined> | undefined;
  /** True if the commands need not be atomic, so that their caller splits them after `SplitAndRetry`. */
  readonly isDivisible?: boolean | undefined;
  /** The queue draws this number, from which the scripts get their seeds. */
  readonly seed?: number;
  /** The protocol of the client, in which a thread encodes large replies. */
  readonly version?: RespVersion | undefined;
  readonly audience?: Audience | undefined;
  readonly wait?: Wait | undefined;
  /** If this is true, a change of a deadline depends on the key's whole row, and not only on its existence. */
  readonly guardsTouches?: boolean;
}

/** One reply for each command, or undefined if a watched key has changed, or a blocked command goes on waiting. */
export type TransactionResult = Reply[] | undefined;

/** Says what one transaction has done. */
export interface TransactionReport extends Readonly<Counts> {
  /** True if it has changed a key, or has published. */
  readonly hasWritten: boolean;
  /** True if its scripts may have published, or have written a key that it does not name. */
  readonly hasUndeclaredWrites: boolean;
  /** True if its replies hold more than the short results of writes, and it has taken no member out of a collection. */
  readonly returnsData: boolean;
  readonly take: Take | undefined;
  /** The size of the elements that `take` reports. */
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
  /** True if a row, a value or a listing was missing. */
  readonly isVoid: boolean;
  /** The number of rows and listings that were missing. */
  readonly unreadCount: number;
  /** This is set if the transaction exceeds a batch. The other fields then have only its guarded keys. */
  readonly bulk?: BulkKeys;
  readonly hasWholeRead: boolean;
  readonly usesTime: boolean;
}

export interface EvaluationParts {
  /** Transactions with scripts need this. */
  readonly interpreter?: Interpreter | undefined;
  readonly bounds?: Bounds | undefined;
  /** Is called after each command. It may throw to end the evaluation. */
  readonly afterCommand?: () => void;
}

/** What one transaction has replied and done. */
interface Outcome {
  readonly replies: TransactionResult;
  readonly report: TransactionReport;
}

/** A command that may write is expected to reply with a status, a number or a few of those. */
const SHORT_REPLY_BYTES = 40;
const STILL_WAITING: Outcome = {
  replies: undefined,
  report: {
    hits: 0,
    misses: 0,
    hasWritten: false,
    hasUndeclaredWrites: false,
    returnsData: false,
    take: undefined,
    removedBytes: 0,
    flows: new Map(),
  },
};

/**
 * Runs the transactions one after another, so that each sees the writes of those before it.
 * @throws SplitAndRetry if the result exceeds its bounds.
 */
export function evaluate(
  transactions: readonly Transaction[],
  rows: Rows,
  { interpreter, bounds, afterCommand }: EvaluationParts = {},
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
    if (!view.isVoid) {
      view.encodeCollections();
      checkBounds(view);
      checkFitsBatch(view);
    }
    return evaluationOf(view, outcomes);
  } catch (error) {
    // A bound that a void run exceeds says nothing about the run on the real rows.
    if (error instanceof SplitAndRetry && view.isVoid) return evaluationOf(view, []);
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
    // A waiter may run between two commands of a pipeline, which then goes on with its own state.
    const interrupted = stateIn(view);
    const outcome = runTransaction(view, transactions[index]!, noteReply);
    Object.assign(view, interrupted);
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

/** Returns the fields of a view that belong to the running transaction, as they are at its start. */
function firstStateOf({ commands, seed = 0, audience }: Transaction): Partial<View> {
  return {
    audience,
    seed,
    counts: { hits: 0, misses: 0 },
    flows: new MemberFlows(),
    hasTaken: false,
    removed: undefined,
    hasPopped: false,
    metLimit: undefined,
    hasWritten: false,
    hasUndeclaredWrites: false,
    declaredKeys: commands.some(isEval) ? new Set(namedKeysOf(commands)) : undefined,
  };
}

function stateIn(view: View): Partial<View> {
  const names = Object.keys(firstStateOf({ commands: [] })) as (keyof View)[];
  return Object.fromEntries(names.map((name) => [name, view[name]]));
}

function runTransaction(view: View, transaction: Transaction, noteReply: (bytes: number) => void): Outcome {
  const { commands, watched } = transaction;
  Object.assign(view, firstStateOf(transaction));
  let surplusBytes = 0;
  const run = (words: Words): Reply => {
    const reply = runCommand(view, words);
    const bytes = sizeOfReply(reply);
    view.nowUs += 1;
    surplusBytes += bytes - (dataCommandOf(words).flags.includes('write') ? SHORT_REPLY_BYTES : 0);
    noteReply(bytes);
    return reply;
  };
  const isUnchanged = [...(watched ?? [])].every(([key, position]) => view.isAt(key, position));
  const replies = isUnchanged ? commands.map(run) : undefined;
  if (transaction.guardsTouches === true) {
    for (const [key, item] of view.writes) if (item?.keepsValue === true) view.reads.set(key, 'row');
  }
  warnOfLimit(view, commands);
  const { counts, hasWritten, hasUndeclaredWrites, hasTaken } = view;
  const returnsData = surplusBytes > 0 && !hasTaken;
  const take = takeOf(view, commands, replies ?? []);
  const removedBytes = view.removed?.bytes ?? 0;
  const flows = view.flows.byKey;
  return {
    replies,
    report: { ...counts, hasWritten, hasUndeclaredWrites, returnsData, take, removedBytes, flows },
  };
}

function takeOf(
  { hasPopped, removed }: View,
  commands: readonly Words[],
  replies: readonly Reply[],
): Take | undefined {
  if (removed === undefined) return hasPopped ? 'asked' : undefined;
  // Redis can't pop by score, so schedulers do that with a script which returns the members that it removes.
  const isScriptedPop = (words: Words, index: number): boolean =>
    isEval(words) && [replies[index]].flat().includes(removed.last);
  return hasPopped || commands.some(isScriptedPop) ? 'taken' : 'removed';
}

function warnOfLimit({ metLimit, warnings }: View, commands: readonly Words[]): void {
  const warning = metLimit === undefined ? undefined : limitWarning(commands, metLimit);
  if (warning !== undefined) warnings.add(warning);
}

/** A void evaluation leaves out the values that it has written, which would only be copied between threads. */
function evaluationOf(view: View, outcomes: readonly Outcome[]): Evaluation {
  const { reads, writes, removals, needsValues, missingListings, missingPages, warnings } = view;
  const { unread, hasWholeRead, usesTime, isVoid } = view;
  if (isVoid) writes.forEach((item, key) => item && writes.set(key, { value: '', keepsValue: false }));
  return {
    results: isVoid ? [] : outcomes.map(({ replies }) => replies),
    reports: outcomes.map(({ report }) => report),
    reads,
    writes,
    removals,
    needsValues,
    missingListings,
    missingPages,
    warnings,
    messages: isVoid ? [] : view.messages,
    isVoid: unread.size > 0,
    unreadCount: unread.size,
    hasWholeRead,
    usesTime,
  };
}

/** Returns true if the commands write a key or publish a message. */
export function changesLog({ writes, messages, bulk }: Evaluation): boolean {
  return writes.size + messages.length > 0 || bulk?.parts.some(({ isDeleted }) => isDeleted) === true;
}

export function namedKeysOf(commands: readonly Words[]): Bytes[] {
  return commands.flatMap((words) => keysOf(dataCommandOf(words), words));
}
