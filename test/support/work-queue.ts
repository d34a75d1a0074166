/** Runs the test runner's jobs so that the cores are busy, but no test waits long for one. */
import { availableParallelism, cpus } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';

const SAMPLE_MS = 2_000;
/** With less idle time than this, another job would only slow down those that run. */
const IDLE_CORES_MIN = 0.4;

type Job = () => Promise<void>;

/** An exclusive job has the machine to itself. An idle job mostly waits. */
export type Pace = 'exclusive' | 'idle' | 'busy';

/** The exclusive jobs come first. Then each core has a worker for the busy jobs, and one more worker begins with the idle ones. */
export async function workThrough(jobs: Readonly<Record<Pace, readonly Job[]>>): Promise<void> {
  await work([...jobs.exclusive]);
  const busy = [...jobs.busy];
  await Promise.all([
    work([...jobs.idle]).then(() => work(busy)),
    ...Array.from({ length: availableParallelism() }, () => work(busy)),
    fillIdleCores(busy),
  ]);
}

async function work(waiting: Job[]): Promise<void> {
  for (let job = waiting.shift(); job !== undefined; job = waiting.shift()) await job();
}

/** Starts further jobs, at most one for each core at a time, while the workers' tests mostly wait. */
async function fillIdleCores(waiting: Job[]): Promise<void> {
  const running = new Set<Promise<void>>();
  while (waiting.length > 0) {
    if ((await sampleIdleCores()) < IDLE_CORES_MIN || running.size >= availableParallelism()) continue;
    const job: Promise<void> = work(waiting.splice(0, 1)).finally(() => running.delete(job));
    running.add(job);
  }
  await Promise.all(running);
}

async function sampleIdleCores(): Promise<number> {
  const [startMs, idleBeforeMs] = [performance.now(), idleMs()];
  await sleep(SAMPLE_MS);
  return (idleMs() - idleBeforeMs) / (performance.now() - startMs);
}

function idleMs(): number {
  return cpus().reduce((sum, { times }) => sum + times.idle, 0);
}
