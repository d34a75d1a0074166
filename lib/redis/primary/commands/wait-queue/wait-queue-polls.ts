/**
 * Handles the long polls with which gateways register blocked commands (such as BRPOP) on the primary. It
 * adds the commands to the wait queues of their keys, and responds with those that have finished.
 */
import { ShiplogError, isShiplogError } from '../../../../base/errors.ts';
import { KIB } from '../../../../base/limits.ts';
import { type Random, randomId } from '../../../../env/random.ts';
import type { Clock } from '../../../../env/time/clock.ts';
import type { Engine } from '../../../../storage/engine.ts';
import type { KeyGrant, PollWrite, RedisWrite, RegistrationWrite } from '../../../../services/write-api.ts';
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
 * The approximate memory overhead of one blocked command (such as BLPOP) on the primary, or of one gateway's
 * session for such commands. It counts towards the memory limit of the gateway's access token.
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

  /**
   * Handles a long-polling request in which a gateway adds or cancels blocked commands, such as BRPOP. The
   * response has the results of the commands that have finished.
   * @throws ShiplogError `not-primary` or `overloaded`.
   */
  async answer(write: RedisWrite, poll: PollWrite): Promise<RedisOutcome> {
    const filling = this.#untilFillsShown(poll);
    if (filling !== undefined) await filling;
    const { engine } = this.#dependencies.commits.target();
    if (this.#followed?.engine !== engine) this.endAll();
    const session = this.#sessions.get(poll.session);
    if (session === undefined || !(await session.takeTurn(poll.number))) {
      return answerOf(this.#open(write.grant, engine), [], engine);
    }
    // A blocked command, such as BRPOP, runs with the permissions of the access token that it was sent with.
    // If the gateway now uses another token, cancel the command. The gateway then sends it again with the new
    // token.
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
   * Waits until reads can see the writes that the primary has already acknowledged. Returns undefined if
   * there is nothing to wait for.
   *
   * For speed, the primary may acknowledge the write of a new cache entry (a fill) before it is readable.
   * Without this wait, a BZPOPMIN that follows such a write could find the key empty, and block. No conflict
   * check would catch that, because a command that blocks commits nothing.
   */
  #untilFillsShown({ places }: PollWrite): Promise<void> | undefined {
    const { groupCommit } = this.#dependencies.commits.target();
    const prefixes = new Set(places.map(({ write }) => write.document.prefix));
    if (!prefixes.values().some((prefix) => groupCommit.hasUnshownFill({ prefix }))) return undefined;
    return new Promise((resolve) => groupCommit.whenFlushed(resolve));
  }

  /** Creates a session, which holds one gateway's blocked commands between its long polls. Returns its id. */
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
      // If this node has stopped being the primary, it can't tell whether the blocked command has popped an
      // element. End the gateway's session, so that the gateway asks the new primary. After any other error,
      // answer `FAILED`, so that the gateway runs the command itself.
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
 * Builds the response that gives a gateway the results of its blocked commands.
 *
 * The results may be stale if another node has become the primary. Setting `lsn` delays the response until
 * this node is sure that it is still the primary. A read such as XREAD has no LSN of its own, so it uses the
 * LSN of the latest visible write.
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
