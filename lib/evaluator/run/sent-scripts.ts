/** Lets the source of a script cross to a thread only once. After that, a short name stands in its place. */
import { COMMAND_LIMITS } from '../limits.ts';
import { isEval } from '../lua/script-cache.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Transaction } from './evaluate.ts';

export interface NamedTransactions {
  /** Each EVAL has the index of its source in place of that source. */
  readonly transactions: readonly Transaction[];
  /** The thread keeps this many of its sources, and appends the new ones. */
  readonly keptCount: number;
  readonly newSources: readonly Bytes[];
}

/** An entry costs about this much memory on top of its script. */
const ENTRY_BYTES = 256;

/** The main thread's record of the sources that one thread has. */
export class SentScripts {
  readonly #indexes = new Map<Bytes, string>();
  #bytes = 0;

  name(transactions: readonly Transaction[]): NamedTransactions {
    if (this.#bytes > COMMAND_LIMITS.cachedScriptBytesMax / 4) {
      this.#indexes.clear();
      this.#bytes = 0;
    }
    const keptCount = this.#indexes.size;
    const newSources: Bytes[] = [];
    const named = withScripts(transactions, (source) => {
      if (!this.#indexes.has(source)) {
        // The copy does not keep a connection's input alive, of which `source` may be a slice.
        this.#indexes.set(structuredClone(source), String(this.#indexes.size));
        this.#bytes += source.length + ENTRY_BYTES;
        newSources.push(source);
      }
      return this.#indexes.get(source)!;
    });
    return { transactions: named, keptCount, newSources };
  }
}

/** The sources that a thread has received. */
export class ReceivedScripts {
  #sources: readonly Bytes[] = [];

  resolve({ transactions, keptCount, newSources }: NamedTransactions): readonly Transaction[] {
    if (newSources.length > 0) this.#sources = [...this.#sources.slice(0, keptCount), ...newSources];
    return withScripts(transactions, (index) => this.#sources[Number(index)]!);
  }
}

function withScripts(transactions: readonly Transaction[], replace: (script: Bytes) => Bytes): Transaction[] {
  return transactions.map((transaction) => ({
    ...transaction,
    commands: transaction.commands.map((words) =>
      isEval(words) ? words.with(1, replace(words[1]!)) : words,
    ),
  }));
}
