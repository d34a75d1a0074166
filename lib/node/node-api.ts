/**
 * What a node offers to those around it: http/ and cli/ know a node by this type alone.
 * http/ translates between it and requests, and decides nothing itself.
 */
import type {
  CarryOutWrite,
  ForwardListener,
  ForwardedWrite,
  WriteRoute,
} from '../cluster/forwarding/forwarded-write.ts';
import type { StepReadsApi } from '../cluster/step/step-reads-api.ts';
import type { NodeImports } from '../data/import/import-api.ts';
import type { KeyCount, KeyList, KeyListRequest, ReadResult, TableExport } from '../data/read-api.ts';
import type { Watch, WatchRequest } from '../data/watch/watch-api.ts';
import type {
  BatchResult,
  BatchWrite,
  KeyRemoval,
  TellListener,
  WriteCondition,
  WriteDurability,
  WriteListener,
  WriteResult,
} from '../data/write-api.ts';
import type { TransportRequest, TransportResponse } from '../env/network/transport.ts';
import type { IdempotentRequest } from '../protocol/idempotency-record.ts';
import type { KeyRange } from '../protocol/key-range.ts';
import type { ByteRange, EncodedPuts } from '../protocol/operation-codec.ts';
import type { Position } from '../protocol/position.ts';
import type { PromoteEvent, PromoteOptions } from '../protocol/promotion-document.ts';
import type { RequestedOperation } from '../protocol/requested-operation.ts';
import type { NodeStatus } from '../protocol/status-document.ts';
import type { HotReads } from '../storage/hot-reads.ts';

export interface NodeApi {
  readonly nodeId: string;
  /** Null while it belongs to none yet. */
  readonly clusterId: string | null;
  readonly nodeName: string;

  /** Position of the newest operation that reads here show. */
  visiblePosition(): Position;

  /** @throws ShiplogError `not-ready` while there is no consistent state. */
  read(key: string): ReadResult | undefined;

  readonly step: StepReadsApi;

  /** For reads of what is in memory; undefined while there is no consistent state. */
  hotReads(): HotReads | undefined;

  /**
   * Several reads of one state, in the order of the keys. `onValue` may throw: nothing more is read then.
   * @throws ShiplogError as `read`.
   */
  readAll(
    keys: readonly string[],
    onValue?: (value: string, index: number) => void,
  ): readonly (ReadResult | undefined)[];

  /**
   * Keys as reads show them when it is called, or later. Fewer than `limit` where their values are large.
   * @throws ShiplogError `not-ready`, `disk-full`, `position-not-reached` where the database is far behind.
   */
  listKeys(request: KeyListRequest): Promise<KeyList>;
  /**
   * Takes as long as there are keys in the range.
   * @throws ShiplogError as `listKeys`.
   */
  countKeys(range: KeyRange): Promise<KeyCount>;

  /**
   * Deletes the keys in a range that are there when it is called; what is written meanwhile stays. Tells how
   * far it is after each of many batches, in the order of the keys. Whoever leaves early ends it there, or
   * some batches later.
   * @throws ShiplogError as `writeBatch` and `listKeys`: the keys up to there are deleted.
   */
  deleteKeys(range: KeyRange, durability?: WriteDurability): AsyncIterable<KeyRemoval>;

  /**
   * Changes of keys in the order of the log, each once, until the signal aborts.
   * @throws ShiplogError `position-compacted` with `oldest`, `position-lost` with `fork`, or as `waitFor` and
   * `listKeys`.
   */
  watch(request: WatchRequest, signal: AbortSignal): Promise<Watch>;

  /**
   * Resolves once reads here show `position`, in whatever history it is by then.
   * @throws ShiplogError `position-lost` where no surviving history has it, `position-not-reached` after
   * `waitMs`, `not-ready` while there is no consistent state. Rejects with the signal's reason when aborted.
   */
  waitFor(position: Position, waitMs: number, signal?: AbortSignal): Promise<void>;

  /**
   * Where a write has to go. A promise while the primary is changing: then it settles when that is done.
   * @throws ShiplogError `no-primary`, `read-only-replica`, `not-ready` or `stopping`.
   */
  writeRoute(): WriteRoute | Promise<WriteRoute>;

