/** A child process of a test. The wrappers of nodes, servers and containers build on it. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';

const OUTPUT_SHOWN_MAX = 4_000;

export interface ReadinessOptions {
  readonly withinMs?: number;
  readonly intervalMs?: number;
}

export class TestProcess {
  readonly child: ChildProcess;
  /** Resolves when the process has ended and its output is read. The code is null if a signal ended it. */
  readonly exited: Promise<number | null>;
  readonly #name: string;
  readonly #isGroup: boolean;
  readonly #printed = { stdout: '', stderr: '', both: '' };

  /** Starts the command. Unless `stdio` says otherwise, it gets no input and its output is collected. */
  constructor(command: readonly string[], options: SpawnOptions = {}) {
    const [program, ...args] = command;
    this.#name = command.join(' ');
    this.#isGroup = options.detached === true;
    this.child = spawn(program!, args, { stdio: ['ignore', 'pipe', 'pipe'], ...options });
    for (const stream of ['stdout', 'stderr'] as const) {
      this.child[stream]?.setEncoding('utf8').on('data', (text: string) => this.#collect(stream, text));
    }
    this.child.on('error', (error) => this.#collect('stderr', error.message));
    this.exited = new Promise((resolve) => this.child.once('close', resolve));
  }

  get pid(): number {
    if (this.child.pid === undefined) throw this.failure('could not be started');
    return this.child.pid;
  }

  get isRunning(): boolean {
    return this.child.pid !== undefined && this.child.exitCode === null && this.child.signalCode === null;
  }

  /** Names the signal or the exit code with which the process has ended. */
  get ending(): string {
    return this.child.signalCode ?? `exit code ${this.child.exitCode}`;
  }

  get stdout(): string {
    return this.#printed.stdout;
  }

  get stderr(): string {
    return this.#printed.stderr;
  }

  /** Returns the text of both streams, in the order of its arrival. */
  get output(): string {
    return this.#printed.both;
  }

  /**
   * Polls until the process is ready. A rejection of `isReady` counts as false.
   * @throws Error if the process ends or the time runs out first. The process is gone then.
   */
  async untilReady(
    isReady: (output: string) => boolean | Promise<boolean>,
    { withinMs = 60_000, intervalMs = 25 }: ReadinessOptions = {},
  ): Promise<void> {
    const deadlineMs = performance.now() + withinMs;
    while (this.isRunning) {
      if (await Promise.resolve(isReady(this.output)).catch(() => false)) return;
      if (performance.now() > deadlineMs) {
        await this.kill();
        throw this.failure(`was not ready within ${withinMs} ms`);
      }
      await sleep(intervalMs);
    }
    await this.exited;
    throw this.failure(`ended with ${this.ending} before it was ready`);
  }

  /** Does nothing if the process has ended. The whole group of a `detached` process gets the signal. */
  signal(signal: NodeJS.Signals): void {
    if (!this.isRunning) return;
    if (this.#isGroup) process.kill(-this.pid, signal);
    else this.child.kill(signal);
  }

  freeze(): void {
    this.signal('SIGSTOP');
  }

  thaw(): void {
    this.signal('SIGCONT');
  }

  /** Asks for a clean stop, and returns the exit code. */
  stop(): Promise<number | null> {
    this.signal('SIGTERM');
    return this.exited;
  }

  /** Resolves when the process is gone. */
  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.exited;
  }

  /** Returns an error that names the command, and shows the end of its output. */
  protected failure(what: string): Error {
    return new Error(`${this.#name} ${what}:\n${this.output.slice(-OUTPUT_SHOWN_MAX)}`);
  }

  #collect(stream: 'stdout' | 'stderr', text: string): void {
    this.#printed[stream] += text;
    this.#printed.both += text;
  }
}
