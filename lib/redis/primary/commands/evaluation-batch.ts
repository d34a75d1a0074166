/**
 * Runs one evaluation batch: gateway requests on overlapping keys, which the primary evaluates and commits
 * together. Evaluation happens outside the write queue. At commit, the queue checks that the rows that were
 * read are unchanged, and after a conflict the batch is retried. README.md explains the design.
 */
import { isShiplogError, messageOf, refusalOf } from '../../../base/errors.ts';
import type { Logger } from '../../../env/observe/logger.ts';
import type { Metrics } from '../../../env/observe/metrics.ts';
import type { Clock } from '../../../env/time/clock.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import { ScriptEnded } from '../../evaluator/run/script-thread.ts';
import type { DeclineReason } from '../../protocol/redis-document.ts';
import type { Engine } from '../../../storage/engine.ts';
import type { WriteBarrier } from '../../../write/locks/lock-table.ts';
import type { KeyReservations } from '../../../write/reservations/key-reservations.ts';
import type { RedisWrite } from '../../../services/write-api.ts';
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
  readonly reservations: KeyReservations;
  readonly scripts: PrimaryScripts;
  readonly evaluator: BatchEvaluator;
  readonly commits: BatchCommits;
}

export class EvaluationBatch {
  readonly #dependencies: EvaluationBatchDependencies;
  /** The gateway requests in this batch that have not been answered yet. */
  #calls: readonly RedisCall[];
  /**
   * The keys on which the batch takes an advisory lock (a reservation) before each evaluation. A gateway that
   * asks to reserve one of these keys has to wait, so its write does not conflict with the batch.
   */
  readonly #reservedKeys: Set<string>;
  /**
   * The keys that nobody else may write while this batch is retried, so that a conflict can't repeat. Each
   * conflict adds the keys that another writer has changed, and the keys that the batch tried to write.
   */
  readonly #barrierKeys = new Set<string>();

  constructor(calls: readonly RedisCall[], dependencies: EvaluationBatchDependencies) {
    this.#dependencies = dependencies;
    this.#calls = calls;
    this.#reservedKeys = new Set(calls.flatMap(({ storedKeys }) => storedKeys));
  }

  /**
   * Evaluates and commits the batch, and gives each request in it a reply or an error. A blocking command
   * such as BRPOP keeps waiting if it finds no element. The returned promise never rejects.
   */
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
    const { clock, reservations, commits } = this.#dependencies;
    // Take the advisory lock on the keys (`reservation`) before blocking other writes to them (`barrier`).
    // The opposite order could deadlock: this batch would wait for the lock's holder to commit, while its
    // barrier blocks that commit.
    const reservation = await reservations.take([...this.#reservedKeys]);
    let barrier: WriteBarrier | undefined;
    try {
      const target = commits.target();
      if (this.#barrierKeys.size > 0) barrier = target.gate.addBarrier([...this.#barrierKeys]);
      if (barrier !== undefined) await barrier.ready;
      const startMs = clock.monotonicMs();
      const plan = await this.#plan(target.engine);
      // There is nothing to commit if no command has a reply and none has written. A command can write
      // without replying: an XREADGROUP that stays blocked may still have created its consumer.
      if (plan.calls.length + plan.writtenKeys.length === 0) return true;
      // The batch may pop elements for blocked commands such as BRPOP. If the gateway that sent such a
      // command has died, its element would be lost. So commit only if all those gateways are still polling
      // this node. Otherwise evaluate the batch again, without the dead gateways' blocked commands.
      const checks = plan.calls
        .filter((call) => call instanceof RegisteredWaiter)
        .map((waiter) => waiter.mayBeServedAt(startMs));
      if (checks.length > 0 && (await Promise.all(checks)).includes(false)) return false;
      // A gateway may have disconnected during the evaluation, which cancels its blocked commands. Retry the
      // batch without the cancelled commands, so that no element is popped for them.
      if (plan.calls.some(({ isAnswered }) => isAnswered)) return false;
      const undeclared = plan.writtenKeys.filter((key) => !this.#reservedKeys.has(key));
      for (const key of undeclared) this.#reservedKeys.add(key);
      if (undeclared.some((key) => reservations.isTaken(key))) return false;
      const changedKeys = await commits.commit(plan, target.engine, barrier);
      if (changedKeys === undefined) return true;
      for (const key of [...changedKeys, ...plan.writtenKeys]) this.#barrierKeys.add(key);
    } catch (error) {
      if (!(error instanceof RowChanged)) throw error;
      this.#barrierKeys.add(error.key);
    } finally {
      barrier?.end();
      if (reservation !== undefined) reservations.end(reservation);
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

  /**
   * Handles a failed batch. The batch combines several requests, and one bad request must not fail the
   * others. So if a single request may be the cause, each half of the batch is retried separately, until that
   * request is isolated.
   */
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
   * The primary runs several blocked commands (such as BRPOP) in one batch. Call this when such a batch has
   * failed, for example because the next element is too large for the primary to return.
   *
   * Finds the oldest failing command by bisection: it retries the older half first, then the newer half. That
   * command is handed back to its gateway, which then runs it. Newer commands stay blocked and are not
   * retried, because they would fail on the same element.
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
      error: messageOf(error),
    });
    return 'failed';
  }
}
