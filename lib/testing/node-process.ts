/**
 * The test process's handle on the child process that runs a test store's node (node-main.ts).
 *
 * A separate process keeps the node away from the test's fake timers, mocked modules and blocked event loop.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { rm } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { extname } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { CodedError } from '../base/coded-error.ts';
import { ShiplogError } from '../base/errors.ts';
import type { NodeReport } from './node-report.ts';

/** The path of the child's program. Its extension is .ts in a checkout, and .js in the compiled package. */
const MAIN = fileURLToPath(new URL(`node-main${extname(import.meta.url)}`, import.meta.url));
const START_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 5_000;
const STDERR_LENGTH_MAX = 2_000;

export class NodeProcess {
  /**
   * Resolves with the node's URL and data directory once the node listens. If the start fails, the promise
   * rejects after the process has ended and the directory is removed.
   */
  readonly listening: Promise<{ readonly url: string; readonly directory: string }>;
  readonly #child: ChildProcessWithoutNullStreams;
  /** Resolves when the process has ended and its directory is removed. */
  readonly #ended: Promise<void>;
  #directory: string | undefined;
  #endReason: CodedError | undefined;
  #stderr = '';

  /** @param options the node's options, named as in a configuration file. */
  constructor(execPath: string, options: object) {
    this.#child = spawn(execPath, [MAIN, JSON.stringify(options)], {
      env: childVariables(),
      // The child gets its own process group. It then survives a SIGKILL to the tests' group, and cleans up.
      detached: true,
    });
    // Ignore errors on standard input, which breaks when the child exits.
    this.#child.stdin.on('error', () => {});
    this.#child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr = (this.#stderr + text).slice(0, STDERR_LENGTH_MAX);
    });
    this.#ended = this.#cleanUpAfterExit(execPath);
    this.listening = this.#untilListening();
  }

  /** Says why the node takes no more requests. It is undefined while the node runs. */
  get endReason(): CodedError | undefined {
    return this.#endReason;
  }

  /** Resolves when the process has ended and its directory is removed. Repeated calls are harmless. */
  async stop(): Promise<void> {
    this.#endReason ??= new ShiplogError('stopping', 'the test store is closed');
    this.#keepTestsAlive(true);
    this.#child.stdin.end();
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), STOP_TIMEOUT_MS);
    await this.#ended.finally(() => clearTimeout(timer));
  }

  async #cleanUpAfterExit(execPath: string): Promise<void> {
    this.#child.on('error', (cause) => {
      const message = `can't run ${execPath} for the test store: ${cause.message}`;
      this.#endReason ??= new ShiplogError('bad-config', message, { cause });
    });
    const ending = await new Promise<string>((resolve) => {
      this.#child.on('close', (code, signal) => resolve(signal ?? `exit code ${code}`));
    });
    const message = `the test store's node ended with ${ending}\n${this.#stderr}`.trimEnd();
    this.#endReason ??= new ShiplogError('internal', message);
    // The child removes the directory itself, unless the child was killed.
    if (this.#directory !== undefined) await rm(this.#directory, { recursive: true, force: true });
  }

  async #untilListening(): NodeProcess['listening'] {
    const timer = setTimeout(() => {
      const message = `the test store did not start within ${START_TIMEOUT_MS} ms`;
      this.#endReason ??= new ShiplogError('timeout', message);
      this.#child.kill('SIGKILL');
    }, START_TIMEOUT_MS);
    const url = await new Promise<string | void>((resolve, reject) => {
      createInterface({ input: this.#child.stdout }).on('line', (line) => this.#take(line, resolve));
      this.#ended.then(resolve, reject);
    }).finally(() => clearTimeout(timer));
    if (url === undefined) throw this.#endReason!;
    // A store that a test forgets to close must not keep the test process from exiting.
    this.#keepTestsAlive(false);
    return { url, directory: this.#directory! };
  }

  #take(line: string, onListening: (url: string) => void): void {
    // Skip output that is no report. It can come from a wrapper script that `execPath` names.
    if (!line.startsWith('{"kind":')) return;
    const report = JSON.parse(line) as NodeReport;
    switch (report.kind) {
      case 'created':
        this.#directory = report.directory;
        break;
      case 'listening':
        onListening(report.url);
        break;
      case 'failed':
        this.#endReason ??= new ShiplogError(report.code, `the test store failed: ${report.message}`);
        break;
    }
  }

  #keepTestsAlive(isKept: boolean): void {
    const { stdin, stdout, stderr } = this.#child;
    for (const handle of [this.#child, stdin as Socket, stdout as Socket, stderr as Socket]) {
      if (isKept) handle.ref();
      else handle.unref();
    }
  }
}

/**
 * Returns the child's environment variables. NODE_OPTIONS is cleared, because its debugger flags and
 * preloaded modules are meant for the tests. Under Yarn's Plug'n'Play, NODE_OPTIONS is kept, because the
 * child could not find any package without it.
 */
function childVariables(): NodeJS.ProcessEnv {
  return process.versions['pnp'] === undefined ? { ...process.env, NODE_OPTIONS: '' } : process.env;
}
