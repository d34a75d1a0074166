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
   * The kinds of transactions whose last run wrote a key and also replied with stored data, such as a GETSET
   * that returned a large value. A kind is a list of command names and script hashes. The primary would
   * refuse these transactions, so the gateway runs them itself. The oldest entry comes first.
   */
  readonly #kinds = new Set<string>();

  constructor(scripts: ScriptCache) {
    this.#scripts = scripts;
  }

  expects(transaction: Transaction): boolean {
    return this.#kinds.size > 0 && this.#kinds.has(this.#kindOf(transaction));
  }

  /**
   * Call this after the gateway has run a transaction itself. It remembers whether the transaction both
   * changed a key and replied with stored data, as GETSET does. The primary declines such transactions, so
   * next time the gateway can run the same commands without asking it first (see `expects`).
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
