/**
 * Executes clients' writes on the primary. Every write takes three steps:
 * 1. This service checks that the node is the primary, that all members can decode the write, and that there
 *    are enough replicas for the requested durability.
 * 2. `InvalidationGate` lets gateways drop their copies of the keys. `GroupCommit` then appends the write to
 *    the log and syncs it.
 * 3. `AckPolicy` waits for replicas, if the write asks for that.
 *
 * For speed, two common kinds of write use callbacks instead of promises: unconditional sets (`PlainSet`),
 * and other writes of one key that wait only for the local sync.
 */
import { ShiplogError, isShiplogError, unreachable } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { deadlineAfter } from '../env/time/clock.ts';
import type { AckLevel, ReachedAck } from '../protocol/ack-level.ts';
import type { EpochHistory } from '../protocol/epoch-history.ts';
import type { IdempotentRequest } from '../protocol/idempotency-record.ts';
import type { KeyRange } from '../protocol/key-range.ts';
import type { PutOperation } from '../protocol/operation.ts';
import {
  type ByteRange,
  type EncodedPuts,
  type ValueRange,
  decodeOperations,
  textOf,
  valueOfRange,
  hasPagePut,
} from '../protocol/operation-codec.ts';
import {
  type RequestedOperation,
  setsBinaryValue,
  setsDeadline,
  putsPage,
} from '../protocol/requested-operation.ts';
import { isPageKeyAt } from '../protocol/pages.ts';
import type { StagingAnswer } from '../redis/protocol/staging-document.ts';
import type { Engine } from '../storage/engine.ts';
import type { SyncTimes } from '../storage/wal/sync-timeline.ts';
import type { AckPolicy, AckSettings, AcknowledgementWaiter, ReplicaLevel } from '../write/ack-policy.ts';
import { keepsStep } from '../write/acknowledgements.ts';
import type {
  CommitOutcome,
  ConditionalOperation,
  PlainSetCommit,
  SyncListener,
} from '../write/commit-request.ts';
import { type GuardedCommit, type GuardedOutcome, commitGuarded } from '../write/guarded-commit.ts';
import type { InvalidationWait } from '../write/locks/lock-table.ts';
import type { PageHold } from '../write/pages/page-keeper.ts';
import type { Environment } from '../env/environment.ts';
import { KeyReservations } from '../write/reservations/key-reservations.ts';
import type { QueueActivity } from '../redis/queue-monitor/queue-activity.ts';
import type { RedisCalls, RedisHost } from '../redis/primary/commands/redis-calls.ts';
import type { EngineSource } from './engine-source.ts';
import { listedOf } from './keys/key-listing.ts';
import { deleteKeys } from './keys/key-removal.ts';
import type { ReadService } from './read-service.ts';
import { type ReservationHost, ReservingBatches, failsForGood } from './reserving-batches.ts';
import type {
  Batch,
  BatchResult,
  KeyRemoval,
  PlainSet,
  PlainSetListener,
  RedisCallWrite,
  RedisResult,
  SingleWrite,
  StagingRequest,
  UnderQuota,
  WriteDurability,
  WriteRequest,
  WriteResult,
  Writes,
} from './write-api.ts';
import {
  ackTimeout,
  batchResultOf,
  commitCondition,
  hasWritten,
  notCounted,
  resultOf,
} from './write-results.ts';
import type { WriteRouter } from './write-router.ts';
import type { WriteTarget } from './write-target.ts';

export interface WriteHost
  extends
    Pick<EngineSource, 'state' | 'engine'>,
    ReservationHost,
    Pick<Environment, 'clock' | 'random'>,
    Pick<RedisHost, 'logger' | 'metrics'> {
  readonly ackPolicy: AckPolicy;
  /** Returns the current settings, which may change while the node runs. */
  readonly settings: () => AckSettings & { readonly runsRedisCommands?: boolean };
  /** Returns the open storage engine and its group commit queue, or undefined while the node has no data. */
  readonly target: () => WriteTarget | undefined;
  /**
   * Checks that every member is new enough to read log records of the given `kind`:
   * - `expiry`: a key that expires.
   * - `answers`: the stored result of a request with an idempotency key.
   * - `binary`: a value that is not UTF-8.
   * - `pages`: a page of a large collection.
   * @throws ShiplogError `outdated-member` if a member is too old.
   */
  readonly requireSupport: (kind: 'expiry' | 'answers' | 'binary' | 'pages') => void;
  /** Returns whether every member is new enough for this kind of log record. */
  readonly isSupported: (kind: 'orderedIds' | 'redisCalls' | 'groups') => boolean;
}

