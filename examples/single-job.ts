/**
 * Three workers start the same job, and only one worker runs it. A lock keeps the workers from running the
 * job at the same time, and a key records that the job is done. If a worker dies during the job, its lock
 * expires and another worker takes over.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { connect } from '../lib/client/index.ts'; // In your project: 'shiplog'

const urls =
  process.argv.length > 2 ? process.argv.slice(2) : ['http://127.0.0.1:4455', 'http://127.0.0.1:4466'];

async function runWorker(job: string): Promise<void> {
  const db = connect(urls);
  // With `ack: 1`, a replica stores the lock too, so an isolated primary cannot grant the lock again.
  await using lock = await db.lock(job, { ttl: '30s', ack: 1 });

  if ((await db.get(`${job}/done`)) !== undefined) {
    console.log('skipped: the report is already sent');
    return;
  }
  // This delay stands for the job. The signal aborts the job before the lock can pass to another worker.
  await setTimeout(100, undefined, { signal: lock.signal });
  await db.set(`${job}/done`, new Date().toISOString(), { ttl: '1h', ack: 1 });
  console.log('sent the report');
}

const job = `example/report/${randomUUID()}`;
await Promise.all([runWorker(job), runWorker(job), runWorker(job)]);
