/** A node that is a map: it honours NodeApi as far as http/ can tell, and remembers what it was asked. */
import { type PageHold, PageKeeper } from '../../lib/write/pages/page-keeper.ts';
import type { LoanAnswer } from '../../lib/protocol/loan-document.ts';
import { ShiplogError } from '../../lib/base/errors.ts';
import { LIMITS } from '../../lib/base/limits.ts';
import type {
  ExecuteWrite,
  ForwardListener,
  ForwardedResponse,
  ForwardedWrite,
  WriteRoute,
} from '../../lib/cluster/forwarding/forwarded-write.ts';
import { WriteIntake } from '../../lib/cluster/forwarding/write-intake.ts';
import type { StepReadsApi } from '../../lib/cluster/step/step-reads-api.ts';
import { Imports } from '../../lib/data/import/imports.ts';
import type { KeyCount, KeyList, KeyListRequest, ReadResult, TableExport } from '../../lib/data/read-api.ts';
import type {
  BatchResult,
  BatchWrite,
  BatchWriteOutcome,
  KeyRemoval,
  WriteCondition,
  WriteRequest,
  Batch,
  PlainSet,
  WriteDurability,
  WriteResult,
} from '../../lib/data/write-api.ts';
import type { TransportRequest, TransportResponse } from '../../lib/env/network/transport.ts';
import { SILENT_LOGGER } from '../../lib/env/observe/logger.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import type { NodeApi, Verdict } from '../../lib/node/node-api.ts';
import { EpochHistory } from '../../lib/protocol/epoch-history.ts';
import type { FailoverPauseOutcome } from '../../lib/protocol/failover-document.ts';
import type { IdempotentRequest } from '../../lib/protocol/idempotency-record.ts';
import { type KeyRange, boundsOf } from '../../lib/protocol/key-range.ts';
import { decodeOperations, textOf, valueOfRange } from '../../lib/protocol/operation-codec.ts';
import type { DataOperation } from '../../lib/protocol/operation.ts';
import { type Position, formatPosition } from '../../lib/protocol/position.ts';
import type { PromoteEvent, PromoteOptions } from '../../lib/protocol/promotion-document.ts';
import { derive, isDerived, type RequestedOperation } from '../../lib/protocol/requested-operation.ts';
import type { NodeRole, NodeStatus } from '../../lib/protocol/status-document.ts';
import type { HotReads } from '../../lib/storage/hot-reads.ts';
import { type Listable, keyPageOf, keysWithin } from '../support/key-pages.ts';

export class FakeNode implements NodeApi {
  readonly nodeId = 'f'.repeat(32);
  readonly clusterId = 'c'.repeat(32);
  readonly nodeName = 'fake';
  readonly rows = new Map<string, ReadResult>();
  readonly reads = this;
  readonly writes = this;
  readonly routing = this;
  readonly peers = this;
  readonly admin = this;
  readonly report = this;
  readonly watches: NodeApi['watches'] = { open: () => this.watch() };
  readonly imports: Imports = new Imports(this, new RealClock());
  /** A map keeps no past. */
  readonly past: NodeApi['past'] = {
    undo: () => Promise.reject(new ShiplogError('not-archived', 'this node has no past')),
    history: () => Promise.reject(new ShiplogError('not-archived', 'this node has no past')),
  };
  readonly forwarded: {
    readonly primaryUrl: string;
    readonly write: ForwardedWrite;
    readonly durability: WriteDurability;
  }[] = [];

  inStep = true;
  /** In step with all the others, unless a test says otherwise. */
  step: StepReadsApi = {
    doubt: undefined,
    isSure: true,
    untilSure: () => Promise.resolve(),
    notSure: () => new ShiplogError('not-in-step', 'behind'),
    untilEverywhere: () => undefined,
    replicatedLsn: Number.POSITIVE_INFINITY,
    restsOnLsn: (lsn) => lsn ?? 0,
  };
  failover: NodeStatus['failover'] = null;
  role: NodeRole = 'primary';
  ready = true;
  route: WriteRoute = { kind: 'local' };
  verdict: Verdict = { ok: true, reason: 'all is well' };
  /** What `readiness` was asked with last. */
  askedLagMs: number | undefined;
  lsn = 41;
  /** Awaited in every write, before it happens. */
  beforeWrite: () => Promise<void> = () => Promise.resolve();
  forwardAnswer: (write: ForwardedWrite) => Promise<ForwardedResponse | 'local'> = () =>
    Promise.reject(new ShiplogError('no-primary', 'no primary here'));
  serve: (request: TransportRequest) => Promise<TransportResponse> = () =>
    Promise.reject(new ShiplogError('not-ready', 'this fake serves nothing'));

  visiblePosition(): Position {
    return { epochNumber: 1, epochTag: 'c04d', lsn: this.lsn };
  }

