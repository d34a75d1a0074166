/**
 * What a node offers to those around it: http/ and cli/ know a node by this type alone.
 * http/ translates between it and requests, and decides nothing itself.
 */
import type { AckLevel, ReachedAck } from '../protocol/ack-level.ts';
import type { BodyBudget } from '../base/body-budget.ts';
import type { EpochHistory, EpochRef } from '../protocol/epoch-history.ts';
import type { ShiplogError } from '../base/errors.ts';
import type { IdempotentRequest } from '../protocol/idempotency-record.ts';
import type { KeyDetail, KeyRange, PageRange } from '../protocol/key-range.ts';
import type { ByteRange, EncodedPuts } from '../protocol/operation-codec.ts';
import type { Position } from '../protocol/position.ts';
import type { PromoteEvent, PromoteOptions } from '../protocol/promotion-document.ts';
import type { RowContent } from '../protocol/row.ts';
import type { RequestedOperation } from '../protocol/requested-operation.ts';
import type { TransportRequest, TransportResponse } from '../env/network/transport.ts';
import type { WatchEvent, Watcher } from '../data/watch/watcher.ts';

export interface ReadResult {
  readonly value: string;
  /** Position of the key's last write. */
  readonly position: Position;
  /** The key's deadline in ms since 1970; null, or absent = it never expires. */
  readonly expiresAtMs?: number | null;
}

/**
 * Rows in memory, found by the bytes of their keys. What a place says is valid until the next `find`, and
 * within this turn.
 */
export interface CachedRows {
  /** Keys and values, UTF-8. */
  readonly bytes: Buffer;
  /** @returns the place of the row whose key is `source[start, end)`; undefined where it has to be read. */
  find(source: Uint8Array, start: number, end: number): number | undefined;
  /**
   * Brings the rows of `count` keys into the processor's cache, for `find`. Key `i` is
   * `keys[ends[i], ends[i + 1])`.
   */
  prefetch(keys: Uint8Array, ends: Uint32Array, count: number): void;
  /** There is no such key. */
  isAbsentAt(place: number): boolean;
  /** LSN of the row's last write. */
  lsnAt(place: number): number;
  /** Null where the row never expires. */
  expiresAtMsAt(place: number): number | null;
  valueStartAt(place: number): number;
  valueEndAt(place: number): number;
}

/** What a read is answered with, without a string or an object in between. */
export interface HotReads {
  readonly rows: CachedRows;
  readonly history: EpochHistory;
  readonly visibleLsn: number;
  /** Counts a read that was answered. */
  noteRead(): void;
}

/** A condition on the position of the key's last write. `*` = the key exists. */
export interface WriteCondition {
  /** The write happens only if the key's position is one of these. */
  readonly ifMatch?: '*' | readonly Position[];
  /** The write happens only if the key's position is none of these. */
  readonly ifNoneMatch?: '*' | readonly Position[];
}

/** How durable a write has to be before it is answered. */
export interface WriteDurability {
  /** Default and minimum are the node's own. */
  readonly ack?: AckLevel;
  /** For replicas to confirm, after the sync. */
  readonly timeoutMs?: number;
}

export type { ReachedAck };

export type { RequestedOperation };

/** `isReplayed`: the request has come before, and this is its first answer. */
/**
 * A refusal waits until the state that it rests on is acknowledged, and later writes may become visible
 * meanwhile.
 */
interface Refused {
  /**
   * The position of the state that the refusal rests on. It is left out while that is still the visible
   * position.
   */
  readonly decidedAt?: Position;
  readonly isReplayed?: true;
}

export type WriteResult =
  /**
   * `position` is the write's own; null where it was answered before it had one. `count`: what an increment
   * has made of the value.
   */
  | {
      readonly outcome: 'written';
      readonly position: Position | null;
      readonly ack: ReachedAck;
      readonly count?: string;
      readonly isReplayed?: true;
    }
  /** A delete of a key that does not exist: nothing was written. */
  | ({ readonly outcome: 'absent' } & Refused)
  /** The condition did not hold; `current` is the key's position, or null where it does not exist. */
  | ({ readonly outcome: 'precondition-failed'; readonly current: Position | null } & Refused);

