/**
 * Briefly delays a request on a busy key, so that it can carry the commands of several clients.
 *
 * A gateway has one write request in flight per key. If one client repeats LPUSH and another RPOP, their
 * requests would alternate, with one command in each. So after replying to the LPUSH, the gateway waits a
 * moment for the next one, and sends it with the queued RPOP.
 *
 * It waits only for clients that returned quickly last time. Commands still run in arrival order.
 */
import type { Clock } from '../../../env/time/clock.ts';
import type { QueuedTransaction } from './key-queues.ts';

type PendingTransaction = Pick<QueuedTransaction, 'caller' | 'queueKeys'>;

/** The keys and timing of one transaction. */
interface Visit {
  readonly queueKeys: readonly string[];
  /** The time since the client's previous transaction ended, or Infinity if they share no key. */
  readonly gapMs: number;
  endMs?: number;
  onReturn?: (() => void) | undefined;
}

const WAIT_MS_MAX = 10;
/** With more expected and queued transactions, requests are large enough, and waiting only idles clients. */
const TRANSACTIONS_MAX = 16;
/** Only this many keys of a transaction are compared, to bound the cost. */
const KEYS_MAX = 32;

export class ReturningCallers {
  readonly #clock: Clock;
  /** Maps a transaction to its visit, and a client to its latest visit. */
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
   * Calls `release` once the clients that are expected back have returned, or the wait is over.
   * @param transactions have just finished, after running for `durationMs`.
   * @param waitingCount the number of transactions that are queued for their keys.
   */
  hold(
    transactions: readonly PendingTransaction[],
    waitingCount: number,
    durationMs: number,
    release: () => void,
  ): void {
    // The wait delays every queued transaction, so the more there are, the shorter it is.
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
