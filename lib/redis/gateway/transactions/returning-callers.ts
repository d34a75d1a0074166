/**
 * Briefly delays a request on a busy key, so that it can carry the commands of several clients.
 *
 * A gateway has only one write request in flight for each key. Suppose that one client repeats LPUSH on a
 * list, and another repeats RPOP. Without a delay, their requests would alternate, with one command in each.
 * So after replying to the LPUSH, the gateway waits a moment for the next LPUSH, and sends it together with
 * the queued RPOP.
 *
 * The gateway waits only for clients that sent their next command quickly last time. Commands still run in
 * the order in which they arrived.
 */
import type { Clock } from '../../../env/time/clock.ts';
import type { QueuedTransaction } from './key-queues.ts';

type PendingTransaction = Pick<QueuedTransaction, 'caller' | 'queueKeys'>;

/**
 * Records which keys a client's transaction used, and when. The gateway predicts from this whether the client
 * is about to use the same keys again.
 */
interface Visit {
  readonly queueKeys: readonly string[];
  /**
   * How soon after its previous transaction ended the client sent this one. It predicts how soon the client
   * will use the same key again, so it is Infinity if the two transactions have no key in common.
   */
  readonly gapMs: number;
  endMs?: number;
  onReturn?: (() => void) | undefined;
}

const WAIT_MS_MAX = 10;
/**
 * After replying to the clients of a busy key, the gateway briefly waits for their next transactions, to send
 * them to the primary in one request. It skips the wait if it expects more than this many transactions,
 * including those already queued. With so many, requests are large enough anyway, and waiting would only
 * leave clients idle.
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
   * Records each transaction's keys and timing, to predict whether its client will soon use the same keys
   * again. Look up a transaction to get its record, or a client to get the record of its latest transaction.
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
   * Clients that have just got a reply often send another command on the same key at once. If that is likely,
   * this method waits briefly, so that those commands can share the gateway's next request to the cluster.
   * @param transactions the transactions that have just finished, after running for `durationMs`.
   * @param waitingCount the number of transactions that are already queued for the same keys.
   * @param release is called after the wait, if any, to let the queued transactions start.
   */
  hold(
    transactions: readonly PendingTransaction[],
    waitingCount: number,
    durationMs: number,
    release: () => void,
  ): void {
    // Waiting for more commands delays every transaction that is already queued. So the more are queued, the
    // shorter the wait.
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
