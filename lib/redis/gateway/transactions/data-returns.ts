/**
 * Predicts which transactions the primary will decline, to save the round trip.
 *
 * The primary declines a transaction that both writes and returns stored data, such as GET plus EXPIRE. It
 * logs replies in order to answer retries, so the data would be copied into the log. Pops and other removals
 * are exempt.
 *
 * A transaction is expected to behave like the last one of its *kind*: the same command names and scripts.
 */
import { nameOf } from '../../evaluator/commands/command.ts';
import { type ScriptCache, isEval } from '../../evaluator/lua/script-cache.ts';
import type { Transaction, TransactionReport } from '../../evaluator/run/evaluate.ts';

const KINDS_MAX = 1_024;
const NAMES_MAX = 16;

export class DataReturns {
  readonly #scripts: ScriptCache;
  /** The kinds that the primary would decline, oldest first. */
  readonly #kinds = new Set<string>();

  constructor(scripts: ScriptCache) {
    this.#scripts = scripts;
  }

  expects(transaction: Transaction): boolean {
    return this.#kinds.size > 0 && this.#kinds.has(this.#kindOf(transaction));
  }

  /** Call this after the gateway has run a transaction itself. */
  note(transaction: Transaction, { hasWritten, returnsData }: TransactionReport): void {
    if (hasWritten && returnsData) this.#kinds.add(this.#kindOf(transaction));
    else if (this.#kinds.size > 0) this.#kinds.delete(this.#kindOf(transaction));
    if (this.#kinds.size > KINDS_MAX) this.#kinds.delete(this.#kinds.values().next().value!);
  }

  /** Repeated names count once, so a pipeline's length does not matter. */
  #kindOf({ commands }: Transaction): string {
    const names = commands.map((argv) => (isEval(argv) ? this.#scripts.shaOf(argv[1]!) : nameOf(argv)));
    return [...new Set(names)].slice(0, NAMES_MAX).join();
  }
}
