/**
 * Briefly delays the next group of transactions on a busy key, so that the key's clients can share one
 * request.
 *
 * A gateway has one request in flight for each key. If the next group started immediately, a producer and a
 * worker would alternate, each waiting for the other's request. So a finished group keeps its keys for a
 * moment, until the clients that followed up quickly last time have sent their next command. The order is
 * unchanged: their transactions queue behind those that are already waiting.
 */
import type { Clock } from '../../env/time/clock.ts';
import type { QueuedTransaction } from './key-queues.ts';

type PendingTransaction = Pick<QueuedTransaction, 'caller' | 'queueKeys'>;

/** The keys and timing of one transaction of a client. */
interface Visit {
  readonly queueKeys: readonly string[];
  /**
   * The time between the end of the client's previous transaction and this one. Infinite if they share no
   * key.
   */
  readonly gapMs: number;
  endMs?: number;
  onReturn?: (() => void) | undefined;
}

const WAIT_MS_MAX = 10;
/**
 * The gateway briefly delays a request on a busy key, so that more transactions can share it. It skips the
 * delay if more than this many transactions are queued or expected. Requests are then large enough, and it is
 * better to let some clients work while the others' request is in flight.
 */
const TRANSACTIONS_MAX = 16;
/**
 * To predict whether a client will use the same key again, the gateway compares the keys of its consecutive
 * transactions. It compares only this many keys, to bound the cost.
 */
const KEYS_MAX = 32;

export class ReturningCallers {
  readonly #clock: Clock;
  /**
   * The keys and timing of each transaction. The map also has an entry for each client, which points to the
   * `Visit` of that client's latest transaction.
   */
  readonly #visits = new WeakMap<object, Visit>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  noteArrival(pending: PendingTransaction): void {
    const queueKeys = pending.queueKeys.slice(0, KEYS_MAX);
    const last = this.#visits.get(pending.caller);
    const nowMs = this.#clock.monotonicMs();
    const isBack = last?.queueKeys.some((key) => queueKeys.includes(key)) === true;
    const visit = { queueKeys, gapMs: isBack ? nowMs - (last.endMs ?? nowMs) : Infinity };
    this.#visits.set(pending.caller, visit).set(pending, visit);
    last?.onReturn?.();
  }

  /**
   * Calls `release` when the next group should start.
   * @param transactions the transactions of the group that has just finished, after running for `durationMs`.
   * @param waitingCount the number of transactions that are queued behind the group.
   */
  hold(
    transactions: readonly PendingTransaction[],
    waitingCount: number,
    durationMs: number,
    release: () => void,
  ): void {
    // If the next request to the cluster is delayed, the clients that were just answered can get their next
    // commands into it. But the delay also holds up the queued transactions, so the more there are, the
    // shorter it is.
    const waitMs = Math.min(
      WAIT_MS_MAX,
      (durationMs * transactions.length) / (2 * transactions.length + waitingCount),
    );
    const expected = new Set<Visit>();
    for (const pending of transactions) {
      const visit = this.#visits.get(pending);
      if (visit === undefined || visit !== this.#visits.get(pending.caller)) continue;
      visit.endMs = this.#clock.monotonicMs();
      if (visit.gapMs < waitMs) expected.add(visit);
    }
    const count = expected.size + waitingCount;
    if (expected.size === 0 || count === 1 || count > TRANSACTIONS_MAX) return release();
    const timer = this.#clock.setTimer(waitMs, () => expected.forEach((visit) => visit.onReturn!()));
    for (const visit of expected) {
      visit.onReturn = () => {
        visit.onReturn = undefined;
        expected.delete(visit);
        if (expected.size > 0) return;
        timer.cancel();
        release();
      };
    }
  }
}
