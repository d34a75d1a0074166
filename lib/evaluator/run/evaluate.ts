/** Works out what transactions reply and write. This module is pure, so it can run in any thread, and again. */
import { COMMAND_LIMITS } from '../limits.ts';
import type { Words } from '../resp/words.ts';
import { type Bytes, type Reply, type RespVersion, sizeOfReply } from '../resp/reply.ts';
import { keysOf } from '../commands/command.ts';
import { dataCommandOf, runCommand } from '../commands/data-commands.ts';
import { isEval } from '../lua/script-cache.ts';
import { type Audience, type Counts, type Interpreter, type Rows, View } from '../view/view.ts';
import { type ResultBounds, checkBounds } from './result-bounds.ts';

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
}

/** One reply for each command, or undefined if a watched key has changed. */
export type TransactionResult = Reply[] | undefined;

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
  /** The hits and misses of each transaction. */
  readonly counts: readonly Counts[];
  /** Says of each transaction whether its scripts may have published, or have written a key that it does not name. */
  readonly hasUndeclaredWrites: readonly boolean[];
  /** True if a row, a value or a listing was missing. */
  readonly isVoid: boolean;
  readonly hasWholeRead: boolean;
  readonly usesTime: boolean;
}

export interface EvaluationParts {
  /** Transactions with scripts need this. */
  readonly interpreter?: Interpreter | undefined;
  readonly bounds?: ResultBounds | undefined;
  /** Is called after each command. It may throw to end the evaluation. */
  readonly afterCommand?: () => void;
}

const WIDEST_BOUNDS: ResultBounds = { replyBytesMax: COMMAND_LIMITS.replyBytesMax };

/**
 * Runs the transactions one after another, so that each sees the writes of those before it.
 * @throws SplitAndRetry if the result exceeds its bounds.
 */
export function evaluate(
  transactions: readonly Transaction[],
  rows: Rows,
  { interpreter, bounds = WIDEST_BOUNDS, afterCommand }: EvaluationParts = {},
): Evaluation {
  const view = new View(rows, interpreter);
  let replyBytes = 0;
  const run = (words: Words): Reply => {
    const reply = runCommand(view, words);
    view.nowUs += 1;
    replyBytes += sizeOfReply(reply);
    checkBounds(view, replyBytes, bounds);
    afterCommand?.();
    return reply;
  };
  const counts: Counts[] = [];
  const hasUndeclaredWrites: boolean[] = [];
  const results = transactions.map(({ commands, watched = [], seed = 0, audience }) => {
    view.audience = audience;
    view.seed = seed;
    view.counts = { hits: 0, misses: 0 };
    counts.push(view.counts);
    view.changedKeys.clear();
    const messageCount = view.messages.length;
    const isUnchanged = [...watched].every(([key, position]) => view.isAt(key, position));
    const replies = isUnchanged ? commands.map(run) : undefined;
    hasUndeclaredWrites.push(
      commands.some(isEval) && (view.messages.length > messageCount || !namesAll(commands, view.changedKeys)),
    );
    return replies;
  });
  view.encodeCollections();
  checkBounds(view, replyBytes, bounds);
  const { reads, writes, removals, needsValues, missingListings, missingPages, warnings } = view;
  const { unread, hasWholeRead, usesTime } = view;
  return {
    results,
    reads,
    writes,
    removals,
    needsValues,
    missingListings,
    missingPages,
    warnings,
    messages: view.messages,
    counts,
    hasUndeclaredWrites,
    isVoid: unread.size > 0,
    hasWholeRead,
    usesTime,
  };
}

function namesAll(commands: readonly Words[], keys: ReadonlySet<Bytes>): boolean {
  return keys.isSubsetOf(new Set(commands.flatMap((words) => keysOf(dataCommandOf(words), words))));
}
