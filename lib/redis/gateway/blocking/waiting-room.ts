/**
 * Holds a gateway's wait queues. If a client leaves while an element is being popped for it, the element is
 * pushed back. Its queue is *in doubt* until then, and other pops of the key wait, to keep elements in order.
 */
import { Broadcast } from '../../../base/async/broadcast.ts';
import { isPop } from '../../evaluator/commands/pops.ts';
import { type Reply, ReplyError } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { keysAcrossDatabases } from '../../evaluator/commands/select.ts';
import { namedKeysOf } from '../../evaluator/run/evaluate.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Database } from '../store/database.ts';
import { Alarms } from './alarms.ts';
import type { BlockedCommand } from './blocked-command.ts';
import { WaitQueue, type WaitQueueHost, type WaitQueueDependencies } from './wait-queue.ts';
import { Waiter } from './waiter.ts';

/** The polling interval for commands that the primary declines. It grows with very many queues. */
const PAUSE_MS = 200;
const ATTEMPTS_PER_MS_MAX = 4;
/** See `WaitTimes.graceMs`. */
const GRACE_MS = 250;

export class WaitingRoom implements WaitQueueHost {
  readonly #dependencies: WaitQueueDependencies;
  readonly #alarms: Alarms;
  /** All queues, each with its name in `#waitQueues` if it is shared. */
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
    // XREADGROUP's grace outlasts a failover. The primary may already have assigned it entries, which after a
    // nil reply would be pending for a consumer that never saw them.
    const graceMs = delivers ? this.#dependencies.timeoutMs : GRACE_MS;
    const waiter = new Waiter(
      this.#alarms,
      { startMs: this.#dependencies.clock.monotonicMs(), timeoutMs, graceMs },
      interrupted,
    );
    waitQueue.add(waiter);
    return waiter.reply;
  }

  /** Delays pops while a queue on their keys is in doubt. Returns undefined if they need not wait. */
  untilResolved(database: Database, commands: readonly Argv[]): Promise<void> | undefined {
    if (this.#inDoubt.size === 0) return undefined;
    const keys = keysAcrossDatabases(commands, database.index, (argv) =>
      isPop(argv) ? namedKeysOf([argv]) : [],
    );
    if (!this.#mayComeBack(database, keys)) return undefined;
    return this.#resolved.next().then(() => this.untilResolved(database, commands));
  }

  /** Waits up to `timeoutMs` until no queue is in doubt. Call it only once no client is blocked. */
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
    if (this.#inDoubt.size === 0) return false;
    const wanted = new Set(keys.map((key) => database.layout.prefixedKey(key)));
    for (const waitQueue of this.#inDoubt) {
      if (waitQueue !== asking && countedKeysOf(waitQueue.command).some((key) => wanted.has(key))) {
        return true;
      }
    }
    return false;
  }

  /** Finds or creates a command's queue. @throws ReplyError beyond `blockedKeysMax`. */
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
      throw tooManyBlockedKeys();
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

export function tooManyBlockedKeys(): ReplyError {
  const { blockedKeysMax } = GATEWAY_LIMITS;
  return new ReplyError(`ERR the blocked commands of a gateway may wait for at most ${blockedKeysMax} keys`);
}

function countedKeysOf({ database, blocking }: BlockedCommand): string[] {
  return [...new Set(blocking.keys)].map((key) => database.layout.prefix + key);
}
