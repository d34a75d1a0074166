/**
 * What the main thread asks of the store's worker threads. One table for both sides: requests and
 * results cross between threads by structured clone, so they hold plain data only.
 */
import { type Epoch, EpochHistory, type LogPoint } from '../../protocol/epoch-history.ts';
import type { KeyedRow } from '../../protocol/row.ts';
import type { AppliedState, KeyPageRequest, ListedRange, RowsCheck } from '../table/store.ts';
import type { SentKeyPage } from './key-pages.ts';
import type { IdempotencyBounds } from './idempotency-table.ts';

export interface StoreCalls {
  /** Opens the thread's connection. All calls down to `countRows` need it. */
  readonly open: { readonly request: OpenRequest; readonly result: OpenedTable };
  /** Writer only. */
  readonly apply: { readonly request: ApplyRequest; readonly result: ApplyResult };
  /**
   * Writer only: a slice of a pass through the table. Answers with what the pass has found where it has come
   * to its end.
   */
  readonly checkRows: { readonly request: undefined; readonly result: RowsCheck | undefined };
  /** Writer only: finishes what a checkpoint began, and empties the WAL. */
  readonly emptyWal: { readonly request: EmptyWalRequest; readonly result: LogPoint | undefined };
  /** Writer only: the same, and where there is no room for it, what the WAL holds is synced. */
  readonly emptyWalOrSync: { readonly request: undefined; readonly result: LogPoint | undefined };
  /** Writer only: a step of a renewal, or its beginning. Answers whether there are more rows to bring. */
  readonly renew: { readonly request: undefined; readonly result: boolean };
  /**
   * Writer only: goes on with the new file, which has the old one's name then. Answers false where a reader
   * was in the way.
   */
  readonly finishRenewal: { readonly request: undefined; readonly result: boolean };
  /** Checkpointer only. */
  readonly checkpoint: { readonly request: undefined; readonly result: CheckpointResult };
  readonly exportSnapshot: { readonly request: { readonly path: string }; readonly result: ExportResult };
  /** SHA-256, hex, of a file that `exportSnapshot` wrote. */
  readonly digestFile: { readonly request: { readonly path: string }; readonly result: string };
  /** Holds on to the state that is applied now, for the `digest` that follows. */
  readonly pin: { readonly request: undefined; readonly result: LogPoint };
  readonly digest: {
    readonly request: DigestRequest;
    readonly result: { readonly rowCount: number; readonly sha256: string };
  };
  /** One page, in the order of row ids. `pin` comes before the first one: all pages are of one state. */
  readonly rowsAfter: { readonly request: RowsRequest; readonly result: RowsPage };
  /** Makes a copy, and from then on has that open instead. */
  readonly copyTable: { readonly request: { readonly path: string }; readonly result: CopiedTable };
  /** One page of a copy, in the order of keys. */
  readonly rowsByKey: { readonly request: KeyedRowsRequest; readonly result: KeyedRowsPage };
  readonly keyPage: { readonly request: KeyPageRequest; readonly result: SentKeyPage };
  readonly countKeys: {
    readonly request: ListedRange;
    readonly result: { readonly lsn: number; readonly count: number };
  };
  readonly countRows: { readonly request: undefined; readonly result: number };
  /** Without `open`: the file is not a store yet. */
  readonly verifyFile: {
    readonly request: { readonly path: string; readonly check: FileCheck };
    readonly result: AppliedRecord;
  };
  readonly adoptFile: {
    readonly request: { readonly path: string; readonly clusterId: string };
    readonly result: AppliedRecord;
  };
}

/**
 * `pages`: every page and row, but not whether the index on the key names exactly the rows. `all` takes five
 * times as long.
 */
export type FileCheck = 'pages' | 'all';

export type StoreCallName = keyof StoreCalls;

export interface OpenRequest {
  readonly path: string;
  readonly mode: 'write' | 'read';
  /** Of the writer: what it reads by itself leaves hints there. */
  readonly hints?: SharedArrayBuffer;
  /** Of the writer. */
  readonly idempotencyBounds?: IdempotencyBounds;
}

/** AppliedState without its class. */
export interface AppliedRecord extends LogPoint {
  readonly clusterId: string;
  readonly epochs: readonly Epoch[];
}

export interface OpenedTable extends AppliedRecord {
  readonly writeLevel: number;
  readonly givesSpaceBack: boolean;
  readonly freeBytes: number;
}

/** Back to what it was made of. */
export function stateOf({ clusterId, lsn, chain, epochs }: AppliedRecord): AppliedState {
  return { clusterId, lsn, chain, history: new EpochHistory(epochs) };
}

/** Batches, put together: one block of bytes crosses between threads without being copied. */
export interface ApplyRequest {
  /** What must be applied already, exactly. */
  readonly after: LogPoint;
  readonly end: LogPoint;
  /**
   * All operations from LSN `after.lsn + 1` on, as operation-codec.ts writes them. They do not change until
   * the answer.
   */
  readonly payload: Uint8Array;
  /** Of the last operation, by the clock of the primary. */
  readonly wallMs: number;
  /** The new history, or null where it stays. */
  readonly epochs: readonly Epoch[] | null;
}

export interface EmptyWalRequest {
  /** The file stays as large as it is: where the disk is nearly full, deletes need that room. */
  readonly keepsRoom: boolean;
}

export interface ApplyResult {
  /** The rolling digest after it, where there is one. */
  readonly digest: string | null;
  /** Room that the disk will have left after the next checkpoint. */
  readonly freeBytes: number;
}

export interface CheckpointResult {
  /** What the checkpoint covers, or undefined where it did not get to the end of the WAL. */
  readonly point: LogPoint | undefined;
  readonly walBytes: number;
}

export interface ExportResult extends AppliedRecord {
  readonly sizeBytes: number;
}

export interface DigestRequest {
  /** Shared: the digest ends where this is no longer `round`. */
  readonly currentRound: Int32Array;
  readonly round: number;
}

export interface RowsRequest {
  /** Only rows whose last write is above. */
  readonly afterLsn: number;
  /** Where the page before ended; 0 for the first. */
  readonly afterRowId: number;
}

export interface RowsPage {
  readonly rows: readonly KeyedRow[];
  /** Where the next page begins, or null where there is none. */
  readonly lastRowId: number | null;
}

export interface CopiedTable extends AppliedRecord {
  readonly rowCount: number;
}

export interface KeyedRowsRequest {
  readonly prefix: string;
  /** Where the page before ended; null for the first. */
  readonly afterKey: string | null;
}

export interface KeyedRowsPage {
  readonly rows: readonly KeyedRow[];
  readonly isLast: boolean;
}

export interface StoreCallMessage {
  readonly id: number;
  readonly name: StoreCallName;
  readonly request: unknown;
}

export interface StoreThreadData {
  readonly isAwaited: boolean;
}

/** The message that ends a thread, after everything asked of it before. */
export const CLOSE_MESSAGE = 'close';

export type StoreReplyMessage =
  | { readonly id: number; readonly outcome: 'done'; readonly result: unknown }
  /** `code` is SQLite's, Node's or ours; the class doesn't cross between threads. */
  | { readonly id: number; readonly outcome: 'failed'; readonly code: string; readonly message: string };
