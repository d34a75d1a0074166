/**
 * The loop that manages a node's role. Each iteration gathers facts, lets `planControlTasks` decide, and
 * starts the control tasks that are due, such as polling the peers. ARCHITECTURE.md has a picture.
 *
 * An iteration never waits. The tasks run concurrently with the loop, so an unresponsive peer, arbiter or
 * disk delays only the task that needs it.
 */
import { isFailedAssertion } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import { TICK_MS, endOfPauseMs } from '../../env/time/ticks.ts';
import type { FailoverPolicy } from '../failover-policy.ts';
import type { UpstreamReturn } from '../following/upstream-return.ts';
import type { PromotionCoordinator } from '../promotion/promotion-coordinator.ts';
import { isEnding } from '../role-machine.ts';
import type { Role } from '../role.ts';
import { type ControlTask, type ControlTaskFacts, nextDueMs, planControlTasks } from './control-task-plan.ts';

export interface ControlLoopDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly role: Pick<Role, 'state' | 'fail'>;
  readonly coordinator: Pick<PromotionCoordinator, 'poll' | 'news'>;
  readonly policy: Pick<FailoverPolicy, 'news' | 'facts' | 'sample' | 'perform' | 'stop'>;
  readonly upstreamReturn: Pick<UpstreamReturn, 'hasMoved' | 'attempt'>;
  readonly runHousekeeping: () => void;
}

export class ControlLoop {
  readonly #dependencies: ControlLoopDependencies;
  readonly #running = new Map<ControlTask, Promise<void>>();
  /** The monotonic time at which each control task is due again. A task without an entry is due now. */
  readonly #dueMs = new Map<ControlTask, number>();
  readonly #failures = new Map<ControlTask, LogOnce>();
  #sampleDueMs = 0;
  #timer: Timer | undefined;
  #isIterationQueued = false;

  constructor(dependencies: ControlLoopDependencies) {
    this.#dependencies = dependencies;
  }

  start(): void {
    const { coordinator, policy } = this.#dependencies;
    coordinator.news.listen(() => this.#wake('poll'));
    policy.news.listen(() => this.#wake('keep-record', 'take-over'));
    this.#iterate();
  }

  /** Call this once the node is stopping or has failed. Resolves when no control task runs any more. */
  async stop(): Promise<void> {
    this.#timer?.cancel();
    await Promise.all([this.#dependencies.policy.stop(), ...this.#running.values()]);
  }

  #iterate(): void {
    const { clock, role } = this.#dependencies;
    if (isEnding(role.state)) return;
    const nowMs = clock.monotonicMs();
    const tasks = planControlTasks(this.#gather(nowMs));
    let nextMs = this.#sampleDueMs;
    for (const task of tasks) {
      const dueMs = this.#dueMs.get(task) ?? nowMs;
      if (dueMs <= nowMs) this.#begin(task);
      else nextMs = Math.min(nextMs, dueMs);
    }
    this.#timer?.cancel();
    // A tiny fraction of a millisecond would vanish in the deadline, and the loop would spin.
    this.#timer = clock.setTimer(Math.max(1, nextMs - clock.monotonicMs()), () => this.#wake());
  }

  #gather(nowMs: number): ControlTaskFacts {
    const { role, policy, upstreamReturn } = this.#dependencies;
    if (nowMs >= this.#sampleDueMs) this.#sampleDueMs = endOfPauseMs(nowMs, policy.sample());
    return {
      state: role.state,
      running: new Set(this.#running.keys()),
      hasMoved: upstreamReturn.hasMoved,
      autoFailover: policy.facts,
    };
  }

  #begin(task: ControlTask): void {
    this.#dueMs.set(task, Number.POSITIVE_INFINITY);
    const running = this.#attempt(task).then((pauseMs) => {
      this.#running.delete(task);
      const dueMs = nextDueMs(task, this.#dependencies.clock.monotonicMs(), pauseMs);
      // If an event has removed the task's due time meanwhile, the task is due again at once.
      if (this.#dueMs.has(task)) this.#dueMs.set(task, dueMs);
      this.#wake();
    });
    this.#running.set(task, running);
  }

  /** Performs a control task, and returns the time until it is due again. Never rejects. */
  async #attempt(task: ControlTask): Promise<number> {
    const { logger, role } = this.#dependencies;
    try {
      const pauseMs = await this.#perform(task);
      this.#failures.delete(task);
      return pauseMs;
    } catch (error) {
      if (isFailedAssertion(error) && !isEnding(role.state)) role.fail(error);
      const failure =
        this.#failures.get(task) ??
        new LogOnce(logger, 'a step of automatic failover did not succeed; trying again');
      this.#failures.set(task, failure);
      if (!isEnding(role.state)) failure.note(error, { duty: task });
      return TICK_MS;
    }
  }

  #perform(task: ControlTask): Promise<number> | number {
    const { coordinator, policy, upstreamReturn, runHousekeeping } = this.#dependencies;
    switch (task) {
      case 'upkeep':
        runHousekeeping();
        return LIMITS.heartbeatIntervalMs;
      case 'poll':
        return coordinator.poll();
      case 'return':
        return upstreamReturn.attempt();
      default:
        return policy.perform(task);
    }
  }

  /** Makes the given control tasks due, and schedules an iteration of the loop. */
  #wake(...tasks: readonly ControlTask[]): void {
    for (const task of tasks) this.#dueMs.delete(task);
    if (this.#isIterationQueued) return;
    this.#isIterationQueued = true;
    // After a stall of this process, timers fire before the sockets are read. Waiting messages come first.
    this.#dependencies.clock.defer(() => {
      this.#isIterationQueued = false;
      this.#iterate();
    });
  }
}
