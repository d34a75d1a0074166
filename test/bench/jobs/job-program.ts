/**
 * The senders and workers of one job library on one store.
 *
 * Each program takes `ROLE URL`. A `worker` prints a dot for each job. A `sender` reads lines of `SECONDS SENDERS`,
 * enqueues jobs for that long, and answers `= COUNT`. Only the programs in JavaScript can run several senders.
 */
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { djangoPython } from '../../redis/gateway-process.ts';
import { type Requirement, missingOf } from '../../support/requires.ts';
import type { BenchProcess } from '../bench-process.ts';
import type { Rig } from '../rows/rig.ts';

export interface JobLibrary {
  readonly name: string;
  readonly command: () => readonly string[];
  readonly needs: readonly Requirement[];
  /** The numbers of senders in each program. */
  readonly senderCounts: readonly number[];
  readonly runsOnPostgres?: true;
  /** The number of finished jobs that the library's program keeps in the store. */
  readonly keptJobCount?: number;
}

export interface JobStore {
  readonly name: string;
  /** The store's URL on each application machine. */
  readonly urls: readonly string[];
  /** The same URLs with the workers' login, if the store has one. */
  readonly workerUrls?: readonly string[];
}

const POLL_MS = 10;
const DRAIN_MS_MAX = 120_000;
const LOG_SHOWN_MAX = 2_000;
const pathOf = (name: string): string => join(import.meta.dirname, name);

export const JOB_LIBRARIES: readonly JobLibrary[] = [
  {
    name: 'LPUSH and BRPOP',
    command: () => [process.execPath, pathOf('node-jobs.ts'), 'list'],
    needs: [],
    senderCounts: [1, 10],
  },
  {
    name: 'BullMQ',
    command: () => [process.execPath, pathOf('node-jobs.ts'), 'bullmq'],
    needs: [],
    senderCounts: [1, 10],
    runsOnPostgres: true,
    keptJobCount: 1_000,
  },
  {
    name: 'Sidekiq',
    command: () => ['ruby', pathOf('sidekiq_jobs.rb')],
    needs: ['sidekiq'],
    senderCounts: [1],
  },
  {
    name: 'Laravel',
    // PHP would otherwise stop reading its input after an idle minute.
    command: () => ['php', '-d', 'default_socket_timeout=-1', pathOf('laravel_jobs.php')],
    needs: ['php'],
    senderCounts: [1],
  },
  {
    name: 'Celery',
    command: () => [djangoPython(), pathOf('celery_jobs.py')],
    needs: ['celery', 'django-admin'],
    senderCounts: [1],
  },
];

export function isInstalled({ needs }: JobLibrary): boolean {
  return missingOf(needs).length === 0;
}

export class JobPrograms {
  readonly #rig: Rig;
  readonly #title: string;
  readonly #workers: readonly BenchProcess[];
  readonly #senders: readonly BenchProcess[];
  #sentCount = 0;

  /** Starts a worker and a sender for each URL. */
  constructor(rig: Rig, { name, command }: JobLibrary, store: JobStore) {
    const { urls, workerUrls = urls } = store;
    this.#rig = rig;
    this.#title = `${name} on ${store.name}`;
    this.#workers = workerUrls.map((url) => rig.start([...command(), 'worker', url], undefined));
    this.#senders = urls.map((url) => rig.start([...command(), 'sender', url], undefined, 'pipe'));
  }

  get sentCount(): number {
    return this.#sentCount;
  }

  /** Sends jobs, and returns their number once the workers have run them all. @throws Error if one is lost or repeated. */
  async run(seconds: number, senderCount: number): Promise<number> {
    const counts = await Promise.all(
      this.#senders.map(async (sender) => {
        const answer = new RegExp(`^.{${sender.stdout.length},}?= (\\d+)\n`, 's');
        sender.child.stdin!.write(`${seconds} ${senderCount}\n`);
        return Number((await sender.said(answer))[1]);
      }),
    );
    const count = counts.reduce((sum, each) => sum + each);
    this.#sentCount += count;
    const deadlineMs = performance.now() + DRAIN_MS_MAX;
    while (this.#doneCount() < this.#sentCount && performance.now() < deadlineMs) await wait(POLL_MS);
    if (this.#doneCount() !== this.#sentCount) throw this.#miscount();
    return count;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#workers, ...this.#senders].map((process) => this.#rig.stop({ process })));
  }

  #doneCount(): number {
    return this.#workers.reduce((sum, { stdout }) => sum + stdout.length, 0);
  }

  #miscount(): Error {
    const summary = `${this.#title}: ${this.#doneCount()} jobs ran, but ${this.#sentCount} were sent`;
    const logs = this.#workers.map(({ stderr }) => stderr.slice(-LOG_SHOWN_MAX));
    return new Error([summary, ...logs].join('\n'));
  }
}