  /** Nothing is in memory. */
  hotReads(): HotReads | undefined {
    return undefined;
  }

  read(key: string): ReadResult | undefined {
    if (!this.ready) throw new ShiplogError('not-ready', 'still loading the first snapshot');
    return this.rows.get(key);
  }

  writeRoute(): WriteRoute | Promise<WriteRoute> {
    if (!this.ready) throw new ShiplogError('not-ready', 'still loading the first snapshot');
    return this.route;
  }

  /** Positions up to `lsn` are there; for others this is awaited. */
  whenMissing: (position: Position, waitMs: number, signal?: AbortSignal) => Promise<void> = (position) =>
    Promise.reject(new ShiplogError('position-not-reached', `not at ${formatPosition(position)}`));

  async waitFor(position: Position, waitMs: number, signal?: AbortSignal): Promise<void> {
    if (position.lsn > this.lsn) await this.whenMissing(position, waitMs, signal);
  }

  /** What the last write asked for. */
  askedDurability: WriteDurability = {};

  execute(write: WriteRequest): void {
    if (write.kind === 'plain-set') return this.put(write);
    if (write.kind === 'single') {
      const { operation, condition, durability, request } = write;
      this.write(operation, condition, durability, request).then(write.onResult, write.onFailed);
    } else {
      this.writeBatch(write).then(write.onResult, write.onFailed);
    }
  }

  async untilBacklogApplied(): Promise<void> {}

  holdPages(): PageHold {
    return new PageKeeper().hold();
  }

  syncTimesOf(): undefined {}

  readonly holdsWrites = false;

  recallWaitOf(): undefined {}

  lend(): Promise<LoanAnswer> {
    return Promise.resolve({ refusal: 'this node lends nothing' });
  }

  mayOrderRequestIds(): boolean {
    return true;
  }

  /** By which deadlines are worked out. */
  nowMs = 1_700_000_000_000;

  put({ key, value, listener, durability, ttlMs, request }: PlainSet): void {
    const content = { key: textOf(key), value: valueOfRange(value) };
    this.write(
      ttlMs === undefined
        ? { kind: 'put', ...content }
        : { kind: 'timed-put', ...content, expiry: { ttlMs } },
      {},
      durability,
      request,
    ).then(
      (result) => listener.onResult(result),
      (error: unknown) => listener.onFailed(error),
    );
  }

  /** What requests with idempotency keys were answered, by their ids. */
  readonly #answers = new Map<
    string,
    { readonly fingerprint: string; readonly result: WriteResult | BatchResult }
  >();

