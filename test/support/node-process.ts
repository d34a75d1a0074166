/** One node of a test cluster or of a fault campaign: `shiplog serve` as a process, and requests to it. */
import { closeSync, fstatSync, openSync, readFileSync, readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import http from 'node:http';
import https from 'node:https';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parsePosition } from '../../lib/protocol/position.ts';
import type { NodeStatus } from '../../lib/protocol/status-document.ts';
import { LAUNCHER } from './program.ts';
import { TestProcess } from './test-process.ts';
import { endsWithFailure } from './read-to-break.ts';

const READY_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 20_000;
const CONNECT_TIMEOUT_MS = 10_000;
/** Each poll costs the node and the test more CPU time than it seems. */
const POLL_INTERVAL_MS = 25;
const LOG_LINES_SHOWN = 15;

export type Flags = Readonly<Record<string, string | number | true>>;

export interface NodeProcessOptions {
  /** Without a name, the node keeps the one in its directory, or chooses one. */
  readonly name?: string;
  readonly dataDirectory: string;
  readonly port: number;
  /** Clients reach the node at this address, if not on the loopback. */
  readonly host?: string | undefined;
  readonly flags: Flags;
  /** These words follow the flags, as a user would type them. */
  readonly words?: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
  readonly agent: http.Agent;
  /** These words stand before the program. They must run it in the same process, by `exec`. */
  readonly launcher?: readonly string[];
  /** The node appends its output to this file. Otherwise, the output is kept in memory. */
  readonly logFile?: string;
  /** If true, `kill` throws if the node has ended by itself, and `stop` throws unless it ends cleanly and in time. */
  readonly isStrict?: boolean;
}

export interface Answer {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: string;
}

export class NodeProcess {
  readonly name: string;
  readonly port: number;
  readonly url: string;
  dataDirectory: string;
  /** What is run from the next launch on: for other versions. */
  program = LAUNCHER;
  /** Shown with every request. */
  accessToken: string | undefined;
  readonly #options: NodeProcessOptions;
  #process: TestProcess | undefined;
  /** The last process began to write at this offset of the log file. */
  #logStart = 0;

  constructor(options: NodeProcessOptions) {
    const { name = 'node', dataDirectory, port, host = '127.0.0.1', flags } = options;
    this.#options = options;
    this.name = name;
    this.dataDirectory = dataDirectory;
    this.port = port;
    this.url = `${'cert-file' in flags ? 'https' : 'http'}://${host}:${port}`;
  }

