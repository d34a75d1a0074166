/**
 * Remembers which kinds of transaction have last both written and returned data. The primary would decline the next
 * one of that kind (rule P15), so the gateway saves the round trip. A kind is a sequence of commands and scripts.
 */
import { nameOf } from '../../evaluator/commands/command.ts';
import { type ScriptCache, isEval } from '../../evaluator/lua/script-cache.ts';
import type { Transaction, TransactionReport } from '../../evaluator/run/evaluate.ts';

const KINDS_MAX = 1_024;
const NAMES_MAX = 16;

export class DataReturns {
  readonly #scripts: ScriptCache;
  /** The oldest kind comes first. */
  readonly #kinds = new Set<string>();

  constructor(scripts: ScriptCache) {
    this.#scripts = scripts;
  }

  expects(transaction: Transaction): boolean {
    return this.#kinds.size > 0 && this.#kinds.has(this.#kindOf(transaction));
  }

  /** Takes the report of a transaction that the gateway has run itself. */
  note(transaction: Transaction, { hasWritten, returnsData }: TransactionReport): void {
    if (hasWritten && returnsData) this.#kinds.add(this.#kindOf(transaction));
    else if (this.#kinds.size > 0) this.#kinds.delete(this.#kindOf(transaction));
    if (this.#kinds.size > KINDS_MAX) this.#kinds.delete(this.#kinds.values().next().value!);
  }

  /** A name counts once, so that pipelines of any length are of one kind. */
  #kindOf({ commands }: Transaction): string {
    const names = commands.map((words) => (isEval(words) ? this.#scripts.shaOf(words[1]!) : nameOf(words)));
    return [...new Set(names)].slice(0, NAMES_MAX).join();
  }
}
