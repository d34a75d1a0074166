/** Defines what `ScriptThread` and its worker send each other. */
import type { LuaLimits } from '../lua/engine.ts';
import type { Bytes } from '../resp/reply.ts';
import type { ScoreCacheSizes } from '../stored/score-cache.ts';
import type { Evaluation } from './evaluate.ts';
import type { NamedTransactions } from './sent-scripts.ts';
import type { ListingResult, Rows, StoredItem } from '../view/view.ts';
import type { Bounds } from '../view/bounds.ts';

export interface WorkerData {
  /** A shared flag. The main thread sets it to 1 after it has answered the worker's request for data. */
  readonly isAnswered: Int32Array;
  /** A shared flag. The worker sets it to 1 when it guesses a row, so that it outlasts a killed worker. */
  readonly hasGuessed: Int32Array;
  /** The worker's total CPU time at its last pause, in shared memory. */
  readonly pausedAtCpuMs: Float64Array;
  /** The same at the start of the current script. A time limit counts from the later of the two. */
  readonly scriptAtCpuMs: Float64Array;
  /** Without these, the worker loads no interpreter. */
  readonly lua: LuaLimits | undefined;
  readonly scoreCacheSizes: ScoreCacheSizes;
}

export interface ScriptRequest extends NamedTransactions {
  readonly rows: Rows & {
    readonly pages?: ReadonlyMap<string, Bytes>;
    /**
     * Makes a DEL of unfetched keys pause for their rows, instead of causing a rerun. The primary sets it,
     * because reading its own table is cheaper than a second run.
     */
    readonly waitsForDeletes?: boolean;
  };
  readonly bounds: Bounds | undefined;
  /**
   * How often the worker may wait for rows or listings. After that, the commands continue without the data,
   * and must run again. Waits for pages don't count. If undefined, the worker never waits.
   */
  readonly waitsMax: number | undefined;
  /** Allows a bulk script (see bulk-script.ts). */
  readonly bulk: BulkRequest | undefined;
  /** Set by a caller that checks `Evaluation.guesses`. */
  readonly guessing: Guessing | undefined;
}

export interface Guessing {
  /** Identifies the access token and the database. A guess never uses the rows of another owner. */
  readonly owner: string;
  /** False if this run repeats the previous one. */
  readonly mayGuess: boolean;
}

export interface BulkRequest {
  /** Identifies the transaction across retries, so that the worker can reuse its fetched rows. */
  readonly id: string;
  readonly batchKeysMax: number;
  /** The keys that have changed since the previous attempt. The worker must fetch their rows again. */
  readonly changedKeys: readonly Bytes[];
}

/**
 * A worker's request for data that it lacks: rows, pages of a collection, or the result of a SCAN or KEYS.
 */
export type Miss =
  | { readonly keys: readonly Bytes[]; readonly needsValues: boolean }
  | { readonly key: Bytes; readonly root: StoredItem; readonly pageIds: readonly string[] }
  | { readonly listing: string };

/** The answer to a `Miss`. It is empty if the fetch has failed, and the worker then asks for no more. */
export interface Fetched {
  readonly items?: Rows['items'];
  readonly pages?: ReadonlyMap<string, Bytes | undefined>;
  readonly listing?: ListingResult;
}

export type Fetch = (miss: Miss) => Promise<Fetched>;

export type WorkerMessage =
  | { readonly miss: Miss }
  | { readonly evaluation: Evaluation }
  /** The commands exceeded a limit. `refusal` is the error message. */
  | { readonly refusal: string }
  /**
   * The evaluation threw, so the interpreter may be corrupt. The worker loads a new one, and then sends
   * `ready` again.
   */
  | { readonly crash: string };