  /** Starts a process, and does not wait until it is ready. */
  launch(more: Flags = {}): TestProcess {
    const { name, launcher = [], words = [], environment, logFile } = this.#options;
    const flags: Flags = {
      ...(name !== undefined && { name }),
      'data-dir': this.dataDirectory,
      port: this.port,
      ...this.#options.flags,
      ...more,
    };
    const args = Object.entries(flags).flatMap(([flag, value]) =>
      value === true ? [`--${flag}`] : [`--${flag}`, String(value)],
    );
    const log = logFile === undefined ? undefined : openSync(logFile, 'a');
    if (log !== undefined) this.#logStart = fstatSync(log).size;
    this.#process = new TestProcess([...launcher, this.program, 'serve', ...args, ...words], {
      env: environment,
      // With --exit-with-parent, the node stops when its input ends.
      stdio: ['exit-with-parent' in flags ? 'pipe' : 'ignore', log ?? 'pipe', log ?? 'pipe'],
    });
    if (log !== undefined) closeSync(log);
    this.#process.child.stdin?.on('error', () => {});
    return this.#process;
  }

  /** What the last process has logged, and anything else that it has printed. */
  get stderr(): string {
    const { logFile } = this.#options;
    if (logFile === undefined) return this.#process?.output ?? '';
    return readFileSync(logFile).subarray(this.#logStart).toString('utf8');
  }

  get pid(): number {
    return this.#process!.pid;
  }

  get isRunning(): boolean {
    return this.#process?.isRunning === true;
  }

  /** Exit code of the process, once it has ended; null = by a signal. */
  get exited(): Promise<number | null> {
    return this.#process!.exited;
  }

  /**
   * Resolves once the node has recovered and answers.
   * @throws Error with the end of its log if it does not.
   */
  ready(): Promise<void> {
    return this.until('become ready', () => this.isHealthy());
  }

  async isHealthy(): Promise<boolean> {
    return (await this.request('GET', '/healthz').catch(() => undefined))?.status === 200;
  }

  async restart(more: Flags = {}): Promise<void> {
    this.launch(more);
    await this.ready();
  }

  signal(signal: NodeJS.Signals): void {
    this.#process!.signal(signal);
  }

  /** Sends SIGTERM, and returns the exit code. */
  async stop(): Promise<number | null> {
    this.signal('SIGTERM');
    if (this.#options.isStrict === true && (await this.ended(STOP_TIMEOUT_MS)) !== 0) {
      throw this.#failure(`stopped with ${this.#process!.ending}, expected exit code 0`);
    }
    return await this.exited;
  }

  /** kill -9. Resolves when the system has taken the process away. */
  async kill(): Promise<void> {
    if (this.#options.isStrict === true && !this.isRunning) {
      throw this.#failure(`exited with ${this.#process!.ending} before it was killed`);
    }
    await this.#process?.kill();
  }

  /**
   * For a node that ends by itself.
   * @returns its exit code, or the signal that ended it.
   * @throws Error when it goes on.
   */
  async ended(timeoutMs: number): Promise<number | NodeJS.Signals> {
    const timeout = new AbortController();
    const result = await Promise.race([
      this.exited,
      sleep(timeoutMs, 'timeout', { signal: timeout.signal }).catch(() => undefined),
    ]);
    timeout.abort();
    if (result === 'timeout') throw this.#failure(`has not ended within ${timeoutMs} ms`);
    return this.#process!.child.signalCode ?? this.#process!.child.exitCode!;
  }

  /**
   * Stops the thread that answers, in the middle of whatever it does. Resolves when nothing more can leave
   * the process; what other threads have asked of the kernel goes on. To be followed by `thaw` or `kill`.
   * It needs Linux.
   */
  freeze(): Promise<void> {
    return this.#freeze(() => [this.pid]);
  }

  /** Also lets every call end that any thread has made of the kernel: no sync is under way then. */
  freezeBetweenCalls(): Promise<void> {
    return this.#freeze(() => readdirSync(`/proc/${this.pid}/task`).map(Number));
  }

  thaw(): void {
    this.#process!.thaw();
  }

  request(
    method: string,
    path: string,
    options: { headers?: Record<string, string>; body?: string } = {},
  ): Promise<Answer> {
    const shown = this.accessToken === undefined ? {} : { authorization: `Bearer ${this.accessToken}` };
    return new Promise((resolve, reject) => {
      const { request: open } = this.url.startsWith('https') ? https : http;
      const request = open(
        `${this.url}${path}`,
        {
          method,
          agent: this.#options.agent,
          timeout: CONNECT_TIMEOUT_MS,
          headers: {
            ...shown,
            ...options.headers,
            ...(options.body === undefined ? {} : { 'content-length': Buffer.byteLength(options.body) }),
          },
        },
        (response) => {
          let body = '';
          response.setEncoding('utf8');
          response.on('data', (text: string) => {
            body += text;
          });
          const end = (): void => resolve({ status: response.statusCode!, headers: response.headers, body });
          response.on('end', end);
          response.on('error', (error) => (endsWithFailure(body) ? end() : reject(error)));
        },
      );
      request.on('error', reject);
      // The system would try for minutes to reach a machine whose link is cut. An answer may take any time.
      request.on('timeout', () => {
        if (request.socket?.connecting === true) request.destroy(new Error(`can't connect to ${this.url}`));
      });
      request.end(options.body);
    });
  }

  /** @param ack the ack level to ask for. @throws Error for every answer but 200. */
  async set(key: string, value: string, ack?: string): Promise<void> {
    const query = ack === undefined ? '' : `?ack=${ack}&timeout=20s`;
    const answer = await this.request('POST', `/set/${key}${query}`, {
      headers: { 'content-type': 'text/plain' },
      body: value,
    });
    if (answer.status !== 200 || answer.body !== 'OK') {
      throw new Error(`set ${key} on ${this.name}: ${answer.status} ${answer.body}`);
    }
  }

  /** @throws Error for every answer but 200. */
  async delete(key: string): Promise<void> {
    const answer = await this.request('DELETE', `/del/${key}`);
    if (answer.status !== 200) {
      throw new Error(`delete ${key} on ${this.name}: ${answer.status} ${answer.body}`);
    }
  }

  /**
   * The value, or undefined for 404.
   * @throws Error for every other answer.
   */
  async get(key: string): Promise<string | undefined> {
    const answer = await this.request('GET', `/get/${key}`);
    if (answer.status === 404) return undefined;
    if (answer.status !== 200) throw new Error(`get ${key} on ${this.name}: ${answer.status} ${answer.body}`);
    return answer.body;
  }

  /** Writes `count` keys, 64 at a time. */
  async fill(
    count: number,
    options: { prefix?: string; value?: (index: number) => string } = {},
  ): Promise<void> {
    const { prefix = 'key', value = String } = options;
    let next = 0;
    await Promise.all(
      Array.from({ length: 64 }, async () => {
        while (next < count) {
          const index = next;
          next += 1;
          await this.set(`${prefix}${index}`, value(index));
        }
      }),
    );
  }

  /**
   * Makes it the primary.
   * @returns false where that is refused.
   */
  async promote(): Promise<boolean> {
    return (await this.request('POST', '/promote', { body: '{}' })).body.includes('"type":"promoted"');
  }

  async status(): Promise<NodeStatus> {
    return JSON.parse((await this.request('GET', '/status')).body) as NodeStatus;
  }

  /** LSN that reads here show. */
  async visibleLsn(): Promise<number> {
    return parsePosition((await this.status()).positions.visible)!.lsn;
  }

  /** Digest of the table at the first end of a batch at or after `atLsn`, as JSON. */
  async digest(atLsn: number): Promise<string> {
    return (await this.request('GET', `/peer/digest?at=${atLsn}`)).body;
  }

  /** Resolves when this node shows all that the other one shows now. */
  async caughtUpWith(other: NodeProcess, withinMs?: number): Promise<void> {
    await this.showsLsn(await other.visibleLsn(), withinMs);
  }

  /** @throws Error if the node exits, or does not get there in time. */
  async showsLsn(lsn: number, withinMs = READY_TIMEOUT_MS): Promise<void> {
    await this.until(`show LSN ${lsn}`, async () => (await this.visibleLsn()) >= lsn, withinMs);
  }

  async databasePath(): Promise<string> {
    const [generation] = /gen-\d+/.exec(await readFile(join(this.dataDirectory, 'CURRENT'), 'utf8'))!;
    return join(this.dataDirectory, generation, 'store.sqlite');
  }

  async #freeze(threads: () => readonly number[]): Promise<void> {
    this.#process!.freeze();
    const isFrozen = (): boolean => threads().every((thread) => isStopped(this.pid, thread));
    await this.until('freeze', isFrozen, STOP_TIMEOUT_MS, 0);
  }

  /** Polls until a goal is reached. @throws Error if the node exits, or the time runs out. */
  async until(
    goal: string,
    isReached: () => boolean | Promise<boolean>,
    withinMs = READY_TIMEOUT_MS,
    intervalMs = POLL_INTERVAL_MS,
  ): Promise<void> {
    const deadlineMs = performance.now() + withinMs;
    while (this.isRunning) {
      if (await isReached()) return;
      if (performance.now() > deadlineMs) throw this.#failure(`did not ${goal} within ${withinMs} ms`);
      await sleep(intervalMs);
    }
    await this.exited;
    throw this.#failure(`exited with ${this.#process!.ending}, expected it to ${goal}`);
  }

  #failure(what: string): Error {
    const lines = this.stderr.trimEnd().split('\n').slice(-LOG_LINES_SHOWN);
    const log = this.#options.logFile ?? 'its log';
    return new Error(`the ${this.name} ${what}; ${log} ends with\n${lines.join('\n')}`);
  }
}

/** The state is a letter behind the program's name, which may hold anything. It is `t` if strace holds the thread. */
function isStopped(pid: number, thread: number): boolean {
  try {
    const state = /\) (\w)/.exec(readFileSync(`/proc/${pid}/task/${thread}/stat`, 'utf8'))?.[1];
    return state === 'T' || state === 't';
  } catch {
    return false;
  }
}
