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
import type { Arbitration } from '../auto-failover/arbitration.ts';
import type { Failover } from '../promotion/failover.ts';
import { isEnding } from '../role-machine.ts';
import type { Role } from '../role.ts';
import { type ControlTask, type ControlTaskFacts, nextDueMs, planControlTasks } from './control-task-plan.ts';

export interface ControlLoopDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly role: Pick<Role, 'state' | 'fail'>;
  readonly failover: Pick<Failover, 'poll' | 'news'>;
  /** This is undefined if the node has no arbiter. */
  readonly arbitration: Arbitration | undefined;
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
  #isTurnQueued = false;

  constructor(dependencies: ControlLoopDependencies) {
    this.#dependencies = dependencies;
  }

  start(): void {
    const { failover, arbitration } = this.#dependencies;
    failover.news.listen(() => this.#wake('poll'));
    arbitration?.news.listen(() => this.#wake('keep-record', 'take-over'));
    this.#turn();
  }

  /** Call this once the node is stopping or has failed. Resolves when no control task runs any more. */
  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#dependencies.arbitration?.stop();
    await Promise.all(this.#running.values());
  }

  #turn(): void {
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
    const { role, arbitration } = this.#dependencies;
    if (nowMs >= this.#sampleDueMs) {
      this.#sampleDueMs = endOfPauseMs(
        nowMs,
        arbitration === undefined ? LIMITS.heartbeatIntervalMs : TICK_MS,
      );
      arbitration?.sample();
    }
    return {
      state: role.state,
      running: new Set(this.#running.keys()),
      arbitration: arbitration && {
        isProven: arbitration.proof.isProven,
        isInStartupCheck: arbitration.proof.isInStartupCheck,
        fault: arbitration.fault,
      },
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
    const { failover, arbitration, runHousekeeping } = this.#dependencies;
    switch (task) {
      case 'upkeep':
        runHousekeeping();
        return LIMITS.heartbeatIntervalMs;
      case 'poll':
        return failover.poll();
      case 'keep-record':
        return arbitration!.keepRecord();
      case 'take-over':
        return arbitration!.takeOver();
      case 'hand-over':
        return arbitration!.resignation.becauseOf(arbitration!.fault!);
      case 'prove':
        return arbitration!.restart.prove();
      case 'challenge':
        return arbitration!.proof.challenge();
      case 'check-archive':
        return arbitration!.proof.checkArchive();
      case 'check-arbiter':
        return arbitration!.arbiterCheck.tryWrite();
      case 'check-witness':
        return arbitration!.witnessCheck.ask();
      case 'object':
        return arbitration!.objector.poll();
    }
  }

  /** Makes the given control tasks due, and schedules an iteration of the loop. */
  #wake(...tasks: readonly ControlTask[]): void {
    for (const task of tasks) this.#dueMs.delete(task);
    if (this.#isTurnQueued) return;
    this.#isTurnQueued = true;
    // After a stall of this process, timers fire before the sockets are read. Waiting messages come first.
    this.#dependencies.clock.defer(() => {
      this.#isTurnQueued = false;
      this.#turn();
    });
  }
}
