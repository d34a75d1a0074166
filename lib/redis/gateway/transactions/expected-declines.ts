/**
 * Predicts which transactions the primary will decline, to save the round trip.
 *
 * The primary declines a transaction that both writes and returns stored data, such as GET plus EXPIRE. It
 * logs replies in order to answer retries, so the data would be copied into the log. Pops and other removals
 * are exempt. It also declines a script that uses the keys of another database.
 *
 * A transaction is expected to behave like the last one of its *kind*: the same database, command names and scripts.
 */
import { nameOf } from '../../evaluator/commands/command.ts';
import { type ScriptCache, isEval } from '../../evaluator/lua/script-cache.ts';
import type { TransactionReport } from '../../evaluator/run/evaluate.ts';
import type { PendingTransaction } from './pending-transaction.ts';

const KINDS_MAX = 1_024;
const NAMES_MAX = 16;

export class ExpectedDeclines {
  readonly #scripts: ScriptCache;
  /** The kinds that the primary would decline, oldest first. */
  readonly #kinds = new Set<string>();

  constructor(scripts: ScriptCache) {
    this.#scripts = scripts;
  }

  expects(pending: PendingTransaction): boolean {
    return this.#kinds.size > 0 && this.#kinds.has(this.#kindOf(pending));
  }

  /** Call this after the gateway has run a transaction itself. */
  note(pending: PendingTransaction, { hasWritten, returnsData, spansDatabases }: TransactionReport): void {
    if (spansDatabases || (hasWritten && returnsData)) this.#kinds.add(this.#kindOf(pending));
    else if (this.#kinds.size > 0) this.#kinds.delete(this.#kindOf(pending));
    if (this.#kinds.size > KINDS_MAX) this.#kinds.delete(this.#kinds.values().next().value!);
  }

  /** Repeated names count once, so a pipeline's length does not matter. */
  #kindOf({ database, transaction: { commands } }: PendingTransaction): string {
    const names = commands.map((argv) => (isEval(argv) ? this.#scripts.shaOf(argv[1]!) : nameOf(argv)));
    return database.layout.prefix + [...new Set(names)].slice(0, NAMES_MAX).join();
  }
}
