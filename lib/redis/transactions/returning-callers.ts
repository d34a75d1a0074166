/**
 * Lets the busy callers of a key share a group. A gateway has one request out for each key. If the next group started
 * at once, a sender and a worker would take turns, and each would wait for the other's request before its own.
 *
 * So a group that has ended keeps its keys for a moment, until those of its callers are back who came back quickly the
 * last time. That changes no order: their jobs queue behind those that already wait.
 */
import type { Clock } from '../../env/time/clock.ts';
import type { QueuedJob } from './key-queues.ts';

type Job = Pick<QueuedJob, 'caller' | 'queueKeys'>;

/** One job of a caller. */
interface Visit {
  readonly queueKeys: readonly string[];
  /** The time from the end of the caller's previous job to this one. It is infinite if they share no key. */
  readonly gapMs: number;
  endMs?: number;
  onReturn?: (() => void) | undefined;
}

const WAIT_MS_MAX = 10;
/** More jobs than this share their requests well enough, and their callers can work while another group is out. */
const JOBS_MAX = 16;
/** Only so many keys of a job are compared. */
const KEYS_MAX = 32;

export class ReturningCallers {
  readonly #clock: Clock;
  /** Each caller maps to its latest visit, and each job to its own. */
  readonly #visits = new WeakMap<object, Visit>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  noteArrival(job: Job): void {
    const queueKeys = job.queueKeys.slice(0, KEYS_MAX);
    const last = this.#visits.get(job.caller);
    const nowMs = this.#clock.monotonicMs();
    const isBack = last?.queueKeys.some((key) => queueKeys.includes(key)) === true;
    const visit = { queueKeys, gapMs: isBack ? nowMs - (last.endMs ?? nowMs) : Infinity };
    this.#visits.set(job.caller, visit).set(job, visit);
    last?.onReturn?.();
  }

  /**
   * Calls `release` when the next group should start.
   * @param jobs the jobs of a group that has just ended, after `durationMs`.
   * @param waitingCount the number of jobs that wait behind them.
   */
  hold(jobs: readonly Job[], waitingCount: number, durationMs: number, release: () => void): void {
    // A caller that is back in time saves the duration of a group, and all the others pay for the wait.
    const waitMs = Math.min(WAIT_MS_MAX, (durationMs * jobs.length) / (2 * jobs.length + waitingCount));
    const expected = new Set<Visit>();
    for (const job of jobs) {
      const visit = this.#visits.get(job);
      if (visit === undefined || visit !== this.#visits.get(job.caller)) continue;
      visit.endMs = this.#clock.monotonicMs();
      if (visit.gapMs < waitMs) expected.add(visit);
    }
    const count = expected.size + waitingCount;
    if (expected.size === 0 || count === 1 || count > JOBS_MAX) return release();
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
