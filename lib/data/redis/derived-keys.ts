/**
 * Predicts which undeclared keys a script will read, so that their rows can be sent to the worker thread
 * together with the script.
 *
 * Scripts often derive keys from declared keys, as in `KEYS[1] .. ':lock'`, and each would cost a round trip
 * to the main thread. So this class remembers the suffixes of each script's last run. A wrong prediction
 * costs one read, and changes no reply.
 */
import { LruCache } from '../../base/lru-cache.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { namedKeysOf } from '../../evaluator/run/evaluate.ts';

interface Derivation {
  /** The index of the declared key to which the script appends the suffix. */
  readonly keyIndex: number;
  readonly suffix: Bytes;
}

/**
 * The most suffixes (such as `:lock`) that are remembered for one script. A script that appends more to its
 * declared keys probably computes them from data, so they would not predict its next run.
 */
const DERIVATIONS_MAX = 8;
const ENTRY_BYTES = 256;

export class DerivedKeys {
  readonly #bySource = new LruCache<Bytes, readonly Derivation[]>(
    () => COMMAND_LIMITS.cachedScriptBytesMax / 4,
  );

  /**
   * Returns the keys that these EVAL commands will probably read without declaring them in KEYS.
   *
   * It also forgets the scripts' key suffixes, which `learn` records again after a successful run. Otherwise
   * a predicted key whose value exceeds the read limit would make every later run of the script fail.
   */
  predict(evals: readonly Argv[]): Bytes[] {
    const predicted = evals.flatMap((argv) => {
      const derivations = this.#bySource.get(argv[1]!) ?? [];
      const declared = derivations.length > 0 ? namedKeysOf([argv]) : [];
      return derivations.flatMap(({ keyIndex, suffix }) => declared[keyIndex]?.concat(suffix) ?? []);
    });
    for (const [, source] of evals) this.#bySource.delete(source!);
    return predicted;
  }

  /** @param undeclared the keys that these EVAL commands have read without declaring them. */
  learn(evals: readonly Argv[], undeclared: readonly Bytes[]): void {
    if (undeclared.length === 0) return;
    const byStem = Map.groupBy(undeclared, (key) => key.slice(0, key.lastIndexOf(':')));
    for (const [source, argv] of new Map(evals.map((each) => [each[1]!, each]))) {
      const derivations: Derivation[] = [];
      let bytes = source.length + ENTRY_BYTES;
      for (const [keyIndex, stem] of namedKeysOf([argv]).entries()) {
        for (const key of byStem.get(stem) ?? []) {
          derivations.push({ keyIndex, suffix: key.slice(stem.length) });
          bytes += key.length + ENTRY_BYTES;
        }
      }
      const isUseful = derivations.length > 0 && derivations.length <= DERIVATIONS_MAX;
      if (isUseful) this.#bySource.set(source, derivations, bytes);
    }
  }
}