type RoleSettling = Pick<WriteRouter, 'isPrimaryChanging' | 'untilRoleSettled'>;

/** `untilBacklogApplied` waits at most this long, which is below the idle timeout of an import's client. */
const BACKLOG_WAIT_MS_MAX = 30_000;

export class WriteService implements Writes {
  readonly #host: WriteHost;
  readonly #role: RoleSettling;
  readonly #reads: Pick<ReadService, 'appliedEngine'>;
  readonly #reservingBatches: ReservingBatches;
  readonly #reservations: KeyReservations;
  readonly #queueActivity: QueueActivity;
  #redisCalls: Promise<RedisCalls> | undefined;

  constructor(
    host: WriteHost,
    role: RoleSettling,
    reads: Pick<ReadService, 'appliedEngine' | 'read'>,
    queueActivity: QueueActivity,
  ) {
    this.#queueActivity = queueActivity;
    this.#host = host;
    this.#role = role;
    this.#reads = reads;
    this.#reservations = new KeyReservations(host);
    this.#reservingBatches = new ReservingBatches(host, reads, this.#reservations);
  }

  execute(write: WriteRequest): void {
    switch (write.kind) {
      case 'plain-set':
        return this.#executePlainSet(write);
      case 'single':
        if (
          this.#host.state() === 'primary' &&
          this.#levelOf(write.durability) === 'local' &&
          !this.#mayFill(write.durability)
        ) {
          return this.#executeSingleLocally(write);
        }
        return void this.#executeSingle(write).then(write.onResult, write.onFailed);
      case 'batch':
        return void this.#executeWithReservation(write).then(write.onResult, write.onFailed);
      case 'staging':
        return void this.#executeStaging(write).then(write.onResult, write.onFailed);
      case 'redis':
        return void this.#executeRedis(write).then(write.onResult, write.onFailed);
      default:
        return unreachable(write);
    }
  }

  /** Ends the threads that run Redis commands. */
  async close(): Promise<void> {
    const redisCalls = await this.#redisCalls?.catch(() => undefined);
    await redisCalls?.stop();
  }

  syncTimesOf(lsn: number, sinceMs: number): SyncTimes | undefined {
    return this.#host.engine()?.wal.syncs.timesOf(lsn, sinceMs);
  }

  /** True if the queue may hold writes that were answered already. A range delete or an undo has to wait for those. */
  get hasFills(): boolean {
    return this.#host.target()?.fillRules.hasBounds === true;
  }

  get holdsWrites(): boolean {
    return this.#host.target()?.gate.holdsWrites === true;
  }

  invalidationWaitOf(firstKey: string, sinceMs: number): InvalidationWait | undefined {
    return this.#host.target()?.gate.waitOf(firstKey, sinceMs);
  }