/** Who is told what became of a write. What they do then must not throw, and must not take long. */
export interface WriteListener {
  /** It is synced here, as LSN `lsn` of `history`. */
  onWritten(lsn: number, history: EpochHistory): void;
  /** As `write` would have answered or thrown: it is not that simple. */
  onOther(result: WriteResult): void;
  onFailed(error: unknown): void;
}

export type TellListener = Pick<WriteListener, 'onOther' | 'onFailed'>;

/** One of several writes that happen together or not at all. */
export interface BatchWrite {
  readonly operation: RequestedOperation;
  /** On the position of the key's last write before the batch. */
  readonly condition: WriteCondition;
}

export type BatchWriteOutcome =
  /** `position` is the operation's own; null where it was answered before it had one. `count` as above. */
  | { readonly outcome: 'written'; readonly position: Position | null; readonly count?: string }
  /** A delete of a key that does not exist. */
  | { readonly outcome: 'absent' };

export type BatchResult =
  /**
   * `position` is that of the last operation, or what the answer rests on where nothing was written; null as
   * above.
   */
  | {
      readonly outcome: 'written';
      readonly position: Position | null;
      readonly ack: ReachedAck;
      readonly results: readonly BatchWriteOutcome[];
      readonly isReplayed?: true;
    }
  /** Nothing was written: the condition of the operation at `index` does not hold. */
  | ({
      readonly outcome: 'precondition-failed';
      readonly index: number;
      readonly current: Position | null;
    } & Refused);

/** All keys at one position. */
export interface TableExport {
  readonly clusterId: string;
  readonly position: Position;
  readonly rowCount: number;
  /** Those that begin with `prefix`, in the order of their bytes. */
  rows(prefix: string): AsyncIterable<RowContent>;
  /** Gives the room on the disk back: whoever opened it closes it. */
  close(): Promise<void>;
}

export interface ImportOptions {
  /** By which it can be asked for later. */
  readonly id: string | undefined;
  readonly durability: WriteDurability;
  /** The first so many lines are in the cluster already. */
  readonly skip: number;
  /**
   * Where chunks of the body come from, undefined at its end; `stop` makes the one that is waited for reject.
   */
  readonly body: { next(): Promise<Buffer | undefined>; stop(reason: Error): void };
  readonly budget: BodyBudget;
  /** Called after each batch that is durable. */
  readonly onProgress: (running: RunningImport) => void;
}

export interface RunningImport {
  /** The first so many lines of the body, those that were skipped included, are as durable as asked for. */
  readonly durableLines: number;
  /** Of the last operation that is stored, also where too few replicas have confirmed it. */
  readonly position: Position;
  /**
   * Resolves when nothing is on its way any more: undefined where the whole body is durable, else why not,
   * with what is. Never rejects.
   */
  readonly ended: Promise<ShiplogError | undefined>;
  /** Ends it: what is on its way is finished, what was gathered is dropped. */
  stop(reason: Error): void;
}

export interface ImportAccount {
  readonly state: 'running' | 'done' | 'failed';
  readonly lines: number;
  readonly position: string;
  /** Lines up to this one may be there, too. */
  readonly uncertainThroughLine?: number;
}

export interface NodeImports {
  /** One of the same name has to have ended. */
  begin(options: ImportOptions): RunningImport;
  /**
   * Ends the import that has this name, and resolves when nothing of it is on its way any more.
   * @throws ShiplogError `stopping` where yet another one has come meanwhile.
   */
  supersede(id: string): Promise<void>;
  account(id: string): ImportAccount | undefined;
}

export interface KeyListRequest extends PageRange {
  /** Entries at most. */
  readonly limit: number;
  readonly detail: KeyDetail;
}

export interface ListedEntry {
  readonly key: string;
  /** Of its last write. */
  readonly position?: Position;
  /** Null = never. */
  readonly expiresAtMs?: number | null;
  readonly value?: string;
  /** `key` is what several have in common, up to the delimiter. */
  readonly isFolded?: true;
}

