/**
 * The clients of one round: on each gateway, writers that wait for each reply, writers that hang up, and a
 * crowd.
 */
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { Finding } from '../checks/history-check.ts';
import { within } from '../rig/within.ts';
import { BareCaller, type Caller, IoredisCaller } from './callers.ts';
import { CROWD_JOBS, Crowd } from './crowd.ts';
import { DATA_TYPES } from './data-types.ts';
import { FORMS } from './forms.ts';
import type { Write } from './key-check.ts';
import type { Answer } from './recovery-check.ts';
import { loadDivisorOf } from './slowness.ts';
import { Writer, variantOf } from './writer.ts';

const CLIENT_TIMEOUTS_MS = [100, 200, 400, 700, 1_200, 2_000];
const CALLS_PER_WRITER_MIN = 2;
/** On a busy machine, a writer with a shorter timeout may never be answered in time. It only counts in the rate. */
const PROGRESS_CLIENT_TIMEOUT_MS_MIN = 1_000;
const VARIANTS = FORMS.flatMap((form) => DATA_TYPES.map((type) => variantOf(form, type)));
const PROGRESS_TIMEOUT_MS = 60_000;

export class RedisLoad implements Disposable {
  readonly #callers: readonly Caller[];
  readonly #writers: readonly Writer[];
  readonly #crowds: readonly Crowd[];
  readonly #stopping = new AbortController();
  readonly #stoppingCrowds = new AbortController();
  readonly #runs: Promise<void>[];

  /** Starts the writers. */
  constructor(ports: readonly number[], round: number, random: SeededRandom, slowness: number) {
    const prefix = `round${round}`;
    const loadDivisor = loadDivisorOf(slowness);
    this.#writers = ports.flatMap(callersOf).map(
      (caller, index) =>
        new Writer(caller, {
          prefix,
          name: `client${index}:${caller.name}`,
          random: random.fork(),
          loadDivisor,
        }),
    );
    this.#crowds = CROWD_JOBS.map(
      (job) => new Crowd(job, ports, { prefix, random: random.fork(), loadDivisor }),
    );
    this.#callers = [
      ...this.#writers.map(({ caller }) => caller),
      ...this.#crowds.flatMap(({ callers }) => callers),
    ];
    this.#runs = this.#writers.map((writer) => writer.run(this.#stopping.signal));
  }

  get writes(): readonly Write[] {
    return [...this.#writers, ...this.#crowds].flatMap(({ writes }) => writes);
  }

  /** Returns the answers of each group of clients, by its name. */
  get answers(): ReadonlyMap<string, readonly Answer[]> {
    return new Map([
      ['writers', this.#writers.flatMap(({ answers }) => answers)],
      ...this.#crowds.map(({ name, answers }) => [name, answers] as const),
    ]);
  }

  get findings(): readonly Finding[] {
    return this.#callers.flatMap(({ name, closedCount, damageReply }) =>
      [closedCount > 0 ? 'the gateway closed its connection' : undefined, damageReply]
        .filter((detail) => detail !== undefined)
        .map((detail) => ({ kind: 'client-error', key: name, detail }) as const),
    );
  }

  /** Resolves when the crowds have fixed their timeouts, and returns those. */
  startCrowds(): Promise<number[]> {
    this.#runs.push(...this.#crowds.map((crowd) => crowd.run(this.#stoppingCrowds.signal)));
    return Promise.all(this.#crowds.map((crowd) => crowd.calibrate()));
  }

  startRetrying(): void {
    for (const clients of [...this.#writers, ...this.#crowds]) clients.startRetrying();
  }

  stopCrowds(): void {
    this.#stoppingCrowds.abort();
  }

  /** Resolves when each writer has had calls acknowledged that it sent from `fromMs` on. */
  async untilProgress(fromMs: number): Promise<void> {
    await untilNoneIsStuck(() =>
      this.#writers
        .filter(({ caller }) => caller.timeoutMs >= PROGRESS_CLIENT_TIMEOUT_MS_MIN)
        .filter(({ answers }) => (answers.at(-CALLS_PER_WRITER_MIN)?.sentMs ?? -Infinity) < fromMs)
        .map(({ caller }) => caller.name),
    );
  }

  /** Resolves when each form has succeeded on each data type in this round. */
  async untilAllVariants(): Promise<void> {
    await untilNoneIsStuck(() =>
      VARIANTS.filter((variant) => !this.#writers.some((writer) => writer.acknowledgedVariants.has(variant))),
    );
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    this.stopCrowds();
    let hasEnded = false;
    void Promise.all(this.#runs).then(() => (hasEnded = true));
    if (await within(PROGRESS_TIMEOUT_MS, () => hasEnded)) return;
    throw new Error(`a patient client got no reply within ${PROGRESS_TIMEOUT_MS} ms`);
  }

  [Symbol.dispose](): void {
    this.#stopping.abort();
    this.stopCrowds();
    for (const caller of this.#callers) caller[Symbol.dispose]();
  }
}

async function untilNoneIsStuck(stuck: () => readonly string[]): Promise<void> {
  if (await within(PROGRESS_TIMEOUT_MS, () => stuck().length === 0)) return;
  throw new Error(`these made no progress within ${PROGRESS_TIMEOUT_MS} ms: ${stuck().join(', ')}`);
}

function callersOf(port: number): Caller[] {
  return CLIENT_TIMEOUTS_MS.flatMap((timeoutMs) => [
    new BareCaller(port, { timeoutMs, hangUp: 'FIN' }),
    new BareCaller(port, { timeoutMs, hangUp: 'RST' }),
    new BareCaller(port),
    new IoredisCaller(port),
  ]);
}