  async untilBacklogApplied(signal: AbortSignal): Promise<void> {
    const engine = this.#host.engine();
    if (engine === undefined || !engine.table.isUnderLoad) return;
    const deadline = deadlineAfter(this.#host.clock, BACKLOG_WAIT_MS_MAX, () => new Error('SQLite is slow'));
    await engine.table
      .appliedOrFull(engine.visibleLsn, AbortSignal.any([signal, deadline.signal]))
      // The writes are in the log, so they are safe whether or not SQLite has them.
      .catch(() => {});
    deadline.cancel();
  }

  holdPages(): PageHold {
    return this.#target().pageKeeper.hold();
  }

  /** Resolves when all writes that have arrived so far are visible, or have failed. */
  untilFlushed(): Promise<void> {
    return new Promise((resolve) => this.#target().gate.whenFlushed(resolve));
  }

  #target(): WriteTarget {
    const target = this.#host.target();
    if (target === undefined) throw new ShiplogError('not-primary', 'this node is not the primary');
    return target;
  }

  mayOrderRequestIds(): boolean {
    return this.#host.isSupported('orderedIds');
  }

  #executePlainSet(write: PlainSet): void {
    const host = this.#host;
    const target = host.target();
    const level = this.#levelOf(write.durability);
    if (
      host.state() !== 'primary' ||
      target === undefined ||
      level === 'memory' ||
      (this.#mayFill(write.durability) && target.fillRules.boundOf(textOf(write.key)) !== undefined) ||
      target.quotas.reached(write.quotaName) !== undefined
    ) {
      return this.execute(singleWriteOf(write));
    }
    try {
      if (write.ttlMs !== undefined) host.requireSupport('expiry');
      if (write.request !== undefined) host.requireSupport('answers');
      if (write.value.isBinary === true) host.requireSupport('binary');
      if (isPageKeyAt(write.key.bytes, write.key.start, write.key.end)) host.requireSupport('pages');
      if (level !== 'local') host.ackPolicy.admit(write.durability.ack, host.settings());
    } catch (error) {
      return write.listener.onFailed(error);
    }
    if (level === 'local') target.ackBoundKeeper.noteLocalWrite();
    target.gate.execute(level === 'local' ? write : new ReplicatedSet(host, level, write));
  }

  /** Executes a write of one key at `ack=local` on the primary. For speed, it uses no promises. */
  #executeSingleLocally({ operation, condition, request, quotaName, onResult, onFailed }: SingleWrite): void {
    try {
      const { engine, gate, quotas, ackBoundKeeper } = this.#writable([operation], request);
      ackBoundKeeper.noteLocalWrite();
      gate.execute({
        kind: 'operations',
        operations: [{ operation, condition: commitCondition(condition, operation.key, engine) }],
        isBatch: false,
        awaitsSync: true,
        request,
        reachedQuota: quotas.reached(quotaName),
        onResult: (outcome) => {
          if (outcome.outcome === 'not-counted') onFailed(notCounted(outcome.refusal));
          else onResult(resultOf(outcome, 'local', engine));
        },
        onFailed,
      });
    } catch (error) {
      onFailed(error);
    }
  }

