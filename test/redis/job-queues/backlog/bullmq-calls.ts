/** BullMQ's calls on a backlog. library-program.ts describes the input and the output. */
import { createInterface } from 'node:readline';
import { type Job, Queue, Worker, type WorkerOptions } from 'bullmq';

const DAY_MS = 86_400_000;
const JOBS_PER_BULK = 1_000;

const [port, database] = process.argv.slice(2).map(Number);
const connection = { host: '127.0.0.1', port: port!, db: database! };
const queue = new Queue<number>('reports', { connection });

const CALLS: Record<string, (number: number) => Promise<unknown>> = {
  async pile(size) {
    const share = size / 4;
    await add(0, 2 * share);
    await work(2 * share, (number) => number < share, { concurrency: 50 });
    await add(2 * share, share);
    await add(3 * share, share, DAY_MS);
  },
  count: () => queue.getJobCounts('wait', 'active', 'delayed', 'failed', 'completed'),
  send: async (number) => void (await queue.add('report', number)),
  work: (count) => work(count, (number) => number % 10 === 0, { removeOnComplete: { count: 5 } }),
  cleanFailed: async (count) => (await queue.clean(0, count, 'failed')).length,
  retryJobs: () => queue.retryJobs(),
  promoteJobs: () => queue.promoteJobs(),
  drain: () => queue.drain(),
  obliterate: () => queue.obliterate(),
};

for await (const line of createInterface(process.stdin)) {
  const [name, number] = line.split(' ');
  await CALLS[name!]!(Number(number)).then(
    (result) => console.log(`= ${JSON.stringify(result ?? null)}`),
    (error: Error) => console.log(`! ${error.message}`),
  );
}

async function add(first: number, count: number, delay = 0): Promise<void> {
  for (let start = 0; start < count; start += JOBS_PER_BULK) {
    const length = Math.min(JOBS_PER_BULK, count - start);
    await queue.addBulk(
      Array.from({ length }, (_, index) => ({
        name: 'report',
        data: first + start + index,
        opts: { delay },
      })),
    );
  }
}

/** @throws the first error that the worker reports. */
async function work(
  count: number,
  fails: (number: number) => boolean,
  options: Partial<WorkerOptions>,
): Promise<number[]> {
  const numbers: number[] = [];
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const report = ({ data }: Job<number>): Promise<void> => {
    if (numbers.push(data) >= count) resolve();
    return fails(data) ? Promise.reject(new Error('no printer')) : Promise.resolve();
  };
  const worker = new Worker('reports', report, { connection, ...options });
  worker.on('error', (error) => {
    console.error(error.message);
    reject(error);
  });
  try {
    await promise;
  } finally {
    await worker.close();
  }
  return numbers;
}
