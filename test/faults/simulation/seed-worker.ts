/**
 * A process that runs seeds, one after the other. Its first runs take three times as long as later ones, so
 * whoever has several campaigns keeps it between them.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { type Counters, noCounts } from './counters.ts';
import type { ProfileName, SimulationPlan } from './plan.ts';
import type { SimulationViolation } from './world.ts';

export interface SeedOrder {
  readonly seed: number;
  readonly steps: number;
  readonly profile: ProfileName;
  readonly plan?: Partial<SimulationPlan>;
  readonly mutant?: string;
}

export interface SeedReport {
  readonly seed: number;
  readonly violations: readonly SimulationViolation[];
  readonly counters: Counters;
  readonly traceHash: string;
}

const PROGRAM = join(import.meta.dirname, 'worker.ts');
/** This limit, in real time, ends a run that hangs. A run takes a few seconds of processor time at most. */
const SEED_MS_MAX = 240_000;

export class SeedWorker {
  readonly #nodeFlags: readonly string[];
  #process: ChildProcess | undefined;

  constructor(nodeFlags: readonly string[] = []) {
    this.#nodeFlags = nodeFlags;
  }

  /** If the process ends or hangs, the report says so, and the next seed gets a new process. */
  async run(order: SeedOrder): Promise<SeedReport> {
    this.#process ??= fork(PROGRAM, {
      execArgv: [...process.execArgv, ...this.#nodeFlags],
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    });
    const report = await runAt(this.#process, order);
    if (isCutShort(report)) await this.close();
    return report;
  }

  async close(): Promise<void> {
    const child = this.#process;
    this.#process = undefined;
    if (child?.kill('SIGKILL') === true) await once(child, 'exit');
  }
}

/** By default there is one for each core. A worker starts its process when it gets its first seed. */
export function seedWorkers(count = availableParallelism()): readonly [SeedWorker, ...SeedWorker[]] {
  return [new SeedWorker(), ...Array.from({ length: count - 1 }, () => new SeedWorker())];
}

/** Whether the worker ended or hung before the run could be judged. */
export function isCutShort({ traceHash }: SeedReport): boolean {
  return traceHash === '';
}

function runAt(worker: ChildProcess, order: SeedOrder): Promise<SeedReport> {
  return new Promise((resolve) => {
    const lost = (message: string): void =>
      settle({
        seed: order.seed,
        violations: [{ code: 'unfinished', message, recordIds: [] }],
        counters: noCounts(),
        traceHash: '',
      });
    const onExit = (code: number | null, signal: string | null): void =>
      lost(`the process ended with ${code ?? signal} in the middle of the run`);
    const timer = setTimeout(() => lost(`the run took more than ${SEED_MS_MAX / 1000} s`), SEED_MS_MAX);
    const settle = (report: SeedReport): void => {
      clearTimeout(timer);
      worker.off('message', settle);
      worker.off('exit', onExit);
      resolve(report);
    };
    worker.on('message', settle);
    worker.on('exit', onExit);
    worker.send(order);
  });
}
