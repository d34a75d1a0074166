/** Defines what `ScriptThread` and its worker send each other. */
import type { Bytes } from '../resp/reply.ts';
import type { Evaluation, Transaction } from './evaluate.ts';
import type { ListingResult, Rows } from '../view/view.ts';
import type { Bounds } from '../view/bounds.ts';

export interface WorkerData {
  /** The main thread sets this cell to 1 when it has answered a miss. */
  readonly isAnswered: Int32Array;
  /** Before each message, the worker puts the processor time that it has used so far into this cell. */
  readonly pausedAtCpuMs: Float64Array;
  /** The number of Lua steps that a script may take. If it is undefined, the worker loads no Lua. */
  readonly stepsMax: number | undefined;
}

export interface ScriptRequest {
  readonly transactions: readonly Transaction[];
  readonly rows: Rows & { readonly pages?: ReadonlyMap<string, Bytes> };
  readonly bounds: Bounds | undefined;
  /** If true, the worker sends a `Miss` for what `rows` lacks, and sleeps until it gets the answer. */
  readonly waitsForRows: boolean;
}

/** A key that a script reads, pages of a key, or the name of a listing. */
export type Miss =
  | { readonly key: Bytes }
  | { readonly key: Bytes; readonly pageIds: readonly string[] }
  | { readonly listing: string };

/** An empty answer tells the worker to finish without asking again. */
export interface Fetched {
  readonly items?: Rows['items'];
  readonly pages?: ReadonlyMap<string, Bytes>;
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
