/**
 * Owns all wait queues of a gateway's blocked clients. While an undelivered element may still be pushed back
 * to a key, it delays other pops of that key, so that elements stay in order.
 */
import { Broadcast } from '../../base/async/broadcast.ts';
import { isPop } from '../../evaluator/commands/pops.ts';
import { type Reply, ReplyError } from '../../evaluator/resp/reply.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import { namedKeysOf } from '../../evaluator/run/evaluate.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Database } from '../store/database.ts';
import { Alarms } from './alarms.ts';
import type { BlockedCommand } from './blocked-command.ts';
import { Line, type LineHost, type LineParts } from './line.ts';
import { Waiter } from './waiter.ts';

/**
 * The polling interval while no waiter is registered on the primary. With very many wait queues the interval
 * grows, which limits the total polling rate.
 */
const PAUSE_MS = 200;
const LOOKS_PER_MS_MAX = 4;
/** After its timeout, a command waits this much longer for the result of a pop that is in flight. */
const GRACE_MS = 250;

export class WaitingRoom implements LineHost {
  readonly #parts: LineParts;
  readonly #alarms: Alarms;
  /** All wait queues with their names. A queue that is private to one client has no name. */
  readonly #names = new Map<Line, string | undefined>();
  readonly #lines = new Map<string, Line>();
  /** The number of wait queues on each key. Keys include their database prefix. */
  readonly #lineCounts = new Map<string, number>();
  readonly #unsettled = new Set<Line>();
  readonly #heldUp = new Set<Line>();
  readonly #settled = new Broadcast();

  constructor(parts: LineParts) {
    this.#parts = parts;
    this.#alarms = new Alarms(parts.clock);
  }

  get waiterCount(): number {
    return this.#names.keys().reduce((count, line) => count + line.waiterCount, 0);
  }

  get pauseMs(): number {
    return Math.max(PAUSE_MS, this.#names.size / LOOKS_PER_MS_MAX);
  }

  /**
   * Blocks until the command has a reply. Resolves with undefined after a timeout or an interruption. A
   * failover or an outage never causes an error.
   * @param interrupted aborts when the client half-closes its connection, or the gateway shuts down.
   * @throws ReplyError or an error of the client library, if the command is rejected.
   */
  wait(command: BlockedCommand, interrupted: AbortSignal): Promise<Reply | undefined> {
    if (interrupted.aborted) return Promise.resolve(undefined);
    const line = this.#lineOf(command);
    const { timeoutMs, delivers } = command.blocking;
    // If XREADGROUP replied nil while an entry was in flight, the entry would stay pending. So its grace
    // period is long enough for a failover.
    const graceMs = delivers ? this.#parts.timeoutMs : GRACE_MS;
    const waiter = new Waiter(
      this.#alarms,
      { startMs: this.#parts.clock.monotonicMs(), timeoutMs, graceMs },
      interrupted,
    );
    line.add(waiter);
    return waiter.reply;
  }

  /**
   * Waits until undelivered elements have been pushed back to the keys that these commands pop. Returns
   * undefined if there is nothing to wait for.
   */
  untilSettled(database: Database, commands: readonly Words[]): Promise<void> | undefined {
    if (this.#unsettled.size === 0 || !this.#mayComeBack(database, namedKeysOf(commands.filter(isPop)))) {
      return undefined;
    }
    return this.#settled.next().then(() => this.untilSettled(database, commands));
  }

  /**
   * Waits up to the timeout for undelivered elements to be pushed back. Call this when no client is blocked.
   */
  async close(timeoutMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#parts.clock.setTimer(timeoutMs, resolve);
    const check = (): void => void (this.#unsettled.size === 0 && resolve());
    this.#settled.listen(check);
    check();
    await promise;
    timer.cancel();
  }

  isHeldUp(line: Line): boolean {
    const { database, blocking, takes } = line.command;
    const isHeldUp = takes && this.#mayComeBack(database, blocking.keys, line);
    if (isHeldUp) this.#heldUp.add(line);
    return isHeldUp;
  }

  noteBalanced(line: Line): void {
    if (line.isDone && this.#names.has(line)) this.#drop(line);
    if (line.isUnsettled) this.#unsettled.add(line);
    else if (this.#unsettled.delete(line)) {
      for (const each of this.#heldUp) each.balanceSoon();
      this.#heldUp.clear();
      this.#settled.fire();
    }
  }

  readmit(waiter: Waiter, command: BlockedCommand, replies: readonly Reply[]): void {
    this.#lineOf(command.afterFirstLook(replies)).add(waiter);
  }

  #mayComeBack(database: Database, keys: Words, asking?: Line): boolean {
    for (const line of this.#unsettled) {
      const { command } = line;
      if (line === asking || command.database !== database) continue;
      if (command.blocking.keys.some((key) => keys.includes(key))) return true;
    }
    return false;
  }

  /** @throws ReplyError if the commands of this gateway would wait for too many keys. */
  #lineOf(command: BlockedCommand): Line {
    const name = command.isShared ? command.lineName : undefined;
    const known = name === undefined ? undefined : this.#lines.get(name);
    if (known !== undefined) return known;
    const { blockedKeysMax } = GATEWAY_LIMITS;
    const keys = countedKeysOf(command);
    if (this.#lineCounts.size + keys.filter((key) => !this.#lineCounts.has(key)).length > blockedKeysMax) {
      throw new ReplyError(
        `ERR the blocked commands of a gateway may wait for at most ${blockedKeysMax} keys`,
      );
    }
    const line = new Line(command, this.#parts, this);
    for (const key of keys) this.#lineCounts.set(key, (this.#lineCounts.get(key) ?? 0) + 1);
    this.#names.set(line, name);
    if (name !== undefined) this.#lines.set(name, line);
    return line;
  }

  #drop(line: Line): void {
    for (const key of countedKeysOf(line.command)) {
      const count = this.#lineCounts.get(key)! - 1;
      if (count > 0) this.#lineCounts.set(key, count);
      else this.#lineCounts.delete(key);
    }
    this.#lines.delete(this.#names.get(line) ?? '');
    this.#names.delete(line);
    this.#heldUp.delete(line);
  }
}

function countedKeysOf({ database, blocking }: BlockedCommand): string[] {
  return [...new Set(blocking.keys)].map((key) => database.layout.prefix + key);
}
