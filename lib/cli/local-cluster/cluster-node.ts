/**
 * One node of a local cluster, running as a `shiplog serve` child process.
 *
 * The parent stops the node by closing the pipe to the node's standard input. That is safer than a signal:
 * - If the parent dies, the kernel closes the pipe, so the node stops too.
 * - Closing the pipe twice is harmless, whereas a second signal would cut the node's clean shutdown short.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import type { Environment } from '../../env/environment.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import { sleep } from '../../env/time/clock.ts';
import type { PlannedNode } from './cluster-plan.ts';
import { LogFile } from './log-file.ts';

export interface ClusterNodeOptions {
  readonly plan: PlannedNode;
  readonly environment: Environment;
  readonly client: ShiplogClient;
  /** The executable and arguments of the node's process. */
  readonly command: readonly [string, ...string[]];
  readonly variables: Readonly<Record<string, string | undefined>>;
  /** This callback receives the node's warnings and errors, and any output that is not a log line. */
  readonly onWarning: (line: string) => void;
}

export interface NodeExit {
  /** The exit code, or null if a signal ended the process. */
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** The last error that the node reported. */
  readonly lastError: string | undefined;
}

const HEALTH_INTERVAL_MS = 40;

export class ClusterNode {
  readonly plan: PlannedNode;
  /** Resolves when the process has exited and all its output has been read. */
  readonly exited: Promise<NodeExit>;
  readonly #options: ClusterNodeOptions;
  readonly #child: ChildProcessByStdio<Writable, null, Readable>;
  #lastError: string | undefined;
  #hasExited = false;

  private constructor(
    options: ClusterNodeOptions,
    child: ChildProcessByStdio<Writable, null, Readable>,
    log: LogFile,
  ) {
    this.plan = options.plan;
    this.#options = options;
    this.#child = child;
    this.exited = this.#monitor(log);
  }

  static async start(options: ClusterNodeOptions): Promise<ClusterNode> {
    const log = await LogFile.open(options.environment.disk, options.plan.logFile);
    const [program, ...args] = options.command;
    const child = spawn(program, args, { env: { ...options.variables }, stdio: ['pipe', 'ignore', 'pipe'] });
    // Ignore errors on the pipe, which breaks when the node exits.
    child.stdin.on('error', () => {});
    return new ClusterNode(options, child, log);
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  get hasExited(): boolean {
    return this.#hasExited;
  }

  /**
   * Waits for the node to start, and resolves with false if its process exits first. A node counts as started
   * when it is healthy, or when it reports that it needs an operator's help.
   */
  async ready(): Promise<boolean> {
    while (!this.#hasExited) {
      const isHealthy = await this.#options.client.isHealthy().catch(() => undefined);
      const isUp = isHealthy === true || (isHealthy === false && (await this.#waitsForOperator()));
      // Check again that the child process is alive. If it has exited, the response came from another program
      // on the same port.
      if (isUp) return !this.#hasExited;
      await sleep(this.#options.environment.clock, HEALTH_INTERVAL_MS);
    }
    return false;
  }

  /** Returns the node's status, or undefined if the node does not answer. */
  async status(): Promise<StatusDocument | undefined> {
    return this.#hasExited ? undefined : this.#options.client.status().catch(() => undefined);
  }

  /**
   * Returns true if the node has stopped serving and needs an operator's help. A primary that was replaced by
   * a newer one (`superseded`) does not count, because it rejoins the cluster by itself.
   */
  async #waitsForOperator(): Promise<boolean> {
    const fence = (await this.status())?.fence;
    return fence != null && fence.kind !== 'superseded';
  }

  /** Asks the node to stop cleanly. Repeated calls are harmless. */
  stop(): void {
    this.#child.stdin.end();
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }

  async #monitor(log: LogFile): Promise<NodeExit> {
    const ended = new Promise<Omit<NodeExit, 'lastError'>>((resolve) => {
      this.#child.once('exit', (code, signal) => {
        this.#hasExited = true;
        resolve({ code, signal });
      });
      this.#child.once('error', (error) => {
        this.#hasExited = true;
        this.#lastError = error.message;
        resolve({ code: null, signal: null });
      });
    });
    await this.#readLines(this.#child.stderr, log);
    await log.close();
    return { ...(await ended), lastError: this.#lastError };
  }

  async #readLines(stderr: Readable, log: LogFile): Promise<void> {
    for await (const line of createInterface({ input: stderr })) {
      // Ignore errors in writing the log file, because this loop must keep reading the node's output. If the
      // cause is a full disk, the node reports that itself.
      await log.append(`${line}\n`).catch(() => {});
      const { level, text } = readLogLine(line);
      if (level === 'error') this.#lastError = text;
      if (level !== 'info') this.#options.onWarning(text);
    }
  }
}

/**
 * Converts one of the node's JSON log lines to readable text. A line that is not JSON is treated as an error,
 * because the node prints such lines only when it crashes or fails early in start-up.
 */
function readLogLine(line: string): { readonly level: 'info' | 'warn' | 'error'; readonly text: string } {
  try {
    const {
      level,
      message,
      time: _time,
      node: _node,
      ...fields
    } = JSON.parse(line) as Record<string, unknown>;
    const ending = Object.entries(fields).map(([name, value]) => ` ${name}=${String(value)}`);
    const isWarningOrError = level === 'warn' || level === 'error';
    return { level: isWarningOrError ? level : 'info', text: `${String(message)}${ending.join('')}` };
  } catch {
    return { level: 'error', text: line.replace(/^shiplog: /, '') };
  }
}
