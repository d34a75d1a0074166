/**
 * After the primary has evaluated a batch of Redis commands, this module commits their writes and responds to
 * the gateways. If a gateway retries a request that has already been committed, it gets the stored response
 * of the first attempt.
 */
import { ShiplogError } from '../../../base/errors.ts';
import type { Metrics } from '../../../env/observe/metrics.ts';
import type { Clock } from '../../../env/time/clock.ts';
import { type DeclineReason, decodeRole, sharedRoleOf } from '../../protocol/redis-document.ts';
import type { RequestedOperation } from '../../../protocol/requested-operation.ts';
import type { Engine } from '../../../storage/engine.ts';
import type { CommitOutcome, OperationsCommit } from '../../../write/commit-request.ts';
import type { WriteBarrier } from '../../../write/locks/lock-table.ts';
import { checkIsRetry } from '../../../write/stored-outcome.ts';
import type { QueueActivity } from '../../queue-monitor/queue-activity.ts';
import type { WriteDurability } from '../../../services/write-api.ts';
import type { WriteTarget } from '../../../services/write-target.ts';
import { Declined, type RedisCall } from './redis-call.ts';
import { ReplyBudget } from './reply-budget.ts';
import { type BatchPlan, noChange } from './batch-plan.ts';

export interface CommitHost {
  readonly clock: Clock;
  readonly metrics: Pick<Metrics, 'redisDeclined'>;
  readonly queueActivity: QueueActivity;
  /**
   * Checks that this node may write `operations`. Returns the components that commit them, such as the
   * storage engine and the write queue.
   * @throws ShiplogError `not-primary`, or `outdated-member` if a node is too old to support `operations`.
   */
  readonly writable: (operations: readonly RequestedOperation[]) => WriteTarget;
  /**
   * Called before each write. @throws ShiplogError if there are too few replicas for the requested
   * durability.
   */
  readonly admit: (durability: WriteDurability) => void;
}

export class BatchCommits {
  readonly #host: CommitHost;
  readonly #replyBudget: ReplyBudget;

  constructor(host: CommitHost) {
    this.#host = host;
    this.#replyBudget = new ReplyBudget(host.clock);
  }

  /**
   * Returns the components that a write needs, such as the storage engine and the write queue.
   * @throws ShiplogError `not-primary` if this node is not the primary.
   */
  target(): WriteTarget {
    return this.#host.writable([]);
  }

  /**
   * Answers a retried request with the result that was stored for its first attempt, so that its commands
   * don't run twice. Returns false, without answering, if it finds no stored result.
   * @throws ShiplogError `not-primary`.
   */
  replay(call: RedisCall): boolean {
    const { request } = call.write;
    const { table } = this.target().engine;
    for (const id of [request.requestId, ...(request.aliasIds ?? [])]) {
      const record = table.idempotencyRecordOf(id);
      if (record === undefined) continue;
      try {
        checkIsRetry(request, record);
        call.resolve({ text: record.outcome, isRecorded: true, lsn: record.lsn });
      } catch (error) {
        call.reject(error);
      }
      return true;
    }
    return false;
  }

  /**
   * Commits the writes of a batch of gateway requests, and responds to each request. The commit also stores
   * replies, so that a retried request can be answered without running again.
   * @param engine the storage engine from which the commands have read.
   * @returns undefined on success. An array means that nothing was written:
   *   - `[key]`: another write has changed this key since the commands read it.
   *   - `[]`: the batch contains a retry of a request that was already committed.
   * @throws Declined if the gateway must run the commands itself; the errors of `Writes.execute`.
   */
  async commit(
    { write: { grant, durability }, calls, operations, answers, writtenKeys, messageKeys, flows }: BatchPlan,
    engine: Engine,
    barrier?: WriteBarrier,
    declined?: DeclineReason,
  ): Promise<readonly string[] | undefined> {
    for (const key of [...writtenKeys, ...messageKeys]) grant.checkKey(key);
    const target = this.#host.writable(operations.map(({ operation }) => operation));
    if (target.engine !== engine) {
      throw new ShiplogError('not-primary', 'this node has replaced its data meanwhile');
    }
    const sharedBy = calls.map(({ write }, index) => {
      const { hasWritten, returnsData, recordText } = answers[index]!;
      const isRecorded = hasWritten || write.needsRecord;
      if (isRecorded && returnsData) throw new Declined('returns-data');
      return { request: write.request, outcome: isRecorded ? recordText : undefined };
    });
    const recordTexts = sharedBy.flatMap(({ outcome }) => outcome ?? []);
    if (!this.#replyBudget.take(recordTexts, engine.store.freeBytes)) throw new Declined('reply-budget');
    this.#host.admit(durability);
    const mayFill = calls.length === 1 && calls[0]!.write.durability.mayFill === true;
    const result = await new Promise<CommitOutcome>((onResult, onFailed) => {
      const write: OperationsCommit = {
        kind: 'operations',
        operations,
        sharedBy,
        isBatch: true,
        awaitsSync: true,
        reachedQuota: target.quotas.reached(grant.quotaName),
        tightQuota: target.quotas.tight(grant.quotaName),
        isMerged: calls.flatMap((call) => call.transactions).length > 1,
        role: sharedRoleOf(calls.map((call) => decodeRole(call.write.document))),
        fill: mayFill ? target.fillRules.fillOf(operations, calls[0]!.write.request) : undefined,
        onResult,
        onFailed,
      };
      if (barrier === undefined) target.gate.execute(write);
      else barrier.end(write);
    });
    if (result.outcome === 'precondition-failed') {
      return result.index < 0 ? [] : [operations[result.index]!.operation.key];
    }
    const lsn = result.outcome === 'accepted' ? 'fill' : result.endLsn;
    this.#host.queueActivity.noteFlows(flows, lsn === 'fill' ? undefined : lsn);
    for (const [index, call] of calls.entries()) {
      call.resolve({
        text: answers[index]!.text,
        isRecorded: sharedBy[index]!.outcome !== undefined,
        lsn,
        declined,
      });
    }
    return undefined;
  }

  /**
   * Tells the gateway to run a call's commands itself. If the call is a retry of a request that has already
   * run, it gets the stored response instead. Never rejects.
   */
  async decline(call: RedisCall, reason: DeclineReason): Promise<void> {
    const text = JSON.stringify({ declined: reason });
    const answers = [{ text, recordText: text, hasWritten: false, returnsData: false }];
    const plan = {
      write: call.write,
      calls: [call],
      operations: noChange(call.layout),
      answers,
      writtenKeys: [],
      messageKeys: [],
      flows: [],
    };
    try {
      if (this.replay(call)) return;
      this.#host.metrics.redisDeclined(reason).increment();
      if (!call.write.needsRecord) {
        return call.resolve({ text, isRecorded: false, lsn: undefined, declined: reason });
      }
      // The gateway will now run the commands itself, so the primary must never run a delayed duplicate of
      // this request. To ensure that, store "declined" as the request's result. `commit` reports a conflict
      // only if a duplicate has already stored a result.
      const isRepeated = (await this.commit(plan, this.target().engine, undefined, reason)) !== undefined;
      if (isRepeated && !this.replay(call)) {
        throw new ShiplogError('overloaded', 'the request has a twin; try again');
      }
    } catch (error) {
      call.reject(error);
    }
  }
}
