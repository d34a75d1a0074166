/**
 * Predicts which transactions the primary will refuse to run, so that the gateway can run them itself without
 * a wasted round trip.
 *
 * The primary refuses a transaction that both writes and returns stored data, such as GET plus EXPIRE. It
 * logs the replies of writes in order to answer retries, so the data would be copied into the log.
 * Transactions that remove members, such as pops, are exempt.
 *
 * A transaction is expected to behave like the last one of the same *kind*, that is, with the same command
 * names and script hashes.
 */
import { nameOf } from '../../evaluator/commands/command.ts';
import { type ScriptCache, isEval } from '../../evaluator/lua/script-cache.ts';
import type { Transaction, TransactionReport } from '../../evaluator/run/evaluate.ts';

const KINDS_MAX = 1_024;
const NAMES_MAX = 16;

export class DataReturns {
  readonly #scripts: ScriptCache;
  /**
   * The primary refuses to run a transaction that both writes and returns stored data, such as GET plus
   * EXPIRE. This set remembers such transactions by their command names and script hashes, oldest first. Next
   * time, the gateway runs them itself without asking the primary.
   */
  readonly #kinds = new Set<string>();

  constructor(scripts: ScriptCache) {
    this.#scripts = scripts;
  }

  expects(transaction: Transaction): boolean {
    return this.#kinds.size > 0 && this.#kinds.has(this.#kindOf(transaction));
  }

  /**
   * The primary refuses to run a transaction that both writes and returns stored data, as GETSET does,
   * because it would have to log the reply. The gateway must run such a transaction itself.
   *
   * Call this after the gateway has run a transaction. It remembers whether the commands were of that kind,
   * so that next time the gateway need not try the primary first (see `expects`).
   */
  note(transaction: Transaction, { hasWritten, returnsData }: TransactionReport): void {
    if (hasWritten && returnsData) this.#kinds.add(this.#kindOf(transaction));
    else if (this.#kinds.size > 0) this.#kinds.delete(this.#kindOf(transaction));
    if (this.#kinds.size > KINDS_MAX) this.#kinds.delete(this.#kinds.values().next().value!);
  }

  /**
   * Returns a label that similar transactions share: their command names, without repeats. For example, a
   * pipeline of LPOPs has the label `lpop` whatever its length. A script is named by its SHA-1.
   */
  #kindOf({ commands }: Transaction): string {
    const names = commands.map((argv) => (isEval(argv) ? this.#scripts.shaOf(argv[1]!) : nameOf(argv)));
    return [...new Set(names)].slice(0, NAMES_MAX).join();
  }
}
