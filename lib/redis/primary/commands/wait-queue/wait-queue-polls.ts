/**
 * Handles the long polls with which gateways register and withdraw waiters (blocked commands). A response has
 * the outcomes of the waiters that have finished.
 */
import { ShiplogError, isShiplogError } from '../../../../base/errors.ts';
import { KIB } from '../../../../base/limits.ts';
import { type Random, randomId } from '../../../../env/random.ts';
import type { Clock } from '../../../../env/time/clock.ts';
import type { Engine } from '../../../../storage/engine.ts';
import type { KeyGrant, PollWrite, RedisWrite, RegistrationWrite } from '../redis-write.ts';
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
  /** @throws Declined if the primary will not run the command. */
  readonly waiterOf: (write: RegistrationWrite, session: WaitQueueSession) => RegisteredWaiter;
}

/** The approximate memory overhead of a waiter or a session. */
const ENTRY_BYTES = 2 * KIB;
const FAILED: RedisOutcome = { text: '{"declined":"failed"}', isRecorded: false, lsn: undefined };

export class WaitQueuePolls {
  readonly #dependencies: PollDependencies;
  readonly #sessions = new Map<string, WaitQueueSession>();
  /** The memory of each access token's sessions and waiters. */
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
    if (session === undefined || !(await session.admitInOrder(poll))) {
      return answerOf(this.#open(write.grant, engine), [], engine);
    }
    // A waiter has the permissions of the token that registered it. If the gateway's token has changed,
    // cancel the waiter, so that the gateway registers it again.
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
   * Waits until acknowledged cache fills are readable, or returns undefined if they are. Otherwise a BZPOPMIN
   * that follows a fill could find the key empty. No conflict check would catch that, because a command that
   * blocks commits nothing.
   */
  #untilFillsShown({ places }: PollWrite): Promise<void> | undefined {
    const { groupCommit } = this.#dependencies.commits.target();
    const prefixes = new Set(places.map(({ write }) => write.document.prefix));
    if (!prefixes.values().some((prefix) => groupCommit.hasUnshownFill({ prefix }))) return undefined;
    return new Promise((resolve) => groupCommit.whenFlushed(resolve));
  }

  /** Creates a session, and returns its id. */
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
        // A deposed primary drops its waiters. Its successor serves them, so this node would serve them a
        // second time if it were promoted again.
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
      // A deposed primary can't tell whether the pop has committed, so the gateway must ask the new one.
      // After any other error, the gateway runs the command itself.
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
 * Builds a poll's response. Its `lsn` delays it until this node is sure that it is still the primary. An
 * outcome without an LSN uses that of the latest visible write.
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
