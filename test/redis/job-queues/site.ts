/**
 * The workers and senders of one job library, with one of each at every gateway.
 *
 * A library's program takes `work PORT` or `send PORT`. A sender reads lines of `ID DELAY_SECONDS`, and
 * answers each with `sent ID` or `failed ID REASON`. A worker prints `ran ID` for each job.
 * The job `parent-N` enqueues the job `child-N`. A program logs in as `REDIS_USER` if that variable is set.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { TestProcess } from '../../support/test-process.ts';

const SEND_INTERVAL_MS = 250;
/** The senders pause at this backlog, so that a slow machine gets less work. */
const BACKLOG_MAX = 12;
const POLL_INTERVAL_MS = 100;
const PROGRESS_TIMEOUT_MS = 90_000;
const DELAYED_JOB_PERIOD = 5;

export class Site implements AsyncDisposable {
  readonly name: string;
  /** While this is true, every fifth job waits a second in the library's scheduler. */
  delaysJobs = true;
  readonly #workers: readonly TestProcess[];
  readonly #senders: readonly TestProcess[];
  readonly #timer = setInterval(() => this.#sendJobs(), SEND_INTERVAL_MS);
  #jobsPerSender: readonly number[];
  #isPaused = false;

  constructor(name: string, command: readonly string[], ports: readonly number[]) {
    // Detached processes would starve the nodes, because Linux may give each session the same share of the CPU.
    const start = (role: string, port: number): TestProcess =>
      new TestProcess([...command, role, String(port)], { cwd: import.meta.dirname, stdio: 'pipe' });
    this.name = name;
    this.#workers = ports.map((port) => start('work', port));
    this.#senders = ports.map((port) => start('send', port));
    this.#jobsPerSender = ports.map(() => 0);
    for (const sender of this.#senders) sender.child.stdin!.on('error', () => {});
  }

  get failedSends(): string[] {
    return this.#senders.flatMap((sender) => linesOf(sender, 'failed'));
  }

  get repeatedJobs(): string[] {
    const runs = this.#runs;
    return runs.filter((id, index) => runs.indexOf(id) !== index);
  }

  /** Returns the error replies that the library has logged. */
  get refusals(): string[] {
    return this.#processes.flatMap(({ output }) => output.match(/.*\b(ERR|TRYAGAIN|WRONGTYPE)\b.*/g) ?? []);
  }

  /** Resolves when each sender has sent a new job, each worker has run one, and all jobs until then have run. */
  async untilAtWork(): Promise<void> {
    const countJobs = (): number[] => this.#processes.map((each) => linesOf(each, 'sent|ran').length);
    const before = countJobs();
    await this.#untilNone('idle processes', () => {
      const counts = countJobs();
      return this.#processes.filter((_, index) => counts[index] === before[index]).map(commandOf);
    });
    const earlier = this.#backlog;
    await this.#untilNone('lost jobs', () => [...earlier.intersection(this.#backlog)]);
  }

  /** Calls `work` when all jobs have run, and sends no job meanwhile. */
  async whileIdle(work: () => Promise<void>): Promise<void> {
    this.#isPaused = true;
    await this.#untilNone('unfinished jobs', () => [
      ...this.#senders.filter((_, index) => this.#isSending(index)).map(commandOf),
      ...this.#backlog,
    ]);
    await work();
    this.#isPaused = false;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#processes.map((each) => each.kill()));
  }

  get #processes(): TestProcess[] {
    return [...this.#workers, ...this.#senders];
  }

  get #runs(): string[] {
    return this.#workers.flatMap((worker) => linesOf(worker, 'ran'));
  }

  /** Returns the acknowledged jobs that have not run. */
  get #backlog(): ReadonlySet<string> {
    return new Set(this.#senders.flatMap((sender) => linesOf(sender, 'sent'))).difference(
      new Set(this.#runs),
    );
  }

  /** Gives a job to each sender that has answered its last one. */
  #sendJobs(): void {
    if (this.#isPaused || this.#backlog.size >= BACKLOG_MAX) return;
    this.#jobsPerSender = this.#senders.map((sender, index) => {
      const count = this.#jobsPerSender[index]!;
      if (this.#isSending(index)) return count;
      const delaySeconds = this.delaysJobs && count % DELAYED_JOB_PERIOD === 0 ? 1 : 0;
      sender.child.stdin!.write(`${index}-${count} ${delaySeconds}\n`);
      return count + 1;
    });
  }

  #isSending(index: number): boolean {
    return linesOf(this.#senders[index]!, 'sent|failed').length < this.#jobsPerSender[index]!;
  }

  /** @throws Error if a process ends, or if the list stays filled. */
  async #untilNone(what: string, list: () => readonly string[]): Promise<void> {
    const deadlineMs = performance.now() + PROGRESS_TIMEOUT_MS;
    do {
      await sleep(POLL_INTERVAL_MS);
      const ended = this.#processes.find(({ isRunning }) => !isRunning);
      if (ended) {
        throw new Error(`${commandOf(ended)} ended with ${ended.ending}:\n${ended.output.slice(-3_000)}`);
      }
      if (performance.now() > deadlineMs) throw new Error(`${this.name} has ${what}: ${list().join(', ')}`);
    } while (list().length > 0);
  }
}

/** Returns the rest of each complete line that begins with one of these words. */
export function linesOf({ stdout }: TestProcess, words: string): string[] {
  return stdout.match(new RegExp(`(?<=^(?:${words}) ).*(?=\n)`, 'gm')) ?? [];
}

function commandOf({ child }: TestProcess): string {
  return child.spawnargs.join(' ');
}