  async #executeSingle({
    operation,
    condition,
    durability,
    request,
    quotaName,
  }: SingleWrite): Promise<WriteResult> {
    if (this.#role.isPrimaryChanging) await this.#role.untilRoleSettled();
    const { engine, gate, quotas, fillRules } = this.#writable([operation], request);
    const level = this.#admit(durability.ack);
    const operations = [{ operation, condition: commitCondition(condition, operation.key, engine) }];
    const result = await new Promise<CommitOutcome>((onResult, onFailed) =>
      gate.execute({
        kind: 'operations',
        operations,
        isBatch: false,
        awaitsSync: level !== 'memory',
        fill: this.#mayFill(durability) ? fillRules.fillOf(operations, request) : undefined,
        request,
        reachedQuota: quotas.reached(quotaName),
        onResult,
        onFailed,
      }),
    );
    if (result.outcome === 'accepted') return resultOf(result, 'memory', engine);
    const ack = await this.#acknowledged(result.endLsn, level, durability, hasWritten(result));
    if (result.outcome === 'not-counted') throw notCounted(result.refusal);
    return resultOf(result, ack, engine);
  }

  #executeWithReservation(batch: Batch): Promise<BatchResult> {
    const { writes, keyReservation, caller } = batch;
    if (keyReservation === undefined || 'payload' in writes) return this.#executeBatch(batch);
    return this.#reservingBatches.execute(writes, keyReservation, caller, (confirmed, onWritten) =>
      this.#executeBatch({ ...batch, writes: confirmed }, onWritten),
    );
  }

  async #executeBatch(
    {
      writes: batch,
      durability,
      awaitsSync,
      request,
      quotaName,
      keyReservation,
      role,
      discardsJobs,
      transaction,
    }: Batch,
    onWritten?: () => void,
  ): Promise<BatchResult> {
    // Slow down bulk imports (the only batches that set `awaitsSync`) while storage is behind. They wait
    // here, before the commit queue, because a batch that waits inside the queue holds up other clients'
    // writes.
    const throttled = awaitsSync ? this.#host.engine()?.throttle.waitForBulk() : undefined;
    if (throttled !== undefined) await throttled;
    if (this.#role.isPrimaryChanging) await this.#role.untilRoleSettled();
    const writes = 'payload' in batch ? [] : batch;
    const { engine, gate, quotas, fillRules, staging } = this.#writable(
      writes.map((write) => write.operation),
      request,
    );
    if ('payload' in batch && hasPagePut(batch.payload)) this.#host.requireSupport('pages');
    const level = awaitsSync ? this.#admitSynced(durability) : this.#admit(durability.ack);
    const inClusterTime = operationTranslator(engine);
    const operations = writes.map(({ operation, condition }) => ({
      operation: inClusterTime(operation),
      condition: commitCondition(condition, operation.key, engine),
    }));
    const fill =
      this.#mayFill(durability) && transaction === undefined
        ? fillRules.fillOf('payload' in batch ? decodedPuts(batch) : operations, request)
        : undefined;
    const committing = new Promise<CommitOutcome>((onResult, onFailed) => {
      const reachedQuota = quotas.reached(quotaName);
      const options = {
        isBatch: true,
        awaitsSync: level !== 'memory',
        request,
        reachedQuota,
        tightQuota: quotas.tight(quotaName),
        role,
        fill,
        failsForGood: keyReservation && ((index: number) => failsForGood(writes[index]!.condition)),
        onResult,
        onFailed,
      };
      gate.execute(
        'payload' in batch
          ? { kind: 'puts', puts: batch, ...options }
          : {
              kind: 'operations',
              operations,
              ...options,
              ...(transaction && staging.commitFieldsOf(transaction)),
            },
      );
    });
    let result: CommitOutcome;
    try {
      result = await committing;
    } catch (error) {
      return this.#failBatch(error, engine, level, durability);
    }
    if (result.outcome !== 'precondition-failed') onWritten?.();
    if (discardsJobs === true && result.outcome === 'written') {
      for (const { operation } of writes) this.#queueActivity.onDiscard(operation.key, result.endLsn);
    }
    const hasCommitted = transaction?.step === 'commit' && result.outcome === 'written';
    if (hasCommitted) staging.noteCommitted(transaction.id);
    if (result.outcome === 'accepted') return batchResultOf(result, 'memory', engine);
    const ack = await this.#acknowledged(
      result.endLsn,
      level,
      durability,
      hasCommitted || hasWritten(result),
    );
    if (result.outcome === 'not-counted') {
      throw notCounted(result.refusal, { operation: result.index, key: writes[result.index]!.operation.key });
    }
    return batchResultOf(result, ack, engine);
  }

  /**
   * Rethrows the error of a batch. A client that resolves an in-doubt write concludes from
   * `idempotency-key-reused` that the write is in the log for good. So that refusal waits for replicas, as a
   * failed condition does.
   */
  async #failBatch(
    error: unknown,
    engine: Engine,
    level: AckLevel,
    durability: WriteDurability,
  ): Promise<never> {
    if (isShiplogError(error, 'idempotency-key-reused')) {
      await this.#acknowledged(engine.visibleLsn, level, durability, false);
    }
    throw error;
  }

  async #executeStaging({ step, writes }: StagingRequest): Promise<StagingAnswer> {
    if (this.#role.isPrimaryChanging) await this.#role.untilRoleSettled();
    const { engine, staging } = this.#writable([], undefined);
    const operations = writes.map(({ operation, condition }) => ({
      operation,
      condition: commitCondition(condition, operation.key, engine),
    }));
    return staging.execute(step, operations);
  }

  async #executeRedis(write: RedisCallWrite): Promise<RedisResult> {
    const { durability, request } = write;
    const redisCalls = await (this.#redisCalls ??= this.#loadRedisCalls());
    if (this.#role.isPrimaryChanging) await this.#role.untilRoleSettled();
    const { engine } = this.#writable([], request);
    const level = this.#levelOf(durability);
    let outcome;
    try {
      outcome = await redisCalls.execute(write);
    } catch (error) {
      return this.#failBatch(error, engine, level, durability);
    }
    const { lsn, isRecorded } = outcome;
    if (typeof lsn !== 'number') {
      return { ...outcome, ack: lsn === 'fill' ? 'memory' : 'local', position: null };
    }
    // A response without an idempotency record is a read. It waits while another node may have taken over,
    // but needs no replication.
    const readLevel = keepsStep(this.#host.settings()) ? 'step' : 'local';
    const ack = await this.#acknowledged(lsn, isRecorded ? level : readLevel, durability, isRecorded);
    return { ...outcome, ack, position: engine.history.positionOf(lsn) };
  }

  /** The evaluator loads on demand, so that a node without gateways spends no memory on it. */
  async #loadRedisCalls(): Promise<RedisCalls> {
    const { RedisCalls } = await import('../redis/primary/commands/redis-calls.ts');
    const { clock, random, logger, metrics } = this.#host;
    return new RedisCalls({
      clock,
      random,
      logger,
      metrics,
      reservations: this.#reservations,
      queueActivity: this.#queueActivity,
      writable: (operations) => this.#writable(operations, undefined),
      admit: (durability) => void this.#admitSynced(durability),
      allowsGroups: () => this.#host.isSupported('groups'),
      isOpenFor: ({ durability }) => this.#runsRedisAt(durability),
    });
  }

  /**
   * Returns whether the primary should evaluate Redis commands. The gateway does better by itself if writes
   * need no disk sync. It also does if writes are being rejected, because it can still serve commands that
   * write nothing.
   */
  #runsRedisAt(durability: WriteDurability): boolean {
    const { settings, isSupported, ackPolicy } = this.#host;
    if (settings().runsRedisCommands === false || !isSupported('redisCalls')) return false;
    try {
      return ackPolicy.admit(durability.ack, settings()) !== 'memory';
    } catch (error) {
      if (isShiplogError(error)) return false;
      throw error;
    }
  }

  async *deleteKeys(range: KeyRange, durability: WriteDurability = {}): AsyncGenerator<KeyRemoval, void> {
    if (this.hasFills) await this.untilFlushed();
    const engine = await this.#reads.appliedEngine();
    // A node that is no longer the primary may lack keys of the range, and must not report it as empty.
    if (this.#role.isPrimaryChanging) await this.#role.untilRoleSettled();
    this.#writable([], undefined);
    const removals = deleteKeys(
      {
        listed: listedOf(engine),
        table: engine.table,
        clock: this.#host.clock,
        deleteFound: (keys, shouldDelete) => this.#executeDeletes(engine, keys, shouldDelete, durability),
      },
      range,
    );
    let hasDeleted = false;
    for await (const removal of removals) {
      hasDeleted ||= removal.deleted > 0;
      yield removal;
    }
    if (!hasDeleted) await this.acknowledgeUnchanged(engine, durability);
  }

  async #executeDeletes(
    scanned: Engine,
    keys: readonly string[],
    shouldDelete: (key: string) => boolean,
    durability: WriteDurability,
  ): Promise<KeyRemoval> {
    const operations = keys.map((key) => ({ kind: 'delete', key }) as const);
    const { written, endLsn } = await this.executeGuarded(
      scanned,
      { operations, shouldWrite: shouldDelete },
      durability,
    );
    return { deleted: written.length, position: endLsn === null ? null : scanned.history.positionOf(endLsn) };
  }

  /**
   * Writes keys that the caller has looked up in the engine `scanned`, except those that have changed since.
   * @throws ShiplogError with the codes of `execute`.
   */
  async executeGuarded(
    scanned: Engine,
    { quotaName, ...writes }: Pick<GuardedCommit, 'operations' | 'shouldWrite'> & UnderQuota,
    durability: WriteDurability,
  ): Promise<GuardedOutcome> {
    if (this.#role.isPrimaryChanging) await this.#role.untilRoleSettled();
    const { engine, gate, quotas } = this.#writable(writes.operations, undefined);
    if (engine !== scanned) {
      throw new ShiplogError('not-primary', 'this node replaced its data with a snapshot during the request');
    }
    const level = this.#admitSynced(durability);
    const outcome = await commitGuarded(gate, { ...writes, reachedQuota: quotas.reached(quotaName) });
    if (outcome.endLsn !== null) await this.#acknowledged(outcome.endLsn, level, durability, true);
    return outcome;
  }

  /**
   * Ends a call that has found nothing to write. Its response depends on earlier writes, such as those of its
   * own first attempt, so it waits for them as a write would.
   * @throws ShiplogError with the codes of `execute`.
   */
  async acknowledgeUnchanged(scanned: Engine, durability: WriteDurability): Promise<void> {
    if (this.#role.isPrimaryChanging) await this.#role.untilRoleSettled();
    this.#writable([], undefined);
    await this.#acknowledged(scanned.visibleLsn, this.#admitSynced(durability), durability, false);
  }

  /**
   * Returns how durable a write must be before it is acknowledged. Does not check that the cluster has enough
   * replicas for that.
   */
  #levelOf({ ack }: WriteDurability): AckLevel {
    return this.#host.ackPolicy.levelOf(ack, this.#host.settings());
  }

  #mayFill({ mayFill }: WriteDurability): boolean {
    return mayFill === true && this.hasFills;
  }

  /**
   * Returns the storage engine and group commit queue, if this node may write these operations.
   * @throws ShiplogError `not-primary` if this node is not the primary.
   * @throws ShiplogError `outdated-member` if a member's version is too old to read the operations.
   */
  #writable(operations: readonly RequestedOperation[], request: IdempotentRequest | undefined): WriteTarget {
    const target = this.#host.target();
    if (this.#host.state() !== 'primary' || target === undefined) {
      throw new ShiplogError('not-primary', 'this node is not the primary');
    }
    if (operations.some(setsDeadline)) this.#host.requireSupport('expiry');
    if (request !== undefined) this.#host.requireSupport('answers');
    if (operations.some(setsBinaryValue)) this.#host.requireSupport('binary');
    if (operations.some(putsPage)) this.#host.requireSupport('pages');
    return target;
  }

  /**
   * Returns the ack level for an import, a range delete or an undo, and throws if the cluster cannot provide
   * that level. The progress that these operations report must be on disk, so `memory` is raised to `local`.
   */
  #admitSynced({ ack }: WriteDurability): AckLevel {
    return this.#admit((ack ?? this.#host.settings().ackDefault) === 'memory' ? 'local' : ack);
  }

  /** Returns the ack level for a write that is about to be queued. It throws as `AckPolicy.admit` does. */
  #admit(requested: AckLevel | undefined): AckLevel {
    const level = this.#host.ackPolicy.admit(requested, this.#host.settings());
    if (level === 'memory' || level === 'local') this.#host.target()?.ackBoundKeeper.noteLocalWrite();
    return level;
  }

  /**
   * Waits until as many replicas as `level` requires have confirmed the write at `lsn`. Call this only after
   * the write is synced on this node. If the request wrote nothing, `lsn` is the last write that it saw.
   */
  #acknowledged(
    lsn: number,
    level: AckLevel,
    { timeoutMs = LIMITS.ackTimeoutMs }: WriteDurability,
    isWritten: boolean,
  ): ReachedAck | Promise<ReachedAck> {
    if (level === 'memory' || level === 'local') return 'local';
    const { ackPolicy, engine } = this.#host;
    const timeoutError = (): ShiplogError => ackTimeout(engine(), { lsn, level, timeoutMs, isWritten });
    return isWritten
      ? ackPolicy.reached(lsn, level, timeoutMs, timeoutError)
      : ackPolicy.stillReached(lsn, level, timeoutMs, timeoutError);
  }
}

