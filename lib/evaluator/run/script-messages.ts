/** Defines what `ScriptThread` and its worker send each other. */
import type { LuaLimits } from '../lua/engine.ts';
import type { Bytes } from '../resp/reply.ts';
import type { ScoreCacheSizes } from '../stored/score-cache.ts';
import type { Evaluation } from './evaluate.ts';
import type { NamedTransactions } from './sent-scripts.ts';
import type { ListingResult, Rows, StoredItem } from '../view/view.ts';
import type { Bounds } from '../view/bounds.ts';

export interface WorkerData {
  /** The main thread sets this cell to 1 when it has answered a miss. */
  readonly isAnswered: Int32Array;
  /** The worker writes its total processor time here before it sends a message. The next deadline counts from that time. */
  readonly pausedAtCpuMs: Float64Array;
  /** The worker writes its total processor time here before it starts a script, which thereby gets a deadline of its own. */
  readonly scriptAtCpuMs: Float64Array;
  /** If this is undefined, the worker loads no Lua. */
  readonly lua: LuaLimits | undefined;
  readonly scoreCacheSizes: ScoreCacheSizes;
}

export interface ScriptRequest extends NamedTransactions {
  readonly rows: Rows & {
    readonly pages?: ReadonlyMap<string, Bytes>;
    /** The primary sets this. There, a wait for the rows of a DEL costs less than a second run. */
    readonly waitsForDeletes?: boolean;
  };
  readonly bounds: Bounds | undefined;
  /**
   * If this is set, the worker sends a `Miss` for each page that `rows` lacks, and for this many rows and listings.
   * It sleeps until it gets the answer.
   */
  readonly waitsMax: number | undefined;
  /** If this is set, the transaction may exceed a batch (see bulk-script.ts). */
  readonly bulk: BulkRequest | undefined;
}

export interface BulkRequest {
  /** The worker fetches all rows that a void run has missed, and keeps them for the next request with the same id. */
  readonly id: string;
  readonly batchKeysMax: number;
  /** The kept rows of these keys are out of date. */
  readonly changedKeys: readonly Bytes[];
}

/** Keys that a script reads, pages of a key, or the name of a listing. */
export type Miss =
  | { readonly keys: readonly Bytes[]; readonly needsValues: boolean }
  | { readonly key: Bytes; readonly head: StoredItem; readonly pageIds: readonly string[] }
  | { readonly listing: string };

/** An empty answer tells the worker to finish without asking again. */
export interface Fetched {
  readonly items?: Rows['items'];
  readonly pages?: ReadonlyMap<string, Bytes | undefined>;
  readonly listing?: ListingResult;
}

export type Fetch = (miss: Miss) => Promise<Fetched>;

export type WorkerMessage =
  | { readonly miss: Miss }
  | { readonly evaluation: Evaluation }
  /** The result has exceeded its bounds. */
  | { readonly refusal: string }
  /** The interpreter may be damaged. The worker loads a new one, and then says again that it is ready. */
  | { readonly crash: string };
