/**
 * Predicts which transactions will both write and return stored data, from what the same kind of transaction
 * did last time. A transaction's *kind* is the list of its command names and script hashes.
 *
 * The primary declines such transactions (except those that remove members, such as pops): it logs the
 * replies of writes to answer retries, so the returned data would be copied into the log. The prediction lets
 * the gateway run them itself at once, which saves a round trip.
 */
import { nameOf } from '../../evaluator/commands/command.ts';
import { type ScriptCache, isEval } from '../../evaluator/lua/script-cache.ts';
import type { Transaction, TransactionReport } from '../../evaluator/run/evaluate.ts';

const KINDS_MAX = 1_024;
const NAMES_MAX = 16;

export class DataReturns {
  readonly #scripts: ScriptCache;
  /**
   * The command sequences that last time both wrote and returned stored data, oldest first. The primary
   * refuses to run such transactions, so the gateway runs them itself.
   */
  readonly #kinds = new Set<string>();

  constructor(scripts: ScriptCache) {
    this.#scripts = scripts;
  }

  expects(transaction: Transaction): boolean {
    return this.#kinds.size > 0 && this.#kinds.has(this.#kindOf(transaction));
  }

  /**
   * Records whether a transaction that the gateway has run both wrote and returned stored data. `expects`
   * then predicts the same for transactions with the same commands.
   */
  note(transaction: Transaction, { hasWritten, returnsData }: TransactionReport): void {
    if (hasWritten && returnsData) this.#kinds.add(this.#kindOf(transaction));
    else if (this.#kinds.size > 0) this.#kinds.delete(this.#kindOf(transaction));
    if (this.#kinds.size > KINDS_MAX) this.#kinds.delete(this.#kinds.values().next().value!);
  }

  /**
   * Joins the distinct command names, so that pipelines that differ only in length count as the same kind.
   */
  #kindOf({ commands }: Transaction): string {
    const names = commands.map((argv) => (isEval(argv) ? this.#scripts.shaOf(argv[1]!) : nameOf(argv)));
    return [...new Set(names)].slice(0, NAMES_MAX).join();
  }
}
