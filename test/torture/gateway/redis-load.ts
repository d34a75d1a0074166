/** The clients of one round: on each gateway, patient ones and ones that hang up. */
import type { SeededRandom } from '../../support/seeded-random.ts';
import type { Finding } from '../checks/history-check.ts';
import { within } from '../rig/within.ts';
import { BareCaller, type Caller, IoredisCaller } from './callers.ts';
import { FORMS } from './forms.ts';
import type { Write } from './key-check.ts';
import { Writer } from './writer.ts';

const CLIENT_TIMEOUTS_MS = [100, 200, 400, 700, 1_200, 2_000];
const CALLS_PER_WRITER_MIN = 2;
const PROGRESS_TIMEOUT_MS = 60_000;

export class RedisLoad implements Disposable {
  readonly #callers: readonly Caller[];
  readonly #writers: readonly Writer[];
  readonly #stopping = new AbortController();
  #hasEnded = false;

  constructor(ports: readonly number[], round: number, random: SeededRandom) {
    this.#callers = ports.flatMap(callersOf);
    this.#writers = this.#callers.map(
      (caller, index) => new Writer(caller, `round${round}:client${index}:${caller.name}`, random.fork()),
    );
    const runs = this.#writers.map((writer) => writer.run(this.#stopping.signal));
    void Promise.all(runs).then(() => (this.#hasEnded = true));
  }

  get writes(): readonly Write[] {
    return this.#writers.flatMap(({ writes }) => writes);
  }

  get findings(): readonly Finding[] {
    return this.#callers
      .filter(({ closedCount }) => closedCount > 0)
      .map(({ name }) => ({ kind: 'client-error', key: name, detail: 'the gateway closed its connection' }));
  }

  /** Resolves when each client has had more calls acknowledged, and each form has succeeded in this round. */
  async untilProgress(): Promise<void> {
    const writers = this.#writers;
    const targets = writers.map((writer) => writer.acknowledgedCallCount + CALLS_PER_WRITER_MIN);
    const stuck = (): readonly { readonly name: string }[] => [
      ...this.#callers.filter((_, index) => writers[index]!.acknowledgedCallCount < targets[index]!),
      ...FORMS.filter((form) => !writers.some((writer) => writer.acknowledgedForms.has(form))),
    ];
    if (await within(PROGRESS_TIMEOUT_MS, () => stuck().length === 0)) return;
    const names = stuck().map(({ name }) => name);
    throw new Error(`these made no progress within ${PROGRESS_TIMEOUT_MS} ms: ${names.join(', ')}`);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    if (await within(PROGRESS_TIMEOUT_MS, () => this.#hasEnded)) return;
    throw new Error(`a patient client got no reply within ${PROGRESS_TIMEOUT_MS} ms`);
  }

  [Symbol.dispose](): void {
    this.#stopping.abort();
    for (const caller of this.#callers) caller[Symbol.dispose]();
  }
}

function callersOf(port: number): Caller[] {
  return CLIENT_TIMEOUTS_MS.flatMap((timeoutMs) => [
    new BareCaller(port, { timeoutMs, hangUp: 'FIN' }),
    new BareCaller(port, { timeoutMs, hangUp: 'RST' }),
    new BareCaller(port),
    new IoredisCaller(port),
  ]);
}