/**
 * Converts a `PlainSet`, the speed-optimized form of a simple put, into the general form of a write. This is
 * needed where the optimized code does not apply: at `ack=memory`, for a fill, above a quota, or on a node
 * that is not the primary.
 */
function singleWriteOf({
  key,
  value,
  ttlMs,
  request,
  quotaName,
  durability,
  listener,
}: PlainSet): SingleWrite {
  const content = { key: textOf(key), value: valueOfRange(value) };
  return {
    kind: 'single',
    operation:
      ttlMs === undefined
        ? { kind: 'put', ...content }
        : { kind: 'timed-put', ...content, expiry: { ttlMs } },
    condition: {},
    quotaName,
    durability,
    request,
    onResult: (result) => listener.onResult(result),
    onFailed: (error) => listener.onFailed(error),
  };
}

function decodedPuts({ payload, operationCount }: EncodedPuts): readonly ConditionalOperation[] {
  return (decodeOperations(payload, operationCount) as PutOperation[]).map((operation) => ({ operation }));
}

/** Returns a function that turns a put's deadline into cluster time. Only batches and imports bring one. */
function operationTranslator({ timeOfDay }: Engine): (operation: RequestedOperation) => RequestedOperation {
  let translate: ((wallMs: number) => number) | undefined;
  return (operation) => {
    if (operation.kind !== 'put' || operation.expiresAtMs === undefined) return operation;
    translate ??= timeOfDay.deadlineTranslator();
    const expiresAtMs = translate(operation.expiresAtMs);
    return expiresAtMs === operation.expiresAtMs ? operation : { ...operation, expiresAtMs };
  };
}

