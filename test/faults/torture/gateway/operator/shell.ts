/** Runs `shiplog` for the operator, judges how it ends, and keeps a record in `operator.log`. */
import { appendFileSync } from 'node:fs';

import { EXIT_CODES } from '../../../../../lib/cli/exit-codes.ts';
import { TestProcess } from '../../../../support/test-process.ts';
import { withCompileCache } from '../../rig/compile-cache.ts';
import { SHIPLOG } from '../../rig/spawn-node.ts';
import type { Workbench } from '../../rig/workbench.ts';
import type { Lane } from '../site/lane.ts';
import type { OperatorCommand } from './commands.ts';

const TIMEOUT_MS = 180_000;
const SHOWN_LENGTH_MAX = 600;
/** A fault of the cluster, or a client that was faster, can end a command for these reasons. */
const EXCUSED_CODES: ReadonlySet<number | null> = new Set(
  (
    [
      'failed',
      'notFound',
      'unreachable',
      'outcomeUnknown',
      'promotionRefused',
      'positionLost',
      'retryLater',
    ] as const
  ).map((reason) => EXIT_CODES[reason].code),
);
const DAMAGE = /damage|lacks? (\w+ )?pages?|internal/;

export interface RunOptions {
  /** True if the command needs no node, so that no fault excuses its failure. */
  readonly isOffline?: boolean;
  /** True if the command never ends by itself. It is then stopped after its first line. */
  readonly isEndless?: boolean;
  readonly variables?: NodeJS.ProcessEnv;
}

export class Shell {
  failureCount = 0;
  readonly #lane: Lane;
  readonly #workbench: Workbench;
  readonly #environment: NodeJS.ProcessEnv;

  constructor(lane: Lane, workbench: Workbench, tokenFile: string) {
    this.#lane = lane;
    this.#workbench = workbench;
    this.#environment = withCompileCache({
      ...process.env,
      SHIPLOG_TOKEN_FILE: tokenFile,
      TMPDIR: workbench.directory,
    });
  }

  /** Resolves with the standard output, or with undefined if the command has failed. */
  async run(
    command: OperatorCommand,
    args: readonly string[],
    options: RunOptions = {},
  ): Promise<string | undefined> {
    const { tally, stopping, closing } = this.#lane;
    closing.throwIfAborted();
    const startedAt = new Date().toISOString();
    const running = new TestProcess([...SHIPLOG, ...command.split(' '), ...args], {
      env: { ...this.#environment, ...options.variables },
      // An endless command waits for a write of the site, and none comes after the last round.
      signal: options.isEndless ? AbortSignal.any([stopping, closing]) : closing,
      timeout: TIMEOUT_MS,
      killSignal: 'SIGKILL',
    });
    this.#workbench.addProcess(running.child);
    if (options.isEndless) running.child.stdout!.once('data', () => running.signal('SIGKILL'));
    const code = await running.exited;
    closing.throwIfAborted();
    if (options.isEndless && stopping.aborted && running.stdout === '') return undefined;

    // The log of a restored directory is too short for `verify` to check every row.
    const isDone = options.isEndless
      ? running.stdout !== ''
      : code === 0 || code === EXIT_CODES.notChecked.code;
    const said = (isDone ? running.stderr : running.stderr || running.stdout).trim().slice(-SHOWN_LENGTH_MAX);
    const detail = `${args.join(' ')} ended with ${running.ending}: ${said}`;
    appendFileSync(this.#workbench.path('operator.log'), `${startedAt} ${command} ${detail}\n`);
    if (DAMAGE.test(running.stderr) || (!isDone && (options.isOffline || !EXCUSED_CODES.has(code)))) {
      tally.report({ kind: 'client-error', key: `shiplog ${command}`, detail });
    }
    if (!isDone) {
      this.failureCount += 1;
      return undefined;
    }
    tally.count(command);
    return running.stdout;
  }
}

/** Parses the output of a command that prints one JSON document a line. */
export function documentsOf<Document>(output: string | undefined): Document[] {
  const wholeLines = (output ?? '').split('\n').slice(0, -1);
  return wholeLines.map((line) => JSON.parse(line) as Document);
}
