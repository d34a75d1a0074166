/** What clients ask of a node: reads, writes, and to wait until it shows a position. */
import { type AckLevel, strongerAck, type ReachedAck } from '../protocol/ack-level.ts';
import { ShiplogError, expectedError, isShiplogError, unreachable } from '../base/errors.ts';
import type { KeyRange } from '../protocol/key-range.ts';
import { LIMITS } from '../base/limits.ts';
import type { IdempotentRequest } from '../protocol/idempotency-record.ts';
import type { CountRefusal } from '../protocol/increment.ts';
import { type ByteRange, type EncodedPuts, textOf } from '../protocol/operation-codec.ts';
import { type Position, POSITION_ZERO, formatPosition } from '../protocol/position.ts';
import type { KeyedRow, RowContent, StoredRow } from '../protocol/row.ts';
import { setsDeadline, type RequestedOperation } from '../protocol/requested-operation.ts';
import { WRITE_KINDS } from '../protocol/write-level.ts';
import type { GroupCommit } from '../write/group-commit.ts';
import type { AcknowledgementWaiter, ReplicaLevel } from '../write/acknowledgements.ts';
import type { CommitCondition, CommitOutcome, PutListener } from '../write/queued-writes.ts';
import { type Deadline, deadlineAfter } from '../env/time/clock.ts';
import type { Transport, TransportRequest, TransportResponse } from '../env/network/transport.ts';
import { refuseUnknownTo } from '../cluster/membership/known-writes.ts';
import type { Member } from '../cluster/membership/member-list.ts';
import { isChanging, servesReads } from '../cluster/role-machine.ts';
import { TableExports } from './export/table-exports.ts';
import { AwaitedPositions } from './awaited-positions.ts';
import type { Engine } from '../storage/engine.ts';
import { Forwarding } from '../cluster/forwarding/forwarding.ts';
import { countKeys, listKeys, listedOf } from './keys/key-listing.ts';
import { deleteKeys } from './keys/key-removal.ts';
import type {
  BatchResult,
  BatchWrite,
  BatchWriteOutcome,
  KeyRemoval,
  TellListener,
  WriteCondition,
  WriteDurability,
  WriteListener,
  WriteResult,
} from './write-api.ts';
import type {
  CarryOutWrite,
  ForwardListener,
  ForwardedWrite,
  WriteRoute,
} from '../cluster/forwarding/forwarded-write.ts';
import type { HotReads } from '../storage/hot-reads.ts';
import type { KeyCount, KeyList, KeyListRequest, ReadResult, TableExport } from './read-api.ts';
import type { NodeCore } from '../node/node-core.ts';
import { RepeatedForward } from '../cluster/forwarding/repeated-forward.ts';
import { WriteIntake } from '../cluster/forwarding/write-intake.ts';

export class DataService {
  readonly #core: NodeCore;
  readonly #awaited: AwaitedPositions;
  readonly #forwarding: Forwarding;
  readonly #exports: TableExports;

