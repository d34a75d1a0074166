/**
 * Manages the queues in which a gateway's clients wait during blocking commands such as BRPOP.
 *
 * If a client leaves while an element is being popped for it, the gateway pushes the element back. Other pops
 * of that key are delayed until then, so that elements are delivered in order.
 */
import { Broadcast } from '../../../base/async/broadcast.ts';
import { isPop } from '../../evaluator/commands/pops.ts';
import { type Reply, ReplyError } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { namedKeysOf } from '../../evaluator/run/evaluate.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Database } from '../store/database.ts';
import { Alarms } from './alarms.ts';
import type { BlockedCommand } from './blocked-command.ts';
import { WaitQueue, type WaitQueueHost, type WaitQueueDependencies } from './wait-queue.ts';
import { Waiter } from './waiter.ts';

/**
 * A blocked command such as BRPOP normally waits on the primary until there is data. If the primary declines
 * that, the gateway retries the command at this interval. The interval grows if very many different commands
 * are blocked, to limit the total rate of retries.
 */
const PAUSE_MS = 200;
const ATTEMPTS_PER_MS_MAX = 4;
/** After its timeout, a command waits this much longer for the result of a pop that is in flight. */
const GRACE_MS = 250;

export class WaitingRoom implements WaitQueueHost {
  readonly #dependencies: WaitQueueDependencies;
  readonly #alarms: Alarms;
  /**
   * All queues of blocked clients, each with its lookup key in `#waitQueues`. Clients that send the same
   * command, such as `BLPOP jobs 0`, use that key to join the same queue. A queue that clients can't share,
   * as for XREADGROUP, has no lookup key.
   */
  readonly #names = new Map<WaitQueue, string | undefined>();
  readonly #waitQueues = new Map<string, WaitQueue>();
  /** The number of wait queues on each key. Keys include their database prefix. */
  readonly #waitQueueCounts = new Map<string, number>();
  readonly #inDoubt = new Set<WaitQueue>();
  readonly #heldUp = new Set<WaitQueue>();
  readonly #resolved = new Broadcast();

  constructor(dependencies: WaitQueueDependencies) {
    this.#dependencies = dependencies;
    this.#alarms = new Alarms(dependencies.clock);
  }

  get waiterCount(): number {
    return this.#names.keys().reduce((count, waitQueue) => count + waitQueue.waiterCount, 0);
  }

