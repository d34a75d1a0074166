/** A sender or a worker of BullMQ, or of a plain list. job-program.ts describes the input and the output. */
import { createInterface } from 'node:readline';
import { Queue, Worker, createPostgresBackend } from 'bullmq';
import { Redis } from 'ioredis';

interface JobLibrary {
  /** Returns a function that enqueues one job. */
  openSender(): () => Promise<unknown>;
  work(onJob: () => void): void;
}

const WORKER_CONCURRENCY = 10;
const TEXT = 'x'.repeat(160);
const [libraryName, role, url] = process.argv.slice(2) as [string, string, string];

const list: JobLibrary = {
  openSender() {
    const redis = new Redis(url);
    return () => redis.lpush('jobs', JSON.stringify({ class: 'Report', args: [TEXT] }));
  },
  work(onJob) {
    const takeJobs = async (redis: Redis): Promise<never> => {
      for (;;) if ((await redis.brpop('jobs', 2)) !== null) onJob();
    };
    for (let count = 0; count < WORKER_CONCURRENCY; count += 1) void takeJobs(new Redis(url));
  },
};

const isOnPostgres = url.startsWith('postgres');
const postgres = { connection: { connectionString: url, migrate: true } };
const bullMq: JobLibrary = {
  openSender() {
    const queue = isOnPostgres
      ? new Queue('reports', postgres, createPostgresBackend)
      : new Queue('reports', { connection: { url } });
    // On PostgreSQL, workers that trim the finished jobs at the same time deadlock, and their jobs fail.
    const removeOnComplete = isOnPostgres ? true : 1_000;
    return () => queue.add('report', TEXT, { removeOnComplete, removeOnFail: 5_000 });
  },
  work(onJob) {
    const options = { concurrency: WORKER_CONCURRENCY };
    const report = (): Promise<void> => Promise.resolve();
    if (isOnPostgres) {
      new Worker('reports', report, { ...postgres, ...options }, createPostgresBackend).on(
        'completed',
        onJob,
      );
    } else {
      new Worker('reports', report, { connection: { url }, ...options }).on('completed', onJob);
    }
  },
};

const library = libraryName === 'list' ? list : bullMq;
if (role === 'worker') library.work(() => process.stdout.write('.'));
else await sendOnDemand();

async function sendOnDemand(): Promise<void> {
  const senders: (() => Promise<unknown>)[] = [];
  for await (const line of createInterface(process.stdin)) {
    const [seconds, senderCount] = line.split(' ').map(Number) as [number, number];
    while (senders.length < senderCount) senders.push(library.openSender());
    const endMs = performance.now() + 1_000 * seconds;
    let count = 0;
    const keepSending = async (send: () => Promise<unknown>): Promise<void> => {
      do {
        await send();
        count += 1;
      } while (performance.now() < endMs);
    };
    await Promise.all(senders.slice(0, senderCount).map(keepSending));
    console.log(`= ${count}`);
  }
}
