/** Runs one blocking command. It looks at its keys after each change, until it gets a member or its wait ends. */
import type { Clock, Timer } from '../../env/time/clock.ts';
import { type Blocking, keysOf } from '../../evaluator/commands/command.ts';
import { dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import { type Reply, type RespVersion, isErrorReply, isNil, stringsOf } from '../../evaluator/resp/reply.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { Database } from '../store/database.ts';
import { type FollowedCalls, isRefusal, lacksSpace } from './followed-calls.ts';
import type { Place, Waiter, WaitingRoom } from './waiting-room.ts';

export interface BlockingParts {
  readonly clock: Clock;
  readonly waitingRoom: WaitingRoom;
  readonly followedCalls: FollowedCalls;
  readonly warn: (message: string) => void;
}

export interface BlockedClient {
  readonly database: Database;
  readonly version: RespVersion;
  /** Aborts when the client closes its side, or the gateway stops. */
  readonly interrupted: AbortSignal;
}

/** `failed` says that the cluster could not be asked. */
type Look = { readonly replies: readonly Reply[] } | 'failed' | 'ended';

/** A look that runs at the timeout gets this much longer, and the first one gets at least `FIRST_LOOK_MS`. */
const GRACE_MS = 250;
const FIRST_LOOK_MS = 1_000;
const RETRY_MS = 250;
/** A command with a shorter timeout always looks, because the watch may report a change only after that time. */
const QUIET_TIMEOUT_MS_MIN = 500;
/** Longer timeouts end on a grid, as in Redis, so that one wake-up of the gateway answers many idle workers. */
const GRID_MS = 100;
/** Timers take no longer delays. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export class BlockedCommand implements Waiter {
  readonly type: string;
  readonly takes: boolean;
  readonly #blocking: Blocking;
  readonly #client: BlockedClient;
  readonly #parts: BlockingParts;
  readonly #startMs: number;
  #words: Words;
  #pinning: Blocking['pinning'];
  #hasWaited = false;
  #resume: (() => void) | undefined;

  constructor(words: Words, blocking: Blocking, client: BlockedClient, parts: BlockingParts) {
    this.type = blocking.type;
    this.takes = blocking.undo !== undefined;
    this.#words = words;
    this.#blocking = blocking;
    this.#pinning = blocking.pinning;
    this.#client = client;
    this.#parts = parts;
    this.#startMs = parts.clock.monotonicMs();
  }

  /**
   * Returns undefined if the timeout or an interruption has come first. No failover and no outage causes an error.
   * @throws ReplyError or the client's error, if the command is refused.
   */
  async run(): Promise<Reply | undefined> {
    const { waitingRoom } = this.#parts;
    const { database, interrupted } = this.#client;
    const { keys } = this.#blocking;
    const place = waitingRoom.enter(this, [...new Set(keys.map((key) => database.layout.storedKey(key)))]);
    const interrupt = (): void => this.wake();
    interrupted.addEventListener('abort', interrupt);
    let reply: Reply | undefined;
    try {
      reply = await this.#lookUntilServed(place);
      return reply;
    } finally {
      interrupted.removeEventListener('abort', interrupt);
      waitingRoom.leave(place, this.#sourceOf(reply));
    }
  }

  wake(): void {
    this.#resume?.();
  }

  get #endMs(): number {
    const { timeoutMs } = this.#blocking;
    const endMs = this.#startMs + timeoutMs;
    return timeoutMs < QUIET_TIMEOUT_MS_MIN ? endMs : GRID_MS * Math.ceil(endMs / GRID_MS);
  }

  async #lookUntilServed(place: Place): Promise<Reply | undefined> {
    const { clock, waitingRoom } = this.#parts;
    if (this.#client.interrupted.aborted) return undefined;
    const mayTrustWatch = this.takes && this.#blocking.timeoutMs >= QUIET_TIMEOUT_MS_MIN;
    if (mayTrustWatch && waitingRoom.isQuiet(place) && !(await this.#sleep(place))) return undefined;
    for (;;) {
      waitingRoom.beginLook(place);
      const look = await this.#look();
      if (look === 'ended') return undefined;
      if (look === 'failed') {
        await this.#until(Math.min(this.#endMs, clock.monotonicMs() + RETRY_MS));
        if (this.#hasEnded) return undefined;
        continue;
      }
      const reply = look.replies[0]!;
      if (!isNil(reply) && !this.#ignoresError(reply)) return reply;
      if (isNil(reply) && this.takes) waitingRoom.noteEmpty(place);
      if (this.#pinning !== undefined) {
        this.#words = [this.#words[0]!, ...this.#pinning.pin(look.replies.slice(1))];
      }
      this.#pinning = undefined;
      this.#hasWaited = true;
      if (!(await this.#sleep(place))) return undefined;
    }
  }

  get #hasEnded(): boolean {
    return this.#client.interrupted.aborted || this.#parts.clock.monotonicMs() >= this.#endMs;
  }

  /** Returns false if the wait has ended. */
  async #sleep(place: Place): Promise<boolean> {
    if (this.#hasEnded) return false;
    this.#parts.waitingRoom.fallAsleep(place);
    while (place.isAsleep && !this.#hasEnded) await this.#until(this.#endMs);
    return !this.#hasEnded;
  }

  /** A look that outlasts the wait goes on without this command, and whatever it takes goes back. */
  async #look(): Promise<Look> {
    const { clock, followedCalls } = this.#parts;
    const { database, version, interrupted } = this.#client;
    const commands = [this.#words, ...(this.#pinning?.reads ?? [])];
    const call = followedCalls.start({ commands, version }, database);
    let outcome: { readonly replies: readonly Reply[] } | { readonly error: unknown } | undefined;
    void call.replies
      .then(
        (replies) => (outcome = { replies }),
        (error: unknown) => (outcome = { error }),
      )
      .then(() => this.wake());
    const endMs = Math.max(this.#endMs + GRACE_MS, this.#startMs + FIRST_LOOK_MS);
    while (outcome === undefined && !interrupted.aborted && clock.monotonicMs() < endMs) {
      await this.#until(endMs);
    }
    if (outcome === undefined || interrupted.aborted) {
      followedCalls.adopt(call, database, (reply) => this.#undoOf(reply));
      return 'ended';
    }
    if ('replies' in outcome) return outcome;
    if (isRefusal(outcome.error)) throw outcome.error;
    if (lacksSpace(outcome.error)) {
      this.#parts.warn(
        `a blocked command waits, because its pop has failed with the error ${outcome.error.code}`,
      );
    }
    return 'failed';
  }

  /** Resolves at this time, or at the next call of `wake`. */
  #until(timeMs: number): Promise<void> {
    const { clock } = this.#parts;
    return new Promise((resolve) => {
      const delayMs = Math.min(timeMs - clock.monotonicMs(), TIMER_MS_MAX);
      const timer: Timer = clock.setTimer(delayMs, () => this.wake());
      this.#resume = () => {
        timer.cancel();
        this.#resume = undefined;
        resolve();
      };
    });
  }

  /** As in Redis, a command that already waits goes on waiting if its only key gets another type. */
  #ignoresError(reply: Reply): boolean {
    const hasOneKey = keysOf(dataCommandOf(this.#words), this.#words).length === 1;
    return this.#hasWaited && hasOneKey && isErrorReply(reply) && reply.error.startsWith('WRONGTYPE');
  }

  #undoOf(reply: Reply): Words | undefined {
    return isNil(reply) || isErrorReply(reply) ? undefined : this.#blocking.undo?.(stringsOf(reply));
  }

  /** The reply of a command with several keys begins with the key that it has taken from. */
  #sourceOf(reply: Reply | undefined): string | undefined {
    const { keys } = this.#blocking;
    if (!this.takes || reply === undefined || isErrorReply(reply)) return undefined;
    return this.#client.database.layout.storedKey(keys.length === 1 ? keys[0]! : stringsOf(reply)[0]!);
  }
}