  get pauseMs(): number {
    return Math.max(PAUSE_MS, this.#names.size / ATTEMPTS_PER_MS_MAX);
  }

  /**
   * Blocks until the command has a reply. Resolves with undefined after a timeout or an interruption. A
   * failover or an outage never causes an error.
   * @param interrupted aborts when the client half-closes its connection, or the gateway shuts down.
   * @throws ReplyError or an error of the client library, if the command is rejected.
   */
  wait(command: BlockedCommand, interrupted: AbortSignal): Promise<Reply | undefined> {
    if (interrupted.aborted) return Promise.resolve(undefined);
    const waitQueue = this.#waitQueueOf(command);
    const { timeoutMs, delivers } = command.blocking;
    // When a command times out, its request to the primary may still be in flight. The gateway waits up to
    // `graceMs` for the response before it replies nil. XREADGROUP (`delivers`) waits much longer, enough for
    // a failover, because the primary may already have assigned entries to the consumer. After a nil reply,
    // those entries would be pending for a consumer that has never seen them.
    const graceMs = delivers ? this.#dependencies.timeoutMs : GRACE_MS;
    const waiter = new Waiter(
      this.#alarms,
      { startMs: this.#dependencies.clock.monotonicMs(), timeoutMs, graceMs },
      interrupted,
    );
    waitQueue.add(waiter);
    return waiter.reply;
  }

  /**
   * Delays pop commands while an element may still be pushed back to one of their keys, because it was popped
   * for a client that has since left. Returns undefined if the commands need not wait.
   */
  untilResolved(database: Database, commands: readonly Argv[]): Promise<void> | undefined {
    if (this.#inDoubt.size === 0 || !this.#mayComeBack(database, namedKeysOf(commands.filter(isPop)))) {
      return undefined;
    }
    return this.#resolved.next().then(() => this.untilResolved(database, commands));
  }

  /**
   * If a client disconnects during a BRPOP, the gateway pushes back any element that was popped for it. At
   * shutdown, this method waits up to `timeoutMs` for those pushes, so that the elements are not lost. Call
   * it only once no client is blocked.
   */
  async close(timeoutMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#dependencies.clock.setTimer(timeoutMs, resolve);
    const check = (): void => void (this.#inDoubt.size === 0 && resolve());
    this.#resolved.listen(check);
    check();
    await promise;
    timer.cancel();
  }

  isHeldUp(waitQueue: WaitQueue): boolean {
    const { database, blocking, dequeues } = waitQueue.command;
    const isHeldUp = dequeues && this.#mayComeBack(database, blocking.keys, waitQueue);
    if (isHeldUp) this.#heldUp.add(waitQueue);
    return isHeldUp;
  }

  noteBalanced(waitQueue: WaitQueue): void {
    if (waitQueue.isDone && this.#names.has(waitQueue)) this.#drop(waitQueue);
    if (waitQueue.isInDoubt) this.#inDoubt.add(waitQueue);
    else if (this.#inDoubt.delete(waitQueue)) {
      for (const each of this.#heldUp) each.balanceSoon();
      this.#heldUp.clear();
      this.#resolved.fire();
    }
  }

  readmit(waiter: Waiter, command: BlockedCommand, replies: readonly Reply[]): void {
    this.#waitQueueOf(command.afterFirstAttempt(replies)).add(waiter);
  }

  #mayComeBack(database: Database, keys: Argv, asking?: WaitQueue): boolean {
    for (const waitQueue of this.#inDoubt) {
      const { command } = waitQueue;
      if (waitQueue === asking || command.database !== database) continue;
      if (command.blocking.keys.some((key) => keys.includes(key))) return true;
    }
    return false;
  }

  /**
   * Returns the wait queue for a blocked command such as BRPOP, and creates the queue if necessary.
   * @throws ReplyError if the gateway's clients would then be blocked on more than `blockedKeysMax` keys.
   */
  #waitQueueOf(command: BlockedCommand): WaitQueue {
    const name = command.isShared ? command.waitQueueName : undefined;
    const known = name === undefined ? undefined : this.#waitQueues.get(name);
    if (known !== undefined) return known;
    const { blockedKeysMax } = GATEWAY_LIMITS;
    const keys = countedKeysOf(command);
    if (
      this.#waitQueueCounts.size + keys.filter((key) => !this.#waitQueueCounts.has(key)).length >
      blockedKeysMax
    ) {
      throw new ReplyError(
        `ERR the blocked commands of a gateway may wait for at most ${blockedKeysMax} keys`,
      );
    }
    const waitQueue = new WaitQueue(command, this.#dependencies, this);
    for (const key of keys) this.#waitQueueCounts.set(key, (this.#waitQueueCounts.get(key) ?? 0) + 1);
    this.#names.set(waitQueue, name);
    if (name !== undefined) this.#waitQueues.set(name, waitQueue);
    return waitQueue;
  }

  #drop(waitQueue: WaitQueue): void {
    for (const key of countedKeysOf(waitQueue.command)) {
      const count = this.#waitQueueCounts.get(key)! - 1;
      if (count > 0) this.#waitQueueCounts.set(key, count);
      else this.#waitQueueCounts.delete(key);
    }
    this.#waitQueues.delete(this.#names.get(waitQueue) ?? '');
    this.#names.delete(waitQueue);
    this.#heldUp.delete(waitQueue);
  }
}

function countedKeysOf({ database, blocking }: BlockedCommand): string[] {
  return [...new Set(blocking.keys)].map((key) => database.layout.prefix + key);
}