/** A part of the keys, in the order of their bytes. */
export interface KeyList {
  readonly position: Position;
  readonly entries: readonly ListedEntry[];
  /** False where more follow after the last entry. */
  readonly isLast: boolean;
}

export interface KeyRemoval {
  /** So far. */
  readonly deleted: number;
  /** Of the last of them; null where there was none. */
  readonly position: Position | null;
}

export interface KeyCount {
  readonly position: Position;
  readonly count: number;
}

/** How a write that reaches this node has to be handled. */
export type WriteRoute =
  | { readonly kind: 'local' }
  | { readonly kind: 'forward'; readonly primaryUrl: string }
  | { readonly kind: 'redirect'; readonly primaryUrl: string };

/**
 * Why reads may show less than was answered: a replica is behind, or a primary hears of no replica, and
 * another one may have taken its place.
 */
export type StepDoubt = 'behind' | 'alone';

/** See cluster/step/step-lease. */
export interface StepReadsApi {
  /** Undefined where there is none, and where no node is ever in step. */
  readonly doubt: StepDoubt | undefined;
  /** Do reads show all that was answered, here and elsewhere? */
  readonly isSure: boolean;
  /** @throws ShiplogError `not-in-step` after `waitMs`; `bad-request` where no node is ever in step. */
  untilSure(waitMs: number, signal?: AbortSignal): Promise<void>;
  notSure(): ShiplogError;
  /**
   * For what a read has found: resolves when every node in step shows it, too. Undefined where there is
   * nothing to wait for.
   * @param lsn of the row; undefined where there is none.
   * @param key whose row that is
   */
  untilEverywhere(lsn: number | undefined, key: string | ByteRange): Promise<void> | undefined;
}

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

/** A client's write as it came over HTTP. */
export interface ForwardedWrite {
  readonly method: string;
  /** Path and query, percent-encoded. */
  readonly target: string;
  /**
   * Those that say something about the write, the client's token among them; names in lower case. Mostly the
   * same object for all writes of a client: then they cost next to nothing.
   */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
}

