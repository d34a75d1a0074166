/**
 * Predicts which undeclared keys a script will read, so that their rows can be sent to the worker thread
 * together with the script.
 *
 * Scripts often derive keys from declared keys, as in `KEYS[1] .. ':lock'`, and each would cost a round trip
 * to the main thread. So this class remembers the suffixes of each script's last run. A wrong prediction
 * costs one read, and changes no reply.
 */
import { LRUCache } from 'lru-cache';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { namedKeysOf } from '../../evaluator/run/evaluate.ts';

interface Derivation {
  /** The index in KEYS, counted from 0. */
  readonly keyIndex: number;
  readonly suffix: Bytes;
}

/** A script with more suffixes probably computes them from data, so none is remembered. */
const DERIVATIONS_MAX = 8;
const ENTRY_BYTES = 256;

export class DerivedKeys {
  readonly #bySource = new LRUCache<Bytes, readonly Derivation[]>({
    maxSize: COMMAND_LIMITS.cachedScriptBytesMax / 4,
  });

  /**
   * Each prediction is used once, and only a successful run renews it. Otherwise a predicted key that is too
   * large to load would fail every later run of the script.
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

  /** @param undeclared the keys outside KEYS that the scripts have read. */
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
      if (isUseful) this.#bySource.set(source, derivations, { size: bytes });
    }
  }
}
