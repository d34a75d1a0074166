/**
 * Lets a script's thread guess the row of an undeclared key, instead of pausing for it. The guess is the row
 * that the thread last wrote or fetched, or else that the key is missing. The main thread checks each guess.
 * See "Guessed rows" in ../README.md.
 */
import { LRUCache } from 'lru-cache';
import { KIB, MIB } from '../../../base/limits.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Item, Rows } from '../view/view.ts';
import type { Evaluation } from './evaluate.ts';
import type { Guessing } from './script-messages.ts';

/** A wrong guess costs a whole run, so a kind of guess must first have been right in this many runs in a row. */
export const TRUSTED_STREAK = 32;
const KINDS_BYTES_MAX = MIB;
const ROWS_BYTES_MAX = 8 * MIB;
const ROW_BYTES_MAX = 16 * KIB;
/** The estimated memory overhead per row or kind. */
const ENTRY_BYTES = 200;

export class GuessedRows {
  /** The source of the running script. */
  source: Bytes = '';
  readonly #rows = new LRUCache<string, Item>({ maxSize: ROWS_BYTES_MAX, maxEntrySize: ROW_BYTES_MAX });
  readonly #streaks = new LRUCache<string, number>({ maxSize: KINDS_BYTES_MAX });
  readonly #hasGuessed: Int32Array;
  #guessing: Guessing = { owner: '', mayGuess: false };
  /** The undeclared keys of this run, each with the row that was guessed or would have been. */
  readonly #lookups = new Map<Bytes, { readonly kind: string; readonly guess: Item | undefined }>();
  /** The rows after the last run. They are dropped if it is repeated, because it then commits nothing. */
  readonly #pendingRows = new Map<string, Item | undefined>();

  /** @param hasGuessed see `WorkerData`. */
  constructor(hasGuessed: Int32Array) {
    this.#hasGuessed = hasGuessed;
  }

  beginRun(guessing: Guessing): void {
    for (const [name, row] of guessing.mayGuess ? this.#pendingRows : []) {
      if (row === undefined) this.#rows.delete(name);
      else this.#rows.set(name, row, { size: name.length + row.value.length + ENTRY_BYTES });
    }
    this.#pendingRows.clear();
    this.#lookups.clear();
    this.#guessing = guessing;
  }

  /** Returns undefined if the caller has to fetch the row. */
  guess(key: Bytes, nowMs: number): { readonly row: Item | undefined } | undefined {
    const { owner, mayGuess } = this.#guessing;
    const known = this.#rows.get(owner + key);
    const row = (known?.deadlineMs ?? Infinity) > nowMs ? known : undefined;
    // The length tells scripts apart well enough, and is cheaper than a hash.
    const kind = `${owner}${this.source.length} ${row === undefined} ${suffixOf(key)}`;
    this.#lookups.set(key, { kind, guess: row });
    if (!mayGuess || this.#streaks.get(kind) !== TRUSTED_STREAK) return undefined;
    Atomics.store(this.#hasGuessed, 0, 1);
    return { row };
  }

  /** Learns from a run. @param items the rows that it has used, whether given, fetched or guessed. */
  endRun(evaluation: Evaluation, items: Rows['items']): void {
    const verdicts = new Map<string, boolean>();
    for (const [key, { kind, guess }] of this.#lookups) {
      // A run that has used up its pauses proves nothing about a key, but a trusted guess needs proof.
      if (!items.has(key) && this.#streaks.get(kind) !== TRUSTED_STREAK) continue;
      const isRight = items.has(key) && isRightGuess(key, guess, items.get(key), evaluation);
      verdicts.set(kind, isRight && verdicts.get(kind) !== false);
      this.#remember(key, items.get(key));
    }
    for (const [kind, isRight] of verdicts) {
      const streak = isRight ? Math.min(TRUSTED_STREAK, (this.#streaks.get(kind) ?? 0) + 1) : 0;
      this.#streaks.set(kind, streak, { size: kind.length + ENTRY_BYTES });
    }
    for (const [key, item] of evaluation.writes) {
      // Scripts that declare all their keys don't fill the cache.
      if (this.#lookups.size > 0 || this.#rows.has(this.#guessing.owner + key)) this.#remember(key, item);
    }
  }

  #remember(key: Bytes, item: Item | undefined): void {
    const row = item && { value: item.value, deadlineMs: item.deadlineMs };
    this.#pendingRows.set(this.#guessing.owner + key, row);
  }
}

/** The commit sets the exact expiry time, so a guess may differ in it unless a command has used it. */
export function isRightGuess(
  key: Bytes,
  guess: Item | undefined,
  row: Item | undefined,
  { deadlineReads }: Evaluation,
): boolean {
  return guess?.value === row?.value && (!deadlineReads.has(key) || guess?.deadlineMs === row?.deadlineMs);
}

/** Returns `lock` for `job:17:lock`, and nothing for a key that ends in an id. */
function suffixOf(key: Bytes): Bytes {
  const suffix = key.slice(key.lastIndexOf(':') + 1);
  return /\d/.test(suffix) ? '' : suffix;
}
