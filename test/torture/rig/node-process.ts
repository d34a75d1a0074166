/** One `shiplog serve` as a process of its own, ended by its pid alone. */
import { closeSync, fstatSync, openSync, readFileSync, readdirSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { LAUNCHER, PROGRAM_DIRECTORY } from '../../support/program.ts';
import { TestProcess } from '../../support/test-process.ts';
import { RIG_HEADERS } from './token.ts';
import type { Workbench } from './workbench.ts';

/** What `bin/shiplog` executes, without its shell and its look at the version of Node. */
export const SHIPLOG: readonly [program: string, ...args: string[]] = [
  process.execPath,
  ...launcherFlags(),
  join(PROGRAM_DIRECTORY, 'lib/cli/main.ts'),
];

const READY_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 20_000;
/** What is asked costs a node more than it seems, and the rig, too. */
const POLL_INTERVAL_MS = 25;
const LOG_LINES_SHOWN = 15;

export interface NodeProcessOptions {
  readonly workbench: Workbench;
  readonly environment: NodeJS.ProcessEnv;
  readonly name: string;
  readonly dataDirectory: string;
  readonly port: number;
  readonly followUrl?: string;
  /** Where other nodes reach it, if that is not where it listens. */
  readonly advertiseUrl?: string;
  /** A command that runs the node as its own process, by `exec`. */
  readonly launcher?: readonly string[];
  /** Where clients reach it, if that is not the loopback. */
  readonly host?: string;
}

/** What the rig looks at in `GET /status`. */
export interface StatusShown {
  readonly name: string;
  readonly nodeId: string;
  readonly state: string;
  readonly epoch: { readonly number: number; readonly id: string } | null;
  readonly history: readonly { readonly number: number; readonly id: string }[];
  readonly positions: { readonly visible: string };
  readonly log: { readonly segments: number };
  readonly upstream: { readonly connected: boolean } | null;
  readonly followers: readonly { readonly connected: boolean }[];
  readonly failover: {
    readonly isPossible: boolean;
    readonly record: { readonly holders: readonly string[] } | null;
  } | null;
}

export class NodeProcess {
  readonly #options: NodeProcessOptions;
  readonly #process: TestProcess;
  /** Where this process began to write: others of the same name did before it. */
  readonly #logStart: number;

  /** Starts the process. That it is there does not mean that it is ready. */
  constructor(options: NodeProcessOptions) {
    this.#options = options;
    const log = openSync(this.#logFile, 'a');
    this.#logStart = fstatSync(log).size;
    const command = [...(options.launcher ?? []), ...SHIPLOG, 'serve', ...flagsOf(options)];
    this.#process = new TestProcess(command, {
      // --exit-with-parent: the node stops when this process is gone, however it went.
      stdio: ['pipe', log, log],
      env: { UV_THREADPOOL_SIZE: '16', MALLOC_ARENA_MAX: '2', ...options.environment },
    });
    closeSync(log);
    this.#process.child.stdin!.on('error', () => {});
    options.workbench.addProcess(this.#process.child);
  }

  get url(): string {
    return `http://${this.#options.host ?? '127.0.0.1'}:${this.#options.port}`;
  }

  get pid(): number {
    return this.#process.pid;
  }

  get dataDirectory(): string {
    return this.#options.dataDirectory;
  }

  get isRunning(): boolean {
    return this.#process.isRunning;
  }

  /**
   * Resolves once the node has recovered and answers.
   * @throws Error with the end of its log when it does not.
   */
  async ready(): Promise<void> {
    const deadlineMs = performance.now() + READY_TIMEOUT_MS;
    while (!(await this.isHealthy())) {
      if (!this.isRunning) {
        throw new Error(this.#withLog(`exited with ${this.#process.ending} instead of starting`));
      }
      if (performance.now() > deadlineMs) {
        throw new Error(this.#withLog(`was not ready within ${READY_TIMEOUT_MS} ms`));
      }
      await sleep(POLL_INTERVAL_MS);
    }
  }

  async isHealthy(): Promise<boolean> {
    const response = await fetch(`${this.url}/healthz`).catch(() => undefined);
    await response?.text().catch(() => undefined);
    return response?.status === 200;
  }

  async status(): Promise<StatusShown> {
    const response = await fetch(`${this.url}/status`, { headers: RIG_HEADERS });
    return (await response.json()) as StatusShown;
  }

  /** Everything up to this LSN can be read here. */
  async visibleLsn(): Promise<number> {
    return Number((await this.status()).positions.visible.split('-')[1]);
  }

  /** @throws Error when the node exits, or does not get there in time. */
  async showsLsn(lsn: number, timeoutMs = READY_TIMEOUT_MS): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs;
    for (;;) {
      if (!this.isRunning) {
        throw new Error(this.#withLog(`exited with ${this.#process.ending} instead of catching up`));
      }
      const visibleLsn = await this.visibleLsn();
      if (visibleLsn >= lsn) return;
      if (performance.now() > deadlineMs) {
        throw new Error(this.#withLog(`shows LSN ${visibleLsn} after ${timeoutMs} ms, expected ${lsn}`));
      }
      await sleep(POLL_INTERVAL_MS);
    }
  }

  /** Has it opened this file? Tells how far a start has come while the node says nothing yet. */
  hasOpen(fileName: string): boolean {
    const directory = `/proc/${this.pid}/fd`;
    try {
      return readdirSync(directory).some((descriptor) => {
        try {
          return readlinkSync(`${directory}/${descriptor}`).endsWith(`/${fileName}`);
        } catch {
          return false;
        }
      });
    } catch {
      return false;
    }
  }

  /** All that it has said. */
  get log(): string {
    return readFileSync(this.#logFile).subarray(this.#logStart).toString('utf8');
  }

  /**
   * For a node that ends by itself.
   * @returns its exit code, or the signal that ended it.
   * @throws Error when it goes on.
   */
  async ended(timeoutMs: number): Promise<number | NodeJS.Signals> {
    const timeout = new AbortController();
    const result = await Promise.race([
      this.#process.exited,
      sleep(timeoutMs, 'timeout', { signal: timeout.signal }).catch(() => undefined),
    ]);
    timeout.abort();
    if (result === 'timeout') throw new Error(this.#withLog(`has not ended within ${timeoutMs} ms`));
    return this.#process.child.signalCode ?? this.#process.child.exitCode!;
  }

  /** kill -9. Resolves when the system has taken the process away. */
  async kill(): Promise<void> {
    if (!this.isRunning) {
      throw new Error(this.#withLog(`exited with ${this.#process.ending} before it was killed`));
    }
    await this.#process.kill();
  }

  /**
   * Stops the thread that answers, in the middle of whatever it does. Resolves when nothing more can leave
   * the process; what other threads have asked of the kernel goes on. To be followed by `thaw` or `kill`.
   */
  freeze(): Promise<void> {
    return this.#freeze(() => [this.pid]);
  }

  /** Also lets every call end that any thread has made of the kernel: no sync is under way then. */
  freezeBetweenCalls(): Promise<void> {
    return this.#freeze(() => readdirSync(`/proc/${this.pid}/task`).map(Number));
  }

  async #freeze(threads: () => readonly number[]): Promise<void> {
    this.#process.freeze();
    const deadlineMs = performance.now() + STOP_TIMEOUT_MS;
    while (threads().some((thread) => !isStopped(this.#stateOf(thread)))) {
      if (!this.isRunning) {
        throw new Error(this.#withLog(`exited with ${this.#process.ending} before it was frozen`));
      }
      if (performance.now() > deadlineMs) {
        throw new Error(
          this.#withLog(`is not frozen after ${STOP_TIMEOUT_MS} ms, but in state ${this.#stateOf(this.pid)}`),
        );
      }
      await sleep(0);
    }
  }

  thaw(): void {
    this.#process.thaw();
  }

  /**
   * A clean stop.
   * @throws Error when it takes too long or ends with another code than 0.
   */
  async stop(): Promise<void> {
    this.#process.signal('SIGTERM');
    if ((await this.ended(STOP_TIMEOUT_MS)) !== 0) {
      throw new Error(this.#withLog(`stopped with ${this.#process.ending}, expected exit code 0`));
    }
  }

  /** One letter, as in `man 5 proc`. It stands behind the name of the program, which may hold anything. */
  #stateOf(thread: number): string | undefined {
    try {
      return /\) (\w)/.exec(readFileSync(`/proc/${this.pid}/task/${thread}/stat`, 'utf8'))?.[1];
    } catch {
      return undefined;
    }
  }

  get #logFile(): string {
    return this.#options.workbench.path(`${this.#options.name}.log`);
  }

  #withLog(what: string): string {
    const lines = readFileSync(this.#logFile, 'utf8').trimEnd().split('\n');
    return (
      `the ${this.#options.name} ${what}; its log (${this.#logFile}) ends ` +
      `with\n${lines.slice(-LOG_LINES_SHOWN).join('\n')}`
    );
  }
}

/** `t` where strace holds it. */
function isStopped(state: string | undefined): boolean {
  return state === 'T' || state === 't';
}

function flagsOf({
  name,
  dataDirectory,
  port,
  followUrl,
  advertiseUrl,
  host,
}: NodeProcessOptions): readonly string[] {
  const follow = followUrl === undefined ? [] : ['--follow', followUrl];
  const advertise = advertiseUrl === undefined ? [] : ['--advertise', advertiseUrl];
  const listen = host === undefined ? [] : ['--host', '0.0.0.0', '--insecure', '--allowed-hosts', host];
  // Small segments and frequent checkpoints: every round has to cross several of each.
  const small = ['--segment-bytes', '64KiB', '--checkpoint-operations', '500'];
  // The second decoder folds the log from its beginning: keep all of it.
  const whole = ['--retention-bytes-min', '4GiB'];
  return [
    '--exit-with-parent',
    '--name',
    name,
    '--data-dir',
    dataDirectory,
    '--port',
    String(port),
    ...listen,
    ...follow,
    ...advertise,
    ...small,
    ...whole,
  ];
}

function launcherFlags(): readonly string[] {
  const flags = /^set -- "\$node" (--.*) "\$main" "\$@"$/m.exec(readFileSync(LAUNCHER, 'utf8'))?.[1];
  if (flags === undefined) throw new Error(`${LAUNCHER} does not say how it starts Node`);
  return flags.split(' ');
}
