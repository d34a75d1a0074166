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
  /**
   * Shared memory in which the worker thread stores its total CPU time whenever it pauses to wait for the
   * main thread. The main thread measures a script's CPU time from this value, so that the thread's earlier
   * work does not count towards the script's time limit.
   */
  readonly pausedAtCpuMs: Float64Array;
  /**
   * Shared memory that holds the worker thread's total CPU time at the start of the current script. The main
   * thread subtracts it from the latest total, so that earlier scripts don't count towards this script's time
   * limit.
   */
  readonly scriptAtCpuMs: Float64Array;
  /** The limits for the Lua interpreter. If undefined, the worker does not load an interpreter. */
  readonly lua: LuaLimits | undefined;
  readonly scoreCacheSizes: ScoreCacheSizes;
}

export interface ScriptRequest extends NamedTransactions {
  readonly rows: Rows & {
    readonly pages?: ReadonlyMap<string, Bytes>;
    /**
     * Decides what happens when a script calls DEL on keys that have not been fetched. If true, the script
     * pauses while the main thread fetches them. Otherwise it continues, and runs again once they are
     * fetched. The primary sets this option, because reading its own table is cheaper than a second run.
     */
    readonly waitsForDeletes?: boolean;
  };
  readonly bounds: Bounds | undefined;
  /**
   * A script may need a key, or a SCAN or KEYS result, that its worker thread does not have. The worker then
   * waits while the main thread fetches it. This is the maximum number of such waits. Waits for the pages of
   * a large collection don't count. If undefined, the worker never waits.
   */
  readonly waitsMax: number | undefined;
  /**
   * If set, the transaction may use more keys than the store accepts in one write request (see
   * bulk-script.ts).
   */
  readonly bulk: BulkRequest | undefined;
}

export interface BulkRequest {
  /**
   * Identifies the transaction across retries. The worker keeps the fetched rows for the next request with
   * the same id.
   */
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

/**
 * The data that the main thread has fetched at a worker thread's request. If the fetch fails, the object is
 * empty. The worker then finishes its evaluation without the data, and asks for nothing more.
 */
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