  async #once<Result extends WriteResult | BatchResult>(
    request: IdempotentRequest | undefined,
    execute: () => Promise<Result>,
  ): Promise<Result> {
    const first = request && this.#answers.get(request.requestId);
    if (first !== undefined && first.fingerprint !== request!.fingerprint) {
      throw new ShiplogError('idempotency-key-reused', 'another request');
    }
    if (first !== undefined) return { ...first.result, isReplayed: true } as Result;
    const result = await execute();
    if (request !== undefined) {
      this.#answers.set(request.requestId, { fingerprint: request.fingerprint, result });
    }
    return result;
  }

  write(
    wanted: RequestedOperation,
    condition: WriteCondition,
    durability: WriteDurability = {},
    request?: IdempotentRequest,
  ): Promise<WriteResult> {
    return this.#once(request, () => this.#write(wanted, condition, durability));
  }

  async #write(
    wanted: RequestedOperation,
    condition: WriteCondition,
    durability: WriteDurability,
  ): Promise<WriteResult> {
    this.askedDurability = durability;
    await this.beforeWrite();
    const current = this.rows.get(wanted.key)?.position ?? null;
    if (!holds(condition, current)) return { outcome: 'precondition-failed', current };
    const operation = this.#decided(wanted);
    if (operation.kind === 'delete') {
      if (!this.rows.delete(operation.key)) return { outcome: 'absent' };
      this.lsn += 1;
      return this.#written(durability);
    }
    this.lsn += 1;
    this.rows.set(operation.key, {
      value: operation.value,
      position: this.visiblePosition(),
      expiresAtMs: operation.expiresAtMs ?? null,
    });
    return {
      ...this.#written(durability),
      ...(wanted.kind === 'increment' && { count: String(operation.value) }),
    };
  }

  #decided(wanted: RequestedOperation): DataOperation {
    if (!isDerived(wanted)) return wanted;
    const row = this.rows.get(wanted.key);
    const derived = derive(wanted, () => row && { key: wanted.key, ...row }, this.nowMs);
    if (derived !== undefined && 'code' in derived) {
      throw new ShiplogError(derived.code, derived.message, {
        ...(derived.retryAfterS !== undefined && { retryAfterS: derived.retryAfterS }),
      });
    }
    return derived ?? { kind: 'delete', key: wanted.key };
  }

  /** Every batch that came here, written or not. */
  readonly batches: (readonly BatchWrite[])[] = [];

  /** Whether the last batch had to be synced. */
  askedSync = false;

  writeBatch({ writes, durability, request, awaitsSync = false }: Batch): Promise<BatchResult> {
    const all =
      'payload' in writes
        ? decodeOperations(writes.payload, writes.operationCount).map((operation) => ({
            operation: operation as DataOperation,
            condition: {},
          }))
        : writes;
    return this.#once(request, () => this.#writeBatch(all, durability, { awaitsSync }));
  }

  async #writeBatch(
    writes: readonly BatchWrite[],
    durability: WriteDurability = {},
    { awaitsSync = false }: { readonly awaitsSync?: boolean } = {},
  ): Promise<BatchResult> {
    this.askedDurability = durability;
    this.askedSync = awaitsSync;
    this.batches.push(writes);
    await this.beforeWrite();
    for (const [index, { operation, condition }] of writes.entries()) {
      const current = this.rows.get(operation.key)?.position ?? null;
      if (!holds(condition, current)) return { outcome: 'precondition-failed', index, current };
    }
    const { ack = 'local' } = durability;
    const results = writes.map(({ operation: wanted }): BatchWriteOutcome => {
      const operation = this.#decided(wanted);
      if (operation.kind === 'delete' && !this.rows.delete(operation.key)) return { outcome: 'absent' };
      this.lsn += 1;
      if (operation.kind === 'put') {
        this.rows.set(operation.key, {
          value: operation.value,
          position: this.visiblePosition(),
          expiresAtMs: operation.expiresAtMs ?? null,
        });
      }
      return {
        outcome: 'written',
        position: ack === 'memory' ? null : this.visiblePosition(),
        ...(wanted.kind === 'increment' && operation.kind === 'put' && { count: String(operation.value) }),
      };
    });
    return {
      outcome: 'written',
      position: ack === 'memory' ? null : this.visiblePosition(),
      ack: ack === 'all' || ack === 'step' ? 2 : ack,
      results,
    };
  }

  async listKeys(request: KeyListRequest): Promise<KeyList> {
    if (!this.ready) throw new ShiplogError('not-ready', 'still loading the first snapshot');
    const { limit, detail, isReverse = false, prefix = '', delimiter } = request;
    const { entries, isLast } = keyPageOf(this.#stored(), {
      bounds: boundsOf(request),
      nowMs: undefined,
      limit,
      detail,
      isReverse,
      prefix,
      delimiter,
      bytesMax: LIMITS.readBytesMax,
    });
    return {
      position: this.visiblePosition(),
      isLast,
      entries: entries.map(({ lsn, ...entry }) =>
        lsn === undefined ? entry : { ...entry, position: this.rows.get(entry.key)!.position },
      ),
    };
  }

  #stored(): ReadonlyMap<string, Listable> {
    return new Map([...this.rows].map(([key, { value, position }]) => [key, { value, lsn: position.lsn }]));
  }

  #keysWithin(range: KeyRange): readonly string[] {
    return keysWithin(this.#stored(), { bounds: boundsOf(range), nowMs: undefined });
  }

  measureUsage(_request: unknown, _signal: AbortSignal): Promise<never> {
    return Promise.reject(new Error('the fake node measures no usage'));
  }

  async countKeys(range: KeyRange): Promise<KeyCount> {
    return { position: this.visiblePosition(), count: this.#keysWithin(range).length };
  }

  async *deleteKeys(range: KeyRange, durability?: WriteDurability): AsyncGenerator<KeyRemoval, void> {
    for (const [index, key] of this.#keysWithin(range).entries()) {
      await this.write({ kind: 'delete', key }, {}, durability);
      yield { deleted: index + 1, position: this.visiblePosition() };
    }
  }

  /** Called before each row that is exported. */
  beforeRow: () => Promise<void> = () => Promise.resolve();
  openExports = 0;

  /** It has no log: watches are tested on real nodes. */
  watch(): Promise<never> {
    return Promise.reject(new ShiplogError('not-ready', 'this node has no log'));
  }

  exportTable(): Promise<TableExport> {
    if (!this.ready) throw new ShiplogError('not-ready', 'still loading the first snapshot');
    const rows = [...this.rows].map(([key, { value }]) => ({ key, value }));
    const { beforeRow } = this;
    this.openExports += 1;
    return Promise.resolve({
      clusterId: this.clusterId,
      position: this.visiblePosition(),
      rowCount: rows.length,
      rows: async function* (prefix: string) {
        for (const row of rows) {
          await beforeRow();
          if (row.key.startsWith(prefix)) yield row;
        }
      },
      close: () => {
        this.openExports -= 1;
        return Promise.resolve();
      },
    });
  }

  #written({ ack = 'local' }: WriteDurability): Extract<WriteResult, { outcome: 'written' }> {
    return {
      outcome: 'written',
      position: ack === 'memory' ? null : this.visiblePosition(),
      ack: ack === 'all' || ack === 'step' ? 2 : ack,
    };
  }

  forward(
    primaryUrl: string,
    write: ForwardedWrite,
    listener: ForwardListener,
    durability: WriteDurability = {},
  ): void {
    this.forwarded.push({ primaryUrl, write, durability });
    this.forwardAnswer(write).then(
      (answer) => listener.onAnswer(answer),
      (error: unknown) => listener.onFailed(error),
    );
  }

  forwardJob: NodeApi['routing']['forwardJob'] = () =>
    Promise.reject(new ShiplogError('no-primary', 'this fake has no link to a primary'));

  serveWrites(request: TransportRequest, execute: ExecuteWrite): TransportResponse {
    return new WriteIntake({ clock: new RealClock(), logger: SILENT_LOGGER, execute }).serve(request);
  }

  serveLog(request: TransportRequest): Promise<TransportResponse> {
    return this.serve(request);
  }

  /** What the last request for a snapshot had to get. */
  askedMin: Position | undefined;

  serveSnapshot(request: TransportRequest, min?: Position): Promise<TransportResponse> {
    this.askedMin = min;
    return this.serve(request);
  }

  servePeer(request: TransportRequest): Promise<TransportResponse> {
    return this.serve(request);
  }

  readonly promotions: PromoteOptions[] = [];

  async *promote(options: PromoteOptions): AsyncGenerator<PromoteEvent> {
    this.promotions.push(options);
    yield {
      type: 'refused',
      code: 'promotion-refused',
      message: 'this fake stays what it is',
      betterUrl: null,
      command: null,
    };
  }

  forget(nodeIdOrName: string): Promise<void> {
    return Promise.reject(new ShiplogError('not-found', nodeIdOrName));
  }

  rejoin(): Promise<void> {
    return Promise.reject(new ShiplogError('bad-request', 'this node needs no rejoin'));
  }

  finishUpgrade(): Promise<void> {
    return Promise.resolve();
  }

  setFailoverPaused(_isPaused: boolean): Promise<FailoverPauseOutcome> {
    return Promise.reject(new ShiplogError('bad-request', 'this node has no arbiter'));
  }

  resign(): Promise<void> {
    return Promise.resolve();
  }

  keyCount(): Promise<number | null> {
    return Promise.resolve(null);
  }

  freshStatus(): Promise<NodeStatus> {
    return Promise.resolve(this.status());
  }

  allowedFormats(): readonly string[] {
    return ['renewals', 'pages'];
  }

  status(): NodeStatus {
    const position = formatPosition(this.visiblePosition());
    return {
      name: this.nodeName,
      nodeId: this.nodeId,
      version: '0.4.0',
      role: this.role,
      state: 'serving',
      url: 'http://127.0.0.1:4455',
      dataDirectory: 'data/fake',
      clusterId: 'c'.repeat(32),
      epoch: { number: 1, id: 'c04d'.repeat(8) },
      history: EpochHistory.EMPTY,
      positions: {
        appended: position,
        durable: position,
        visible: position,
        applied: position,
        checkpointed: position,
      },
      inStep: this.inStep,
      doubt: this.step.doubt ?? null,
      uptimeMs: 1,
      upstream: null,
      members: [],
      followers: [],
      tasks: [],
      promise: null,
      fence: null,
      table: { verdict: 'unchecked', position: null, reason: null },
      failover: this.failover,
      archive: null,
      checks: [],
      quotas: [],
      salvage: [],
      log: { segments: 1, bytes: 0, firstLsn: 1 },
      disk: { usedBytes: 0, freeBytes: null },
      counts: { reads: 0, writes: 0 },
    };
  }

  health(): Verdict {
    return this.verdict;
  }

  readiness(lagMsMax?: number): Verdict {
    this.askedLagMs = lagMsMax;
    return this.verdict;
  }

  metricsText(): Promise<{ readonly contentType: string; readonly text: string }> {
    return Promise.resolve({
      contentType: 'text/plain; version=0.0.4; charset=utf-8',
      text: '# HELP shiplog_fake A fake.\n',
    });
  }
}

function holds({ ifMatch, ifNoneMatch }: WriteCondition, current: Position | null): boolean {
  return (
    (ifMatch === undefined || names(ifMatch, current)) &&
    (ifNoneMatch === undefined || !names(ifNoneMatch, current))
  );
}

function names(wanted: '*' | readonly Position[], current: Position | null): boolean {
  if (current === null) return false;
  return wanted === '*' || wanted.some((each) => formatPosition(each) === formatPosition(current));
}
