/**
 * Handles the long polls with which gateways register blocked commands (such as BRPOP) on the primary. It
 * adds the commands to the wait queues of their keys, and responds with those that have finished.
 */
import { ShiplogError, isShiplogError } from '../../../base/errors.ts';
import { KIB } from '../../../base/limits.ts';
import { type Random, randomId } from '../../../env/random.ts';
import type { Clock } from '../../../env/time/clock.ts';
import type { Engine } from '../../../storage/engine.ts';
import type { KeyGrant, PollWrite, RedisWrite, RegistrationWrite } from '../../write-api.ts';
import { REDIS_LIMITS } from '../limits.ts';
import { Declined, RedisCall, type RedisOutcome } from '../redis-call.ts';
import type { BatchCommits } from '../batch-commits.ts';
import { type NamedOutcome, WaitQueueSession } from './wait-queue-session.ts';
import type { WaitQueues } from './wait-queues.ts';
import type { RegisteredWaiter } from './registered-waiter.ts';

export interface PollDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly waitQueues: WaitQueues;
  readonly commits: Pick<BatchCommits, 'target' | 'decline'>;
  readonly isOpenFor: (write: RedisWrite) => boolean;
  /** Creates the waiter for a blocked command. @throws Declined if the primary will not run the command. */
  readonly waiterOf: (write: RegistrationWrite, session: WaitQueueSession) => RegisteredWaiter;
}

/**
 * The estimated memory overhead of a gateway's polling session or of one blocked command, excluding its
 * request.
 */
const ENTRY_BYTES = 2 * KIB;
const FAILED: RedisOutcome = { text: '{"declined":"failed"}', isRecorded: false, lsn: undefined };

export class WaitQueuePolls {
  readonly #dependencies: PollDependencies;
  readonly #sessions = new Map<string, WaitQueueSession>();
  /** The memory used by gateways' polling sessions and blocked commands, for each access token. */
  readonly #usedBytes = new WeakMap<KeyGrant, number>();
  #followed: { readonly engine: Engine; readonly stop: () => void } | undefined;

  constructor(dependencies: PollDependencies) {
    this.#dependencies = dependencies;
  }