  /**
   * @param transport for writes that are passed on in requests of their own: they bear their client's
   * credentials, never this node's.
   */
  constructor(core: NodeCore, transport: Transport) {
    const { environment, advertiseUrl } = core.options;
    this.#core = core;
    this.#awaited = new AwaitedPositions(core);
    this.#forwarding = new Forwarding({
      transport,
      peerTransport: environment.transport,
      clock: environment.clock,
      nodeId: () => core.nodeId,
      clusterId: () => core.engine?.clusterId ?? null,
      ownUrl: advertiseUrl,
      awaited: this.#awaited,
      epochId: () => core.engine?.history.current?.id,
      forwardsTo: (url) => this.#forwardsTo(url),
      routeAfter: (formerUrl, epochId, sentMs) => this.#routeAfter(formerUrl, epochId, sentMs),
    });
    // The service of the snapshots empties the directory at start.
    this.#exports = new TableExports({
      disk: core.options.environment.disk,
      directory: core.directory.snapshotDirectory,
    });
  }

  // ——— reads ———

  read(key: string): ReadResult | undefined {
    const engine = this.#core.readableEngine();
    const row = this.#readRow(engine, key);
    engine.noteRead();
    return row === undefined
      ? undefined
      : { value: row.value, position: engine.history.positionOf(row.lsn), expiresAtMs: row.expiresAtMs };
  }

  /** A database that can't be read ends the node: another one has the data. */
  #readRow(engine: Engine, key: string): StoredRow | undefined {
    try {
      return engine.table.get(key);
    } catch (error) {
      if (isShiplogError(error, 'store-failed')) this.#core.fail(error);
      throw error;
    }
  }

  readAll(
    keys: readonly string[],
    onValue: (value: string, index: number) => void = () => {},
  ): readonly (ReadResult | undefined)[] {
    // One turn of the event loop: nothing becomes visible between the first key and the last.
    return keys.map((key, index) => {
      const found = this.read(key);
      if (found !== undefined) onValue(found.value, index);
      return found;
    });
  }

  hotReads(): HotReads | undefined {
    return servesReads(this.#core.state) ? this.#core.engine : undefined;
  }

  async listKeys(request: KeyListRequest): Promise<KeyList> {
    return listKeys(listedOf(await this.#withAllApplied()), request);
  }

  async countKeys(range: KeyRange): Promise<KeyCount> {
    return countKeys(listedOf(await this.#withAllApplied()), range);
  }

  async *deleteKeys(range: KeyRange, durability: WriteDurability = {}): AsyncGenerator<KeyRemoval, void> {
    const engine = await this.#withAllApplied();
    yield* deleteKeys(
      {
        listed: listedOf(engine),
        table: engine.table,
        clock: this.#core.options.environment.clock,
        deleteFound: (keys, isMeant) => this.#deleteFound(engine, keys, isMeant, durability),
      },
      range,
    );
  }

  async #deleteFound(
    foundIn: Engine,
    keys: readonly string[],
    isMeant: (key: string) => boolean,
    durability: WriteDurability,
  ): Promise<KeyRemoval> {
    if (this.#isPrimaryChanging) await this.#untilRoleSettled();
    const { engine, groupCommit } = this.#writable([], undefined);
    if (engine !== foundIn) {
      throw new ShiplogError('not-primary', 'this node has taken the data of another one meanwhile');
    }
    const level = this.#syncedLevel(durability);
    const { deletedCount, endLsn } = await groupCommit.deleteFound(keys, isMeant);
    if (endLsn === null) return { deleted: 0, position: null };
    await this.#acknowledged(endLsn, level, durability.timeoutMs, true);
    return { deleted: deletedCount, position: engine.history.positionOf(endLsn) };
  }

  /** Under many writes the store is some hundred thousand rows behind, and who asks has time. */
  async #withAllApplied(): Promise<Engine> {
    const engine = this.#core.readableEngine();
    await this.untilApplied(engine.table.visible.lsn, LIMITS.requestWaitMsMax);
    return engine;
  }

  async exportTable(): Promise<TableExport> {
    const engine = await this.#withAllApplied();
    const opened = await this.#exports.open(engine.store);
    const { clusterId, rowCount } = opened;
    // What expires while it is read is in it: it was there at this position.
    const nowMs = engine.table.nowMs();
    const rows = (prefix: string): AsyncIterable<RowContent> =>
      engine.table.writeLevel < WRITE_KINDS.expiry.level
        ? opened.rows(prefix)
        : unexpired(opened.rows(prefix), nowMs);
    return {
      clusterId,
      rowCount,
      position: opened.history.positionOf(opened.lsn),
      rows,
      close: () => opened.close(),
    };
  }

  /**
   * @throws ShiplogError `position-not-reached` where the database is far behind, `disk-full` where it has to
   * stay so, `not-ready`.
   */
  async untilApplied(lsn: number, waitMs: number): Promise<void> {
    const { history, table } = this.#core.readableEngine();
    const deadline = this.#deadline(
      waitMs,
      () => `the database did not reach ${formatPosition(history.positionOf(lsn))} within ${waitMs} ms`,
    );
    await table.appliedOrFull(lsn, deadline.signal).finally(deadline.cancel);
  }

  // ——— positions ———

  visiblePosition(): Position {
    const { engine } = this.#core;
    return engine === undefined ? POSITION_ZERO : engine.history.positionOf(engine.table.visible.lsn);
  }

  async waitFor(position: Position, waitMs: number, signal?: AbortSignal): Promise<void> {
    const deadline = this.#deadline(
      waitMs,
      () =>
        `this node is at ${formatPosition(this.visiblePosition())}, ` +
        `and did not reach ${formatPosition(position)} within ${waitMs} ms`,
    );
    const givingUp = signal === undefined ? deadline.signal : AbortSignal.any([deadline.signal, signal]);
    await this.#awaited.until(position, givingUp).finally(deadline.cancel);
  }

  #deadline(delayMs: number, message: () => string): Deadline {
    return deadlineAfter(
      this.#core.options.environment.clock,
      delayMs,
      () => new ShiplogError('position-not-reached', message()),
    );
  }

  // ——— where writes go ———

  writeRoute(): WriteRoute | Promise<WriteRoute> {
    return this.#isPrimaryChanging
      ? this.#untilRoleSettled().then(() => this.#writeRoute())
      : this.#writeRoute();
  }

  /** Also where this node is about to be the primary: then it follows nobody any more. */
  get #isPrimaryChanging(): boolean {
    const { state, upstreamUrl } = this.#core;
    return isChanging(state) || (state === 'following' && upstreamUrl === null);
  }

  /** Resolves when the primary is not changing any more, or when waiting for it makes no sense. */
  async #untilRoleSettled(): Promise<void> {
    const { changes, live, options } = this.#core;
    const deadline = deadlineAfter(
      options.environment.clock,
      live.forwardTimeoutMs,
      () => new Error('the deadline'),
    );
    while (this.#isPrimaryChanging && !deadline.signal.aborted) {
      await changes.next(deadline.signal).catch(() => {});
    }
    deadline.cancel();
  }

  #writeRoute(): WriteRoute {
    const { state, options } = this.#core;
    switch (state) {
      case 'primary':
        return LOCAL;
      case 'stopping':
        throw new ShiplogError('stopping', 'this node is stopping; ask another one');
      case 'following':
        break;
      case 'handing-over':
      case 'handed-over':
      case 'promised':
        throw expectedError('no-primary', `the primary is changing: this node is ${state}`);
      default:
        throw this.#core.notReady();
    }
    const { upstream, upstreamUrl } = this.#core;
    const { isReplaced = false, heartbeat } = upstream.status ?? {};
    const path = heartbeat?.path ?? [];
    const primaryUrl = this.#primary()?.url ?? upstreamUrl!;
    if (isReplaced) {
      throw new ShiplogError(
        'no-primary',
        `nothing was written: a node of another cluster answers at ${primaryUrl}, where the primary was`,
      );
    }
    switch (options.replicaWrites) {
      case 'forward':
        // A primary answers where it is followed, whatever address it gives itself.
        return { kind: 'forward', primaryUrl: path.length === 1 ? upstreamUrl! : primaryUrl };
      case 'redirect':
        return { kind: 'redirect', primaryUrl };
      case 'reject':
        throw new ShiplogError(
          'read-only-replica',
          `this replica takes no writes; the primary is ${primaryUrl}`,
        );
      default:
        return unreachable(options.replicaWrites);
    }
  }

  /** As the list of members has it. */
  #primary(): Member | undefined {
    const { upstream, members } = this.#core;
    const primaryId = upstream.status?.heartbeat?.path[0];
    return members.all.find((member) => member.nodeId === primaryId);
  }

  forward(
    primaryUrl: string,
    write: ForwardedWrite,
    listener: ForwardListener,
    { ack, timeoutMs }: WriteDurability = {},
  ): void {
    const { live } = this.#core;
    const level = strongerAck(ack ?? live.ackDefault, live.ackMinimum);
    const ackTimeoutMs = level === 'memory' || level === 'local' ? 0 : (timeoutMs ?? LIMITS.ackTimeoutMs);
    const totalMs = live.forwardTimeoutMs + ackTimeoutMs;
    if (write.headers['idempotency-key'] === undefined) {
      return this.#forwarding.forward(primaryUrl, write, totalMs, listener);
    }
    try {
      refuseUnknownTo(this.#primary(), 'answers');
    } catch (error) {
      return listener.onFailed(error);
    }
    const { clock } = this.#core.options.environment;
    const send = (url: string, timeoutMs: number, heard: ForwardListener): void =>
      this.#forwarding.forward(url, write, timeoutMs, heard);
    send(
      primaryUrl,
      totalMs,
      new RepeatedForward({
        clock,
        deadlineMs: clock.monotonicMs() + totalMs,
        route: () => this.writeRoute(),
        send,
        listener,
      }),
    );
  }

  #forwardsTo(url: string): boolean {
    if (this.#isPrimaryChanging) return false;
    try {
      const route = this.#writeRoute();
      return route.kind === 'forward' && route.primaryUrl === url;
    } catch (error) {
      // This node refuses writes at the moment.
      if (isShiplogError(error)) return false;
      throw error;
    }
  }

  async #routeAfter(
    formerUrl: string,
    epochId: string | undefined,
    sentMs: number,
  ): Promise<WriteRoute | undefined> {
    const { changes, live, options } = this.#core;
    const { clock } = options.environment;
    const deadline = deadlineAfter(
      clock,
      sentMs + live.forwardTimeoutMs - clock.monotonicMs(),
      () => new Error('the deadline'),
    );
    try {
      for (;;) {
        const route = await this.writeRoute();
        if (
          route.kind !== 'forward' ||
          route.primaryUrl !== formerUrl ||
          this.#core.engine?.history.current?.id !== epochId
        ) {
          return route;
        }
        await changes.next(deadline.signal);
      }
    } catch {
      return undefined;
    } finally {
      deadline.cancel();
    }
  }

  /** @throws ShiplogError `other-cluster`. */
  serveWrites(request: TransportRequest, carryOut: CarryOutWrite): TransportResponse {
    const { environment, logger } = this.#core.options;
    const clusterId = request.headers['shiplog-cluster'];
    if (clusterId !== this.#core.engine?.clusterId) {
      throw new ShiplogError(
        'other-cluster',
        `this node belongs to cluster ${this.#core.engine?.clusterId}, ` +
          `not to ${String(clusterId).slice(0, 100)}`,
      );
    }
    return new WriteIntake({ clock: environment.clock, logger, carryOut }).serve(request);
  }

  close(): Promise<void> {
    return this.#forwarding.close();
  }

  // ——— writes ———

  async write(
    operation: RequestedOperation,
    condition: WriteCondition,
    durability: WriteDurability = {},
    request?: IdempotentRequest,
  ): Promise<WriteResult> {
    if (this.#isPrimaryChanging) await this.#untilRoleSettled();
    const { engine, groupCommit } = this.#writable([operation], request);
    const level = this.#core.acknowledgements.admit(durability.ack, this.#core.live);
    const result = await groupCommit.submit(operation, commitCondition(condition, engine), {
      awaitsSync: level !== 'memory',
      request,
    });
    if (result.outcome === 'taken') return resultOf(result, 'memory', engine);
    const ack = await this.#acknowledged(
      result.outcome === 'written' ? result.lsn : result.restsOnLsn,
      level,
      durability.timeoutMs,
      result.outcome === 'written',
    );
    if (result.outcome === 'not-counted') throw notCounted(result.refusal);
    return resultOf(result, ack, engine);
  }

  tell(
    operation: RequestedOperation,
    condition: WriteCondition,
    listener: TellListener,
    durability: WriteDurability = {},
    request?: IdempotentRequest,
  ): void {
    const { state, live } = this.#core;
    if (state !== 'primary' || strongerAck(durability.ack ?? live.ackDefault, live.ackMinimum) !== 'local') {
      this.write(operation, condition, durability, request).then(
        (result) => listener.onOther(result),
        (error: unknown) => listener.onFailed(error),
      );
      return;
    }
    try {
      const { engine, groupCommit } = this.#writable([operation], request);
      const reject = (error: unknown): void => listener.onFailed(error);
      const resolve = (outcome: CommitOutcome): void => {
        if (outcome.outcome === 'not-counted') reject(notCounted(outcome.refusal));
        else listener.onOther(resultOf(outcome, 'local', engine));
      };
      groupCommit.tell({
        operation,
        condition: commitCondition(condition, engine),
        awaitsSync: true,
        request,
        resolve,
        reject,
      });
    } catch (error) {
      listener.onFailed(error);
    }
  }

  put(
    key: ByteRange,
    value: ByteRange,
    listener: WriteListener,
    durability: WriteDurability = {},
    ttlMs?: number,
  ): void {
    const { state, generation, live, acknowledgements } = this.#core;
    const asked = strongerAck(durability.ack ?? live.ackDefault, live.ackMinimum);
    if (state !== 'primary' || generation === undefined || asked === 'memory') {
      const text = { key: textOf(key), value: textOf(value) };
      this.write(
        ttlMs === undefined ? { kind: 'put', ...text } : { kind: 'timed-put', ...text, expiry: { ttlMs } },
        {},
        durability,
      ).then(
        (result) => listener.onOther(result),
        (error: unknown) => listener.onFailed(error),
      );
      return;
    }
    try {
      if (ttlMs !== undefined) generation.downstream?.knownWrites.admit('expiry');
      if (asked !== 'local') acknowledgements.admit(durability.ack, live);
    } catch (error) {
      return listener.onFailed(error);
    }
    const expiresAtMs = ttlMs === undefined ? undefined : generation.engine.table.nowMs() + ttlMs;
    if (asked === 'local') return generation.groupCommit.put(key, value, expiresAtMs, listener);
    generation.groupCommit.put(
      key,
      value,
      expiresAtMs,
      new AcknowledgedPut(this.#core, asked, durability.timeoutMs, listener),
    );
  }

  async writeBatch(
    batch: readonly BatchWrite[] | EncodedPuts,
    durability: WriteDurability = {},
    {
      awaitsSync = false,
      request,
    }: { readonly awaitsSync?: boolean; readonly request?: IdempotentRequest | undefined } = {},
  ): Promise<BatchResult> {
    if (this.#isPrimaryChanging) await this.#untilRoleSettled();
    const writes = 'payload' in batch ? [] : batch;
    const { engine, groupCommit } = this.#writable(
      writes.map((write) => write.operation),
      request,
    );
    const level = awaitsSync
      ? this.#syncedLevel(durability)
      : this.#core.acknowledgements.admit(durability.ack, this.#core.live);
    const operations = writes.map(({ operation, condition }) => ({
      operation,
      condition: commitCondition(condition, engine),
    }));
    const options = { awaitsSync: level !== 'memory', request };
    const result = await ('payload' in batch
      ? groupCommit.submitPuts(batch, options)
      : groupCommit.submitBatch(operations, options));
    switch (result.outcome) {
      case 'taken':
        return {
          outcome: 'written',
          position: null,
          ack: 'memory',
          results: result.isWritten.map((isWritten, index) =>
            isWritten ? writtenAt(null, result.counts?.get(index)) : ABSENT,
          ),
        };
      case 'written': {
        const isWritten = result.lsns.some((lsn) => lsn !== null);
        const ack = await this.#acknowledged(result.endLsn, level, durability.timeoutMs, isWritten);
        const { history } = engine;
        const results = result.lsns.map((lsn, index) =>
          lsn === null ? ABSENT : writtenAt(history.positionOf(lsn), result.counts?.get(index)),
        );
        return {
          outcome: 'written',
          position: history.positionOf(result.endLsn),
          ack,
          results,
          ...replayOf(result),
        };
      }
      case 'precondition-failed':
        await this.#acknowledged(result.restsOnLsn, level, durability.timeoutMs, false);
        return {
          outcome: 'precondition-failed',
          index: result.index,
          current: result.currentLsn === null ? null : engine.history.positionOf(result.currentLsn),
          ...refusalOf(result, engine),
        };
      case 'not-counted':
        await this.#acknowledged(result.restsOnLsn, level, durability.timeoutMs, false);
        throw notCounted(result.refusal, {
          operation: result.index,
          key: writes[result.index]!.operation.key,
        });
      default:
        return unreachable(result);
    }
  }

  /**
   * @throws ShiplogError `not-primary`, or `outdated-member` where a member does not know such operations.
   */
  #writable(
    operations: readonly RequestedOperation[],
    request: IdempotentRequest | undefined,
  ): { readonly engine: Engine; readonly groupCommit: GroupCommit } {
    const { state, generation } = this.#core;
    if (state !== 'primary' || generation === undefined) {
      throw new ShiplogError('not-primary', 'this node is not the primary');
    }
    if (operations.some(setsDeadline)) generation.downstream?.knownWrites.admit('expiry');
    if (request !== undefined) generation.downstream?.knownWrites.admit('answers');
    return generation;
  }

  /** The level of writes that somebody goes on from: in memory is not enough. */
  #syncedLevel({ ack }: WriteDurability): AckLevel {
    const { live, acknowledgements } = this.#core;
    return acknowledgements.admit((ack ?? live.ackDefault) === 'memory' ? 'local' : ack, live);
  }

  /** Resolves once what is durable here up to `lsn` has reached the level. */
  #acknowledged(
    lsn: number,
    level: AckLevel,
    givenMs: number | undefined,
    isWritten: boolean,
  ): ReachedAck | Promise<ReachedAck> {
    if (level === 'memory' || level === 'local') return 'local';
    const timeoutMs = givenMs ?? LIMITS.ackTimeoutMs;
    return this.#core.acknowledgements.reached(lsn, level, timeoutMs, () =>
      lateAck(this.#core, { lsn, level, timeoutMs, isWritten }),
    );
  }
}

