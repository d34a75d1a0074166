/**
 * Runs one batch of calls. Evaluation happens outside the write queue. At commit, the queue checks that the
 * rows that were read are unchanged, and after a conflict the batch is retried.
 */
import { isShiplogError, messageOf, refusalOf } from '../../../base/errors.ts';
import { loggedMessage } from '../../../env/observe/logged-key.ts';
import type { Logger } from '../../../env/observe/logger.ts';
import type { Metrics } from '../../../env/observe/metrics.ts';
import type { Clock } from '../../../env/time/clock.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import { ScriptEnded } from '../../evaluator/run/script-thread.ts';
import type { DeclineReason } from '../../protocol/redis-document.ts';
import type { Engine } from '../../../storage/engine.ts';
import type { WriteBarrier } from '../../../write/locks/lock-table.ts';
import type { RedisWrite } from './redis-write.ts';
import { REDIS_LIMITS } from './limits.ts';
import { RegisteredWaiter } from './wait-queue/registered-waiter.ts';
import type { PrimaryScripts } from './primary-scripts.ts';
import { Declined, type RedisCall } from './redis-call.ts';
import type { BatchCommits } from './batch-commits.ts';
import type { BatchEvaluator } from './batch-evaluator.ts';
import { type BatchPlan, planBatch } from './batch-plan.ts';
import { RowChanged } from './table-rows.ts';

export interface EvaluationBatchDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, 'redisEvaluationSeconds'>;
  readonly scripts: PrimaryScripts;
  readonly evaluator: BatchEvaluator;
  readonly commits: BatchCommits;
}

export class EvaluationBatch {
  readonly #dependencies: EvaluationBatchDependencies;
  #calls: readonly RedisCall[];
  /** The keys to reserve before each attempt. */
  readonly #reservedKeys: Set<string>;
  /** The keys that nobody else may write during a retry, so that a conflict can't repeat. */
  readonly #barrierKeys = new Set<string>();

  constructor(calls: readonly RedisCall[], dependencies: EvaluationBatchDependencies) {
    this.#dependencies = dependencies;
    this.#calls = calls;
    this.#reservedKeys = new Set(calls.flatMap(({ storedKeys }) => storedKeys));
  }

  /** Evaluates and commits the batch, and answers every call that does not stay blocked. Never rejects. */
  async run(): Promise<void> {
    try {
      for (let attemptCount = 0; attemptCount < REDIS_LIMITS.attemptsMax; attemptCount += 1) {
        const isReplayed = (call: RedisCall): boolean =>
          (call.mayHaveRecord || attemptCount > 0) && this.#dependencies.commits.replay(call);
        const isSuspended = (call: RedisCall): boolean =>
          call instanceof RegisteredWaiter && call.suspendIfUnresponsive();
        this.#calls = this.#calls.filter(
          (call) => !call.isAnswered && !isReplayed(call) && !isSuspended(call),
        );
        if (this.#calls.length > 0 && !(await this.#attempt())) continue;
        for (const waiter of this.#waiters) waiter.noteWaiting();
        return;
      }
      throw new Declined('contended');
    } catch (error) {
      await this.#recover(error);
    }
  }

  get #waiters(): RegisteredWaiter[] {
    return this.#calls.filter((call) => call instanceof RegisteredWaiter);
  }