  /**
   * Commits one operation on the primary; resolves once it is as durable as asked for. That nothing was
   * written is answered no earlier: the state that it rests on has to be as durable.
   * @throws ShiplogError `not-primary`, `overloaded`, `disk-full`, `stopping`, `too-few-members`,
   * `too-few-replicas`: not written. `not-a-number`, `out-of-range`, `limit-reached`: the same, of an
   * increment. `ack-timeout`: written, but too few replicas have confirmed it. `outcome-unknown`.
   * @param request where it may come again: it is carried out once, and its answer given again.
   * `idempotency-key-reused`: it is another one.
   */
  write(
    operation: RequestedOperation,
    condition: WriteCondition,
    durability?: WriteDurability,
    request?: IdempotentRequest,
  ): Promise<WriteResult>;

  /** What `write` does, told instead of promised. */
  tell(
    operation: RequestedOperation,
    condition: WriteCondition,
    listener: TellListener,
    durability?: WriteDurability,
    request?: IdempotentRequest,
  ): void;

  /**
   * What `write` does for a put without a condition. Nearly all writes come this way, so it is told
   * instead of promised, and takes the bytes as they are: key and value as UTF-8, valid until this returns.
   * @param ttlMs after which the key expires; undefined = never.
   */
  put(
    key: ByteRange,
    value: ByteRange,
    listener: WriteListener,
    durability?: WriteDurability,
    ttlMs?: number,
  ): void;

  /**
   * Commits all of `writes`, in their order, or none: one frame in the log, one step in every table and every
   * read. A delete of what does not exist is no failure. With `awaitsSync` it is answered at `local` or more,
   * whatever is the default.
   * @throws ShiplogError as `write`; `batch-too-large`.
   */
  writeBatch(
    writes: readonly BatchWrite[] | EncodedPuts,
    durability?: WriteDurability,
    options?: { readonly awaitsSync?: boolean; readonly request?: IdempotentRequest | undefined },
  ): Promise<BatchResult>;

  /**
   * Sends a client's write on to the primary; the listener hears of it once this node shows it too. Where the
   * primary changes meanwhile, it waits for the next one. The write is sent at most once unless it is certain
   * that nobody has carried it out. Its body must not change until then.
   * @param durability what the request asks for: confirmations take time beyond the usual.
   */
  forward(
    primaryUrl: string,
    write: ForwardedWrite,
    listener: ForwardListener,
    durability?: WriteDurability,
  ): void;

  /** Lines of JSON, as many as there are. */
  readonly imports: NodeImports;

  /**
   * The table at the position that is visible now, or a later one; writes go on meanwhile.
   * @throws ShiplogError `not-ready`, `overloaded`, `disk-full`, `position-not-reached` where the database is
   * far behind.
   */
  exportTable(): Promise<TableExport>;

  /** `GET /wal`: the endless stream. */
  serveLog(request: TransportRequest): Promise<TransportResponse>;
  /**
   * `GET` and `HEAD /snapshot`: with everything that is visible now, or up to `min`, which has to be visible.
   */
  serveSnapshot(request: TransportRequest, min?: Position): Promise<TransportResponse>;
  /** `POST /peer/writes`: what a replica passes on with `forward`, for as long as the connection lives. */
  serveWrites(request: TransportRequest, carryOut: CarryOutWrite): TransportResponse;
  /** Everything else under `/peer/`: only nodes call it. */
  servePeer(request: TransportRequest): Promise<TransportResponse>;

  /**
   * Makes this node the primary. The events end with `promoted` or `refused`; leaving them early
   * does not stop what is under way.
   */
  promote(options: PromoteOptions): AsyncIterable<PromoteEvent>;
  /**
   * Takes a node, by id or name, from the members. Only the primary can.
   * @throws ShiplogError `not-primary`, `not-found`.
   */
  forget(nodeIdOrName: string): Promise<void>;
  /**
   * What an operator tells a node that stopped because it holds operations that the primary lacks:
   * write them to a salvage file, and follow. A replica whose table is damaged replaces its data.
   * @throws ShiplogError `bad-request` where the node is not waiting for that.
   */
  rejoin(): Promise<void>;

  status(): NodeStatus;
  /** The same, after a look at what may have changed on the disk. */
  freshStatus(): Promise<NodeStatus>;
  /** Recovered, log sound, reads answered? */
  health(): Verdict;
  /** Healthy and at most `lagMsMax` behind the primary? The default bound is the node's own. */
  readiness(lagMsMax?: number): Verdict;
  metricsText(): Promise<{ readonly contentType: string; readonly text: string }>;
}

export interface Verdict {
  readonly ok: boolean;
  /** One line for humans. */
  readonly reason: string;
}