const LOCAL: WriteRoute = { kind: 'local' };
const ABSENT: BatchWriteOutcome = { outcome: 'absent' };

function writtenAt(position: Position | null, count: string | undefined): BatchWriteOutcome {
  return count === undefined ? { outcome: 'written', position } : { outcome: 'written', position, count };
}

async function* unexpired(rows: AsyncIterable<KeyedRow>, nowMs: number): AsyncGenerator<KeyedRow> {
  for await (const row of rows) if (row.expiresAtMs === null || row.expiresAtMs > nowMs) yield row;
}

function resultOf(
  result: Exclude<CommitOutcome, { readonly outcome: 'not-counted' }>,
  ack: ReachedAck,
  engine: Engine,
): WriteResult {
  const { history } = engine;
  switch (result.outcome) {
    case 'taken':
      return { outcome: 'written', position: null, ack, ...countOf(result) };
    case 'written':
      if (result.isReplayed !== undefined) {
        return {
          outcome: 'written',
          position: history.positionOf(result.lsn),
          ack,
          ...countOf(result),
          ...replayOf(result),
        };
      }
      // An object that is spread together takes several times as long.
      if (result.count === undefined) {
        return { outcome: 'written', position: history.positionOf(result.lsn), ack };
      }
      return { outcome: 'written', position: history.positionOf(result.lsn), ack, count: result.count };
    case 'absent':
      return { outcome: 'absent', ...refusalOf(result, engine) };
    case 'precondition-failed':
      return {
        outcome: 'precondition-failed',
        current: result.currentLsn === null ? null : history.positionOf(result.currentLsn),
        ...refusalOf(result, engine),
      };
    default:
      return unreachable(result);
  }
}