  get #scriptedWrites(): RedisWrite[] {
    return this.#calls.filter(({ scriptCount }) => scriptCount > 0).map(({ write }) => write);
  }

  /** Evaluates and commits the batch once. Returns false if it has to be retried. */
  async #attempt(): Promise<boolean> {
    const { clock, commits } = this.#dependencies;
    // Reserve before adding the barrier. The opposite order could deadlock: the batch would wait for the
    // reservation's holder to commit, while its barrier blocks that commit.
    const reservation = await commits.target().locks.reserve([...this.#reservedKeys]);
    let barrier: WriteBarrier | undefined;
    try {
      const target = commits.target();
      if (this.#barrierKeys.size > 0) barrier = target.locks.addBarrier([...this.#barrierKeys]);
      if (barrier !== undefined) await barrier.ready;
      const startMs = clock.monotonicMs();
      const plan = await this.#plan(target.engine);
      // A command can write without replying: a blocked XREADGROUP may have created its consumer.
      if (plan.calls.length + plan.writtenKeys.length === 0) return true;
      // An element popped for a dead gateway would be lost, so retry without such a gateway's waiters.
      const checks = plan.calls
        .filter((call) => call instanceof RegisteredWaiter)
        .map((waiter) => waiter.mayBeServedAt(startMs));
      if (checks.length > 0 && (await Promise.all(checks)).includes(false)) return false;
      // The same goes for a gateway that has disconnected during the evaluation.
      if (plan.calls.some(({ isAnswered }) => isAnswered)) return false;
      const undeclared = plan.writtenKeys.filter((key) => !this.#reservedKeys.has(key));
      for (const key of undeclared) this.#reservedKeys.add(key);
      if (undeclared.some((key) => target.locks.isReserved(key))) return false;
      const changedKeys = await commits.commit(plan, target.engine, barrier);
      if (changedKeys === undefined) return true;
      for (const key of [...changedKeys, ...plan.writtenKeys]) this.#barrierKeys.add(key);
    } catch (error) {
      if (!(error instanceof RowChanged)) throw error;
      this.#barrierKeys.add(error.key);
    } finally {
      barrier?.end();
      reservation?.end();
    }
    return false;
  }

  async #plan(engine: Engine): Promise<BatchPlan> {
    const { clock, metrics, scripts, evaluator } = this.#dependencies;
    const scripted = this.#scriptedWrites;
    scripts.checkBans(scripted);
    const isOnProbation = !scripts.areProven(scripted);
    const startMs = clock.monotonicMs();
    try {
      const evaluated = await evaluator.evaluate(this.#calls, engine, isOnProbation);
      if (isOnProbation) scripts.noteSuccess(scripted);
      return planBatch(this.#calls, evaluated);
    } finally {
      const durationMs = clock.monotonicMs() - startMs;
      metrics.redisEvaluationSeconds.observe(durationMs / 1_000);
      for (const call of this.#calls) call.evaluationMs += durationMs;
    }
  }

  /** Handles a failed batch. If a single call may be the cause, bisects the batch to spare the others. */
  async #recover(error: unknown): Promise<void> {
    const waiters = this.#waiters;
    const calls = this.#calls.filter((call) => !(call instanceof RegisteredWaiter));
    const run = (part: readonly RedisCall[]): Promise<void> =>
      new EvaluationBatch(part, this.#dependencies).run();
    if (isShiplogError(error) && refusalOf(error) === undefined) {
      for (const call of calls) call.reject(error);
      for (const waiter of waiters) waiter.noteInDoubt();
    } else if (calls.length === 0) await this.#recoverWaiters(waiters, error);
    else if (error instanceof ScriptEnded) await this.#decline(calls, error);
    else if (calls.length > 1) {
      await run([...calls.slice(0, calls.length >> 1), ...waiters]);
      await run([...calls.slice(calls.length >> 1), ...waiters]);
    } else if (waiters.length > 0) {
      await run(waiters);
      await run(calls);
    } else if (isShiplogError(error)) calls[0]!.reject(error);
    else await this.#decline(calls, error);
  }

  /**
   * Bisects a failed batch of waiters, and declines the oldest failing one. Newer waiters stay blocked,
   * because they would fail on the same element, for example one that is too large to return.
   */
  async #recoverWaiters(waiters: readonly RegisteredWaiter[], error: unknown): Promise<void> {
    if (waiters.length <= 1) return this.#decline(waiters, error);
    const older = waiters.slice(0, waiters.length >> 1);
    await new EvaluationBatch(older, this.#dependencies).run();
    if (older.some(({ isDeclined }) => isDeclined)) return;
    await new EvaluationBatch(waiters.slice(older.length), this.#dependencies).run();
  }

  async #decline(calls: readonly RedisCall[], error: unknown): Promise<void> {
    const reason = this.#reasonFor(error);
    await Promise.all(calls.map((call) => this.#dependencies.commits.decline(call, reason)));
  }

  #reasonFor(error: unknown): DeclineReason {
    const { logger, scripts } = this.#dependencies;
    if (error instanceof Declined) return error.reason;
    if (error instanceof ScriptEnded && this.#scriptedWrites.length > 0) {
      const shas = scripts.ban(this.#scriptedWrites);
      const fields = { scripts: shas.slice(0, 5).join(), reason: messageOf(error.cause) };
      logger.info('a script has hit a limit of the primary, so gateways run it for a while', fields);
      return 'script-limit';
    }
    if (error instanceof SplitAndRetry) return 'too-large';
    if (isShiplogError(error)) return 'refused';
    logger.warn('Redis commands have failed on the primary, so their gateway runs them', {
      error: loggedMessage(error),
    });
    return 'failed';
  }
}