  /** @throws ShiplogError `not-primary` or `overloaded`. */
  async answer(write: RedisWrite, poll: PollWrite): Promise<RedisOutcome> {
    const filling = this.#untilFillsShown(poll);
    if (filling !== undefined) await filling;
    const { engine } = this.#dependencies.commits.target();
    if (this.#followed?.engine !== engine) this.endAll();
    const session = this.#sessions.get(poll.session);
    if (session === undefined || !(await session.takeTurn(poll.number))) {
      return answerOf(this.#open(write.grant, engine), [], engine);
    }
    // If the gateway's access token has changed, cancel its blocked commands, so that no command keeps the
    // permissions of the old token. The gateway then registers the commands again.
    const isOpen = this.#dependencies.isOpenFor(write);
    for (const waiter of session.waiters.values()) {
      if (!isOpen) waiter.cancel('closed');
      else if (waiter.write.grant !== write.grant) waiter.cancel('withdrawn');
      this.#dependencies.waitQueues.resume(waiter);
    }
    for (const each of poll.places) this.#present(each, session, isOpen, engine);
    for (const id of poll.withdrawals) {
      const waiter = session.waiters.get(id);
      if (waiter !== undefined) waiter.cancel('withdrawn');
    }
    session.noteWaiterCounts(poll.crowds);
    const { clock } = this.#dependencies;
    const startMs = clock.monotonicMs();
    const outcomes = await session.nextOutcomes(poll);
    const answer = session.isEnded ? answerOf('', [], engine) : answerOf(poll.session, outcomes, engine);
    return { ...answer, heldMs: clock.monotonicMs() - startMs };
  }

  endAll(): void {
    for (const session of this.#sessions.values()) session.end();
  }

  /**
   * Waits until asynchronous cache writes (fills), which the primary acknowledges before it commits them, are
   * visible to reads. A new blocking command could otherwise read data from before an acknowledged write.
   * Conflict checks would not catch that: they run at commit, and a command that blocks commits nothing.
   */
  #untilFillsShown({ places }: PollWrite): Promise<void> | undefined {
    const { groupCommit } = this.#dependencies.commits.target();
    const prefixes = new Set(places.map(({ write }) => write.document.prefix));
    if (!prefixes.values().some((prefix) => groupCommit.hasUnshownFill({ prefix }))) return undefined;
    return new Promise((resolve) => groupCommit.whenFlushed(resolve));
  }

  /** Returns the id of a new session. */
  #open(grant: KeyGrant, engine: Engine): string {
    if (!this.#hasRoom(grant)) {
      throw new ShiplogError('overloaded', 'this token has too many blocked commands');
    }
    const id = randomId(this.#dependencies.random);
    const onEnd = (): void => {
      this.#count(grant, -ENTRY_BYTES);
      this.#sessions.delete(id);
      if (this.#sessions.size > 0) return;
      this.#followed!.stop();
      this.#followed = undefined;
    };
    this.#count(grant, ENTRY_BYTES);
    this.#sessions.set(id, new WaitQueueSession(this.#dependencies.clock, onEnd));
    this.#followed ??= {
      engine,
      stop: engine.committer.onCommitted((batches) => {
        // If this node is no longer the primary, drop all blocked commands. The new primary will serve them,
        // so this node would serve them a second time if it kept them and were promoted again.
        if (this.#isPrimary()) this.#dependencies.waitQueues.noteCommit(batches);
        else this.endAll();
      }),
    };
    return id;
  }

  #present(
    registration: RegistrationWrite,
    session: WaitQueueSession,
    isOpen: boolean,
    engine: Engine,
  ): void {
    const { waitQueues, commits, waiterOf } = this.#dependencies;
    const { id, write } = registration;
    if (session.waiters.has(id)) return;
    let call: RedisCall;
    try {
      const waiter = (call = waiterOf(registration, session));
      const bytes = ENTRY_BYTES + 2 * waiter.bytes;
      const refusal = isOpen ? (this.#hasRoom(write.grant) ? undefined : 'too-large') : 'closed';
      this.#count(write.grant, bytes);
      void Promise.allSettled([waiter.outcome]).then(() => this.#count(write.grant, -bytes));
      session.waiters.set(id, waiter);
      waitQueues.enter(waiter, engine);
      if (refusal !== undefined) waiter.cancel(refusal);
    } catch (error) {
      if (!(error instanceof Declined)) throw error;
      call = new RedisCall(write, []);
      void commits.decline(call, error.reason);
    }
    call.outcome.then(
      (outcome) => session.noteOutcome(id, outcome),
      // After `not-primary`, this node can't tell whether the command's pop was committed. End the polling
      // session, so that the gateway asks the new primary. Report any other error as `FAILED`, which tells
      // the gateway to run the command itself.
      (error: unknown) =>
        isShiplogError(error, 'not-primary') ? session.end() : session.noteOutcome(id, FAILED),
    );
  }

  #isPrimary(): boolean {
    try {
      return this.#dependencies.commits.target().engine === this.#followed?.engine;
    } catch {
      return false;
    }
  }

  #hasRoom(grant: KeyGrant): boolean {
    return (this.#usedBytes.get(grant) ?? 0) < REDIS_LIMITS.registrationBytesPerTokenMax;
  }

  #count(grant: KeyGrant, bytes: number): void {
    this.#usedBytes.set(grant, (this.#usedBytes.get(grant) ?? 0) + bytes);
  }
}

/**
 * Builds the response to a gateway's poll for the results of its blocked commands. A result that wrote
 * nothing has no LSN of its own, so it gets the latest visible LSN, as a read does. Having an LSN makes the
 * response wait until this node is sure that it is still the primary, which prevents stale results.
 */
function answerOf(session: string, outcomes: readonly NamedOutcome[], engine: Engine): RedisOutcome {
  const lsns = outcomes.map(([, { lsn }]) => (typeof lsn === 'number' ? lsn : engine.visibleLsn));
  const texts = outcomes.map(([id, { text }]) => `[${JSON.stringify(id)},${text}]`);
  return {
    text: `{"session":"${session}","outcomes":[${texts.join()}]}`,
    isRecorded: outcomes.some(([, { isRecorded }]) => isRecorded),
    lsn: outcomes.length > 0 ? Math.max(...lsns) : undefined,
  };
}