/** A client that watches from a later position than that of its refusal could miss the release of a lock. */
function refusalOf(
  result: { readonly restsOnLsn: number; readonly isReplayed?: true },
  { history, visibleLsn }: Engine,
): { readonly decidedAt?: Position; readonly isReplayed?: true } {
  const isOvertaken = result.restsOnLsn < visibleLsn;
  return { ...(isOvertaken && { decidedAt: history.positionOf(result.restsOnLsn) }), ...replayOf(result) };
}

function countOf({ count }: { readonly count?: string | undefined }): { readonly count?: string } {
  return count === undefined ? {} : { count };
}

function replayOf({ isReplayed }: { readonly isReplayed?: true }): { readonly isReplayed?: true } {
  return isReplayed === undefined ? {} : { isReplayed };
}

/** @param extra where it is one of several writes. */
function notCounted(
  { code, message, retryAfterS }: CountRefusal,
  extra?: { readonly operation: number; readonly key: string },
): ShiplogError {
  const where =
    extra === undefined
      ? ''
      : `nothing is written: operation ${extra.operation} (the first is 0) can't be carried out, `;
  // Limits are reached all day.
  return expectedError(code, where + message, {
    ...(retryAfterS !== undefined && { retryAfterS }),
    ...(extra !== undefined && { extra }),
  });
}

