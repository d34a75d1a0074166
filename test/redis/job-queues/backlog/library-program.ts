/**
 * A program that makes one job library's calls, in a database of its own.
 *
 * The program takes `PORT DATABASE`, and reads lines of `CALL NUMBER`. It answers each with `= JSON`, or with `! REASON`.
 * Every program has these calls:
 * - `pile SIZE` piles up so many jobs, in equal shares of the library's states. Each job has a number of its own.
 * - `count` returns the number of jobs in each state.
 * - `send NUMBER` enqueues one job.
 * - `work COUNT` runs a worker until it has run at least so many jobs, and returns their numbers. Each tenth job fails.
 */
import { TestProcess } from '../../../support/test-process.ts';

const CALL_TIMEOUT_MS = 1_200_000;

export class LibraryProgram implements AsyncDisposable {
  readonly #process: TestProcess;

  constructor(command: readonly string[], port: number, database: number) {
    const options = { cwd: import.meta.dirname, stdio: 'pipe' } as const;
    this.#process = new TestProcess([...command, String(port), String(database)], options);
    this.#process.child.stdin!.on('error', () => {});
  }

  /** Returns the error replies that the library has logged, because libraries hide many from their callers. */
  get loggedRefusals(): string[] {
    return this.#process.stderr.match(/.*(\bERR\b|TRYAGAIN|disk-full|quota-exceeded).*/g) ?? [];
  }

  /** @throws Error with the library's reason. */
  async call(name: string, number = 0): Promise<unknown> {
    const program = this.#process;
    const start = program.stdout.length;
    const answer = (): RegExpExecArray | null => /^([=!]) (.*)\n/m.exec(program.stdout.slice(start));
    program.child.stdin!.write(`${name} ${number}\n`);
    await program.untilReady(() => answer() !== null, { withinMs: CALL_TIMEOUT_MS, intervalMs: 10 });
    const [, sign, text] = answer()!;
    if (sign === '!') throw new Error(`${name}: ${text}`);
    return JSON.parse(text!);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#process.kill();
  }
}