/**
 * An unconditional write of one key that must reach replicas before it is acknowledged. To save allocations,
 * this one object plays three parts in turn:
 * 1. It is the entry in the commit queue.
 * 2. It is called back when the write is synced on this node.
 * 3. It is called back when enough replicas have stored the write.
 */
class ReplicatedSet implements PlainSetCommit, SyncListener, AcknowledgementWaiter {
  readonly kind = 'plain-set';
  readonly key: ByteRange;
  readonly value: ValueRange;
  readonly ttlMs: number | undefined;
  readonly request: PlainSet['request'];
  readonly listener: SyncListener = this;
  lsn = 0;
  deadlineMs = 0;
  readonly #host: WriteHost;
  readonly #level: ReplicaLevel;
  readonly #timeoutMs: number;
  readonly #client: PlainSetListener;
  #isReplayed: true | undefined;

  constructor(
    host: WriteHost,
    level: ReplicaLevel,
    { key, value, ttlMs, request, durability, listener }: PlainSet,
  ) {
    this.key = key;
    this.value = value;
    this.ttlMs = ttlMs;
    this.request = request;
    this.#host = host;
    this.#level = level;
    this.#timeoutMs = durability.timeoutMs ?? LIMITS.ackTimeoutMs;
    this.#client = listener;
  }

  onSynced(lsn: number, _history: EpochHistory, isReplayed?: true): void {
    this.lsn = lsn;
    this.#isReplayed = isReplayed;
    this.deadlineMs = this.#host.clock.monotonicMs() + this.#timeoutMs;
    this.#host.ackPolicy.add(this.#level, this);
  }

  onReached(replicas: number): void {
    const { history } = this.#host.engine()!;
    const result = { outcome: 'written', position: history.positionOf(this.lsn), ack: replicas } as const;
    this.#client.onResult(this.#isReplayed ? { ...result, isReplayed: true } : result);
  }

  onLate(): void {
    const awaited = { lsn: this.lsn, level: this.#level, timeoutMs: this.#timeoutMs, isWritten: true };
    this.#client.onFailed(ackTimeout(this.#host.engine(), awaited));
  }

  onFailed(error: unknown): void {
    this.#client.onFailed(error);
  }
}