/** A put that is answered when enough replicas have it. */
class AcknowledgedPut implements PutListener, AcknowledgementWaiter {
  lsn = 0;
  deadlineMs = 0;
  readonly #core: NodeCore;
  readonly #level: ReplicaLevel;
  readonly #timeoutMs: number;
  readonly #listener: WriteListener;

  constructor(
    core: NodeCore,
    level: ReplicaLevel,
    timeoutMs: number = LIMITS.ackTimeoutMs,
    listener: WriteListener,
  ) {
    this.#core = core;
    this.#level = level;
    this.#timeoutMs = timeoutMs;
    this.#listener = listener;
  }

  onWritten(lsn: number): void {
    this.lsn = lsn;
    this.deadlineMs = this.#core.options.environment.clock.monotonicMs() + this.#timeoutMs;
    this.#core.acknowledgements.add(this.#level, this);
  }

  onReached(replicas: number): void {
    const { history } = this.#core.engine!;
    this.#listener.onOther({ outcome: 'written', position: history.positionOf(this.lsn), ack: replicas });
  }

  onLate(): void {
    this.#listener.onFailed(
      lateAck(this.#core, { lsn: this.lsn, level: this.#level, timeoutMs: this.#timeoutMs, isWritten: true }),
    );
  }

  onFailed(error: unknown): void {
    this.#listener.onFailed(error);
  }
}

