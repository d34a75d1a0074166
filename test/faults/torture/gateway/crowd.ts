/**
 * The workers of a web site, which give the gateway 0.1 s and then hang up. Each serves one request a second. From
 * the fault on, a worker that has hung up connects again and repeats its call at once. So a gateway that falls behind
 * gets more calls, and recovers only if it drops the work of the clients that have left.
 *
 * On a slow machine, a healthy gateway takes longer than 0.1 s. So the crowd measures that time before the fault, and
 * allows it for the first attempt of each request.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../support/seeded-random.ts';
import { BareCaller } from './callers.ts';
import type { Outcome, Write } from './key-check.ts';
import type { Answer } from './recovery-check.ts';

const WORKER_COUNT = 50;
const TIMEOUT_MS = 100;
const REQUEST_INTERVAL_MS = 1_000;
/** Without this bound, the new connections alone could overload a busy machine, whatever the gateway does. */
const ATTEMPTS_MAX = 4;
/** All attempts of a request still fit into its second, so the retries press as hard as on a fast machine. */
const FIRST_TIMEOUT_MS_MAX = REQUEST_INTERVAL_MS - (ATTEMPTS_MAX - 1) * TIMEOUT_MS;
/** The first timeout is long enough for this share of the calls that the crowd has measured. */
const TIMELY_SHARE = 0.9;
/** The limiter's period outlasts the campaign, so that its counters can be judged. */
const LIMITER =
  "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], 86400) end return n";

/** Says how the workers of a crowd increment which key. */
export interface CrowdJob {
  readonly name: string;
  readonly keyOf: (worker: number) => string;
  readonly commandFor: (key: string) => readonly string[];
}

export interface CrowdOptions {
  readonly prefix: string;
  readonly random: SeededRandom;
  readonly loadDivisor: number;
}

export const CROWD_JOBS: readonly CrowdJob[] = [
  {
    name: 'rate limiter',
    keyOf: (worker) => `limit:${worker}`,
    commandFor: (key) => ['EVAL', LIMITER, '1', key],
  },
  { name: 'hot counter', keyOf: () => 'views', commandFor: (key) => ['INCR', key] },
];

/** Returns the timeout of first attempts, given how long the calls to a healthy gateway have taken. */
export function firstTimeoutMsFor(durationsMs: readonly number[]): number {
  const sorted = durationsMs.toSorted((one, other) => one - other);
  const usualMs = sorted[Math.floor(TIMELY_SHARE * sorted.length)] ?? Infinity;
  return Math.ceil(Math.min(Math.max(usualMs, TIMEOUT_MS), FIRST_TIMEOUT_MS_MAX));
}

export class Crowd {
  readonly name: string;
  readonly callers: readonly BareCaller[];
  readonly writes: Write[] = [];
  readonly answers: Answer[] = [];
  readonly #job: CrowdJob;
  readonly #prefix: string;
  readonly #random: SeededRandom;
  readonly #loadDivisor: number;
  readonly #durationsMs: number[] = [];
  #attemptsMax = 1;
  #firstTimeoutMs = FIRST_TIMEOUT_MS_MAX;

  constructor(job: CrowdJob, ports: readonly number[], { prefix, random, loadDivisor }: CrowdOptions) {
    this.name = job.name;
    // The workers close with FIN, as Redis clients do. A gateway can't tell that from a half-close.
    this.callers = Array.from(
      { length: Math.round(WORKER_COUNT / loadDivisor) },
      (_, worker) => new BareCaller(ports[worker % ports.length]!, { timeoutMs: TIMEOUT_MS, hangUp: 'FIN' }),
    );
    this.#job = job;
    this.#prefix = prefix;
    this.#random = random;
    this.#loadDivisor = loadDivisor;
  }

  /** Calls until the signal aborts, and resolves when the last call has ended. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all(
      this.callers.map((caller, worker) =>
        this.#work(caller, `${this.#prefix}:${this.#job.keyOf(worker)}`, signal),
      ),
    );
  }

  /** Measures a call of each worker, and then fixes the timeout of first attempts for good. Returns that timeout. */
  async calibrate(): Promise<number> {
    await sleep(REQUEST_INTERVAL_MS + FIRST_TIMEOUT_MS_MAX);
    // The measured calls may have met a calm moment of a slow machine.
    const leastMs = Math.ceil(this.#loadDivisor * TIMEOUT_MS);
    this.#firstTimeoutMs = Math.max(firstTimeoutMsFor(this.#durationsMs), leastMs);
    return this.#firstTimeoutMs;
  }

  /** Retries begin late, so that a slow moment of the machine can't spoil the rate before the fault. */
  startRetrying(): void {
    this.#attemptsMax = ATTEMPTS_MAX;
  }

  async #work(caller: BareCaller, key: string, signal: AbortSignal): Promise<void> {
    await sleep(this.#random.below(REQUEST_INTERVAL_MS));
    while (!signal.aborted) {
      const startMs = performance.now();
      for (let attempt = 1; attempt <= this.#attemptsMax && !signal.aborted; attempt += 1) {
        const timeoutMs = attempt === 1 ? this.#firstTimeoutMs : TIMEOUT_MS;
        if ((await this.#call(caller, key, timeoutMs)) !== 'abandoned') break;
      }
      await sleep(Math.max(0, startMs + REQUEST_INTERVAL_MS - performance.now()));
    }
  }

  async #call(caller: BareCaller, key: string, timeoutMs: number): Promise<Outcome> {
    const detail = `${this.name}, ${new Date().toISOString()}`;
    const sentMs = performance.now();
    const outcome = (await caller.send([this.#job.commandFor(key)], timeoutMs))[0]!;
    this.#durationsMs.push(performance.now() - sentMs);
    this.writes.push({ command: ['INCR', key], outcome, detail });
    if (outcome === 'acknowledged') this.answers.push({ sentMs, answeredMs: performance.now() });
    return outcome;
  }
}
