/** A worker or a sender of BullMQ. site.ts describes the arguments and the output. */
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Job, Queue, Worker } from 'bullmq';

const [role, port] = process.argv.slice(2);
const username = process.env['REDIS_USER'];
const connection = {
  host: '127.0.0.1',
  port: Number(port),
  db: 3,
  ...(username && { username, password: 'any' }),
};
const openQueue = (): Queue =>
  new Queue('reports', { connection, defaultJobOptions: { removeOnComplete: 100 } });
let childQueue: Queue | undefined;

if (role === 'work') {
  // A job that was active when an outage began runs again once its lock has expired.
  const options = { connection, concurrency: 2, lockDuration: 20_000, stalledInterval: 2_000 };
  new Worker('reports', report, options).on('error', (error) => console.error(error.message));
} else {
  const queue = openQueue();
  for await (const line of createInterface(process.stdin)) {
    const [id, delay] = line.split(' ');
    await queue.add('report', id, { delay: Number(delay) * 1_000 }).then(
      () => console.log(`sent ${id}`),
      (error: Error) => console.log(`failed ${id} ${error.message}`),
    );
  }
}

async function report(job: Job<string>): Promise<void> {
  await sleep(100);
  if (job.data.startsWith('parent')) {
    childQueue ??= openQueue();
    await childQueue.add('report', job.data.replace('parent', 'child'));
  }
  console.log(`ran ${job.data}`);
}