function lateAck(
  { engine }: NodeCore,
  {
    lsn,
    level,
    timeoutMs,
    isWritten,
  }: {
    readonly lsn: number;
    readonly level: AckLevel;
    readonly timeoutMs: number;
    readonly isWritten: boolean;
  },
): ShiplogError {
  const position = formatPosition(engine?.history.positionOf(lsn) ?? POSITION_ZERO);
  const what = isWritten
    ? `the write is stored at ${position}, but`
    : `nothing was written; that follows from earlier writes up to ${position}, for which`;
  return new ShiplogError('ack-timeout', `${what} ack=${level} was not confirmed within ${timeoutMs} ms`, {
    extra: { position, outcome: isWritten ? 'written' : 'not-written' },
  });
}

function commitCondition(
  { ifMatch, ifNoneMatch }: WriteCondition,
  engine: Engine,
): CommitCondition | undefined {
  if (ifMatch === undefined && ifNoneMatch === undefined) return undefined;
  const names = (list: '*' | readonly Position[], lsn: number | null): boolean => {
    if (lsn === null) return false;
    if (list === '*') return true;
    const current = formatPosition(engine.history.positionOf(lsn));
    return list.some((position) => formatPosition(position) === current);
  };
  return (lsn) =>
    (ifMatch === undefined || names(ifMatch, lsn)) && (ifNoneMatch === undefined || !names(ifNoneMatch, lsn));
}
