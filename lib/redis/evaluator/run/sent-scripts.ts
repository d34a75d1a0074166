/**
 * Sends each script's source to a worker thread only once. Later requests refer to the script by an index.
 */
import { COMMAND_LIMITS } from '../limits.ts';
import { isEval } from '../lua/script-cache.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Transaction } from './evaluate.ts';

export interface NamedTransactions {
  /** The transactions, with the source of each EVAL replaced by its index in the worker's list of scripts. */
  readonly transactions: readonly Transaction[];
  /** The worker truncates its list to this length, and appends `newSources`. 0 clears an oversized list. */
  readonly keptCount: number;
  readonly newSources: readonly Bytes[];
}

/** The estimated memory overhead per script, in addition to its source. */
const ENTRY_BYTES = 256;

/** Tracks, in the main thread, which scripts a worker has already received. */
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
        // The source may be a slice of a connection's input, and would keep all of it in memory.
        this.#indexes.set(structuredClone(source), String(this.#indexes.size));
        this.#bytes += source.length + ENTRY_BYTES;
        newSources.push(source);
      }
      return this.#indexes.get(source)!;
    });
    return { transactions: named, keptCount, newSources };
  }
}

/** The worker's list of the script sources that it has received from the main thread. */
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
    commands: transaction.commands.map((argv) => (isEval(argv) ? argv.with(1, replace(argv[1]!)) : argv)),
  }));
}
