/** How each library works off its backlog, and which counts each step must leave. */
import { expect } from 'chai';
import { djangoPython } from '../../gateway-process.ts';

export type Counts = Record<string, number>;

export interface Backlog {
  /** The counts that the library must report. Each step changes them by what it should have done. */
  readonly counts: Counts;
  /** The number of jobs for a call that goes job by job. */
  readonly sample: number;
  /** Makes a call, lets `expected` change the counts, and compares them with the library's. */
  readonly step: (name: string, number: number, expected: (result: unknown) => void) => Promise<void>;
}

export interface Library {
  readonly name: string;
  readonly command: () => readonly string[];
  /** The states in which jobs pile up, each with its share of them. New jobs join the first. */
  readonly shares: Counts;
  /** The keys that the library keeps even without jobs. */
  readonly ownKeys?: RegExp;
  workOff(backlog: Backlog): Promise<void>;
}

const bullMq: Library = {
  name: 'BullMQ',
  command: () => [process.execPath, 'bullmq-calls.ts'],
  shares: { wait: 1 / 4, active: 0, delayed: 1 / 4, failed: 1 / 4, completed: 1 / 4 },
  async workOff({ counts, sample, step }) {
    const cleaned = Math.ceil(counts['completed']! / 4);
    await step('work', sample, (runs) => {
      const { done, failed } = tally(runs, sample);
      // The first finished job meets `removeOnComplete`, which keeps five.
      counts['completed'] = 5;
      remove(counts, 'wait', done);
      move(counts, 'wait', 'failed', failed);
    });
    await step('cleanFailed', cleaned, (count) => expect(count).to.equal(remove(counts, 'failed', cleaned)));
    await step('retryJobs', 0, () => move(counts, 'failed', 'wait'));
    await step('drain', 0, () => remove(counts, 'wait'));
    await step('promoteJobs', 0, () => move(counts, 'delayed', 'wait'));
    await step('obliterate', 0, () => remove(counts, 'wait') + remove(counts, 'completed'));
  },
};

const sidekiq: Library = {
  name: 'Sidekiq',
  command: () => ['ruby', 'sidekiq_calls.rb'],
  shares: { waiting: 1 / 4, due: 1 / 4, failed: 1 / 4, dead: 1 / 4 },
  // Sidekiq keeps statistics, and the heartbeat of its process.
  ownKeys: /^stat:|^processes$|:\d+:[0-9a-f]{12}$/,
  async workOff({ counts, sample, step }) {
    await step('work', sample, (runs) => {
      const { done, failed } = tally(runs, sample);
      remove(counts, 'waiting', done);
      move(counts, 'waiting', 'failed', failed);
    });
    await step('schedule', sample, () => move(counts, 'due', 'waiting', sample));
    await step('retry_failed', sample, () => move(counts, 'failed', 'waiting', sample));
    await step('retry_dead', sample, () => move(counts, 'dead', 'waiting', sample));
    for (const state of ['due', 'failed', 'dead']) {
      await step(`clear_${state}`, 0, () => remove(counts, state));
    }
    await step('clear_queue', 0, () => remove(counts, 'waiting'));
  },
};

const laravel: Library = {
  name: 'Laravel',
  // PHP would otherwise stop reading its input after an idle minute.
  command: () => ['php', '-d', 'default_socket_timeout=-1', 'laravel_calls.php'],
  shares: { waiting: 1 / 2, delayed: 1 / 2, reserved: 0 },
  async workOff({ counts, sample, step }) {
    await step('work', sample, (runs) => {
      const { done, failed } = tally(runs, sample);
      // The first pop moves all due jobs.
      move(counts, 'delayed', 'waiting');
      remove(counts, 'waiting', done);
      move(counts, 'waiting', 'delayed', failed);
    });
    await step('clear', 0, (count) =>
      expect(count).to.equal(remove(counts, 'waiting') + remove(counts, 'delayed')),
    );
  },
};

const celery: Library = {
  name: 'Celery',
  command: () => [djangoPython(), 'celery_calls.py'],
  shares: { waiting: 1 / 2, taken: 0, results: 1 / 2 },
  ownKeys: /^_kombu\.binding\./,
  async workOff({ counts, sample, step }) {
    await step('work', sample, (runs) => {
      const { done, failed } = tally(runs, sample);
      move(counts, 'waiting', 'results', done + failed);
    });
    await step('forget', sample, (count) =>
      expect(count).to.equal(remove(counts, 'results', 2 * sample) / 2),
    );
    await step('purge', 0, (count) => expect(count).to.equal(remove(counts, 'waiting')));
    await step('delete_results', 0, () => remove(counts, 'results'));
  },
};

/** Each library has the database of its index. phpredis 5 returns to database 0 after an error, so Laravel is first. */
export const LIBRARIES: readonly Library[] = [laravel, sidekiq, celery, bullMq];

/** Checks that a worker has run its sample, and no job twice. */
function tally(runs: unknown, sample: number): Record<'done' | 'failed', number> {
  const numbers = runs as readonly number[];
  expect(new Set(numbers).size, 'different jobs').to.equal(numbers.length).and.be.at.least(sample);
  const failed = numbers.filter((number) => number % 10 === 0).length;
  return { done: numbers.length - failed, failed };
}

function remove(counts: Counts, state: string, count = counts[state]!): number {
  counts[state]! -= count;
  return count;
}

function move(counts: Counts, from: string, to: string, count = counts[from]!): void {
  counts[to]! += remove(counts, from, count);
}
