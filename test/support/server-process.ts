/** Another project's server as a child process of a test. */
import { type ChildProcess, spawn } from 'node:child_process';
import { setTimeout } from 'node:timers/promises';

const READY_WITHIN_MS = 120_000;
const POLL_INTERVAL_MS = 50;
const OUTPUT_LENGTH_MAX = 4_000;

export interface ServerProcessOptions {
  readonly command: readonly string[];
  /** The server gets these variables and `PATH`, so that no setting or credential of the user reaches it. */
  readonly variables?: Readonly<Record<string, string>>;
  /** Gets the new process, for a caller that must kill it even if the test is interrupted. */
  readonly onSpawn?: ((child: ChildProcess) => void) | undefined;
  /** Says whether the server is ready. A rejection counts as false. */
  readonly isReady: (output: string) => boolean | Promise<boolean>;
}

export class ServerProcess {
  readonly #child: ChildProcess;
  readonly #exited: Promise<void>;
  #hasExited = false;
  #output = '';

  private constructor({ command: [program, ...args], variables }: ServerProcessOptions) {
    this.#child = spawn(program!, args, {
      env: { PATH: process.env['PATH'], ...variables },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const stream of [this.#child.stdout!, this.#child.stderr!]) {
      stream.setEncoding('utf8').on('data', (text: string) => (this.#output += text));
    }
    this.#child.once('error', (error) => (this.#output += error.message));
    this.#exited = new Promise((resolve) => {
      this.#child.once('close', () => {
        this.#hasExited = true;
        resolve();
      });
    });
  }

  /** Resolves when the server is ready. */
  static async start(options: ServerProcessOptions): Promise<ServerProcess> {
    const server = new ServerProcess(options);
    options.onSpawn?.(server.#child);
    const deadlineMs = performance.now() + READY_WITHIN_MS;
    while (!(await Promise.resolve(options.isReady(server.#output)).catch(() => false))) {
      if (server.#hasExited || performance.now() > deadlineMs) {
        await server.kill();
        const lastOutput = server.#output.slice(-OUTPUT_LENGTH_MAX);
        throw new Error(`${options.command.join(' ')} did not become ready:\n${lastOutput}`);
      }
      await setTimeout(POLL_INTERVAL_MS);
    }
    return server;
  }

  get output(): string {
    return this.#output;
  }

  freeze(): void {
    this.#child.kill('SIGSTOP');
  }

  thaw(): void {
    this.#child.kill('SIGCONT');
  }

  /** Resolves when the process is gone. A second call does nothing. */
  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }
}
