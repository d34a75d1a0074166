/** Another project's server as a child process of a test. */
import type { ChildProcess } from 'node:child_process';
import { TestProcess } from './test-process.ts';

const READY_WITHIN_MS = 120_000;
const POLL_INTERVAL_MS = 50;

export interface ServerProcessOptions {
  readonly command: readonly string[];
  /** The server gets these variables and `PATH`, so that no setting or credential of the user reaches it. */
  readonly variables?: Readonly<Record<string, string>>;
  /** Gets the new process, for a caller that must kill it even if the test is interrupted. */
  readonly onSpawn?: ((child: ChildProcess) => void) | undefined;
  /** Says whether the server is ready. A rejection counts as false. */
  readonly isReady: (output: string) => boolean | Promise<boolean>;
}

export class ServerProcess extends TestProcess {
  /** Resolves when the server is ready. */
  static async start({ command, variables, onSpawn, isReady }: ServerProcessOptions): Promise<ServerProcess> {
    const server = new ServerProcess(command, { env: { PATH: process.env['PATH'], ...variables } });
    onSpawn?.(server.child);
    await server.untilReady(isReady, { withinMs: READY_WITHIN_MS, intervalMs: POLL_INTERVAL_MS });
    return server;
  }
}