export interface ForwardedResponse {
  readonly status: number;
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

/**
 * Who is told what became of a write that this node has passed on. What they do then must not throw, and must
 * not take long.
 */
export interface ForwardListener {
  /** It was a put, and is on the primary's disk as `position`. */
  onPut(position: Position): void;
  /**
   * What else the primary has answered. `local`: by now this node is the primary, and has not carried it out.
   */
  onAnswer(answer: ForwardedResponse | 'local'): void;
  /**
   * With a ShiplogError: `no-primary` (not carried out), `outcome-unknown` (may have been carried out),
   * `not-shown-yet`, or `position-lost`: it was carried out, and a failover has left it behind.
   */
  onFailed(error: unknown): void;
}

/** A write as it came from a replica. Its bytes do not change. */
export interface ReceivedWrite {
  readonly method: string;
  /** Path and query, percent-encoded. */
  readonly target: ByteRange;
  /** As in a `ForwardedWrite`. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: ByteRange;
}

/** The replica that has passed a write on, as the primary sees it. */
export interface ForwardedWriteSender {
  /** False once it has given the write up: then that must not be carried out any more. */
  readonly isAwaited: boolean;
  /**
   * A put is on this node's disk as `position`, and that is all there is to say.
   * @param response the same, for a replica that knows no shorter way.
   */
  onPut(position: Position, response: () => ForwardedResponse): void;
  onAnswer(response: ForwardedResponse): void;
}

/** Answers a write that a replica has passed on, as a request with it would be answered. Does not throw. */
export type CarryOutWrite = (write: ReceivedWrite, sender: ForwardedWriteSender) => void;

export interface Verdict {
  readonly ok: boolean;
  /** One line for humans. */
  readonly reason: string;
}

export type NodeRole = 'primary' | 'replica';

/** Body of `GET /status`. */
export interface NodeStatus {
  readonly name: string;
  readonly nodeId: string;
  readonly version: string;
  /** `primary` only where writes are taken, or wait for a handover. */
  readonly role: NodeRole;
  /** One word for what the node is doing: see role/. */
  readonly state: string;
  readonly url: string;
  readonly dataDirectory: string;
  readonly clusterId: string | null;
  readonly epoch: { readonly number: number; readonly id: string } | null;
  readonly history: EpochHistory;
  readonly positions: {
    readonly appended: string;
    readonly durable: string;
    readonly visible: string;
    readonly applied: string;
    readonly checkpointed: string;
  };
  /** Do reads here show all that was answered at `ack=step`? */
  readonly inStep: boolean;
  /** Why not, or why a primary may have been replaced while it could ask nobody. */
  readonly doubt: StepDoubt | null;
  readonly uptimeMs: number;
  /** On a replica. */
  readonly upstream: UpstreamStatus | null;
  readonly members: readonly MemberStatus[];
  readonly followers: readonly FollowerStatus[];
  /** Long work that is under way: bootstrap, snapshot, replay. */
  readonly tasks: readonly TaskStatus[];
  /** Durable promise to a promotion that has not come to its end. */
  readonly promise: PromiseStatus | null;
  /** Why this node takes no part any more, until it has rejoined: fenced or diverged. */
  readonly fence: FenceStatus | null;
  /** Is the table what the log made of it? */
  readonly table: TableStatus & { readonly reason: string | null };
  /** Names of files with operations that a failover left behind, waiting for somebody to decide. */
  readonly salvage: readonly string[];
  readonly log: { readonly segments: number; readonly bytes: number; readonly firstLsn: number };
  readonly disk: DiskStatus;
  /** Keys that were read and written here since the start. */
  readonly counts: { readonly reads: number; readonly writes: number };
}

export interface DiskStatus {
  /** By the table and the log. */
  readonly usedBytes: number;
  /** Null where the disk has not said. */
  readonly freeBytes: number | null;
}

export interface TableStatus {
  /** `unchecked`: nothing could be compared yet. That is not to say that it is sound. */
  readonly verdict: 'sound' | 'damaged' | 'unchecked';
  /** Where it was found: the last position that was sound, the first one that was not. */
  readonly position: string | null;
}

export interface PromiseStatus {
  readonly epoch: EpochRef;
  readonly targetNodeId: string;
  readonly targetUrl: string;
}

export interface FenceStatus {
  /**
   * `superseded`: another epoch was opened. `conflict`: one with an equal number. `lost-data`: a peer has
   * more of this node's own epoch. `diverged`: an operator has to decide.
   */
  readonly kind: 'superseded' | 'conflict' | 'lost-data' | 'diverged';
  readonly reason: string;
  /** The upstream belongs to another cluster: nothing is to be set aside. */
  readonly isForeign?: boolean;
}

export interface UpstreamStatus {
  readonly url: string;
  readonly connected: boolean;
  /** The primary's durable position, as the last heartbeat told. */
  readonly primaryPosition: string | null;
  readonly lagOperations: number | null;
  readonly lagMs: number | null;
  /** Why this node does not follow, or takes nothing of what comes. */
  readonly lastError: string | null;
}

export interface MemberStatus {
  readonly nodeId: string;
  readonly name: string;
  readonly url: string;
  /** True once every replica knows it: from then on it counts for acknowledgements. */
  readonly isSettled?: boolean;
}

export interface FollowerStatus {
  readonly nodeId: string;
  readonly name: string;
  readonly connected: boolean;
  /** Writes at `ack=step` wait for it. */
  readonly inStep: boolean;
  readonly sent: string;
  readonly durable: string;
  readonly applied: string;
  readonly lagOperations: number;
  readonly lagBytes: number;
  readonly lagMs: number;
  /** As it says itself. */
  readonly table: TableStatus;
}

export interface TaskStatus {
  readonly name: string;
  readonly doneBytes: number;
  readonly totalBytes: number | null;
  readonly bytesPerS: number;
  readonly etaS: number | null;
}

export interface WatchRequest {
  /** Without any prefix or key: all keys. */
  readonly prefixes: readonly string[];
  readonly keys: readonly string[];
  /** After a position, from now on, or with the rows of now. */
  readonly start: Position | 'now' | 'initial';
  readonly hasValues: boolean;
}

export type Watch = Pick<Watcher, 'next'>;
export type { WatchEvent };
