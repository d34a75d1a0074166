/** Processes of the bench: pinned to a core, and ended with it. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { TestProcess } from '../support/test-process.ts';

/** Servers have one core, all that measures them has another. */
export const SERVER_CORE = 0;
export const GENERATOR_CORE = 1;

export const CAN_PIN = availableParallelism() > 1 && isOnPath('taskset');

export function isOnPath(program: string): boolean {
  return spawnSync('sh', ['-c', 'command -v "$1"', 'sh', program]).status === 0;
}

const STOP_MS_MAX = 20_000;

export class BenchProcess extends TestProcess {
  /**
   * @param command program and arguments
   * @param core undefined = any
   */
  constructor(command: readonly string[], core: number | undefined, input: 'pipe' | 'ignore' = 'ignore') {
    const pinning = CAN_PIN && core !== undefined ? ['taskset', '--cpu-list', String(core)] : [];
    super([...pinning, ...command], { env: environment(), stdio: [input, 'pipe', 'pipe'] });
  }

  /**
   * Waits for `ready at URL`, or a node's `listens at URL`.
   * @throws Error with what the process said, if it ends first.
   */
  async readyUrl(): Promise<string> {
    return (await this.said(/(?:ready|listens) at (\S+)\n/))[1]!;
  }

  /**
   * Waits until standard output has it.
   * @throws Error with what the process said, if it ends first.
   */
  async said(pattern: RegExp): Promise<RegExpExecArray> {
    for (;;) {
      const match = pattern.exec(this.stdout);
      if (match !== null) return match;
      const more = await Promise.race([
        once(this.child.stdout!, 'data').then(() => true),
        this.exited.then(() => false),
      ]);
      if (!more) throw this.failure(`ended without saying ${pattern}`);
    }
  }

  /**
   * Waits for the end and for a line `RESULT {…}`.
   * @throws Error with what the process said.
   */
  async result<T>(): Promise<T> {
    const code = await this.exited;
    const line = /^RESULT (.*)$/m.exec(this.stdout)?.[1];
    if (code !== 0 || line === undefined) throw this.failure(`ended with ${this.ending} and no result`);
    return JSON.parse(line) as T;
  }

  /** Killed where it does not end by itself: no run may hang on its end. */
  override stop(): Promise<number | null> {
    const killTimer = setTimeout(() => this.signal('SIGKILL'), STOP_MS_MAX);
    return super.stop().finally(() => clearTimeout(killTimer));
  }
}

/** Nodes run with their defaults, whatever is set around the bench. */
function environment(): NodeJS.ProcessEnv {
  return Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^(SHIPLOG_|NODE_OPTIONS$|NOTIFY_SOCKET$)/.test(name)),
  );
}
