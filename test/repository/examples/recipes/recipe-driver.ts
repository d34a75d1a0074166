/**
 * Lets the same tests call the recipes for Python and Go. A driver in the recipe's language holds one client.
 * It reads commands as lines of JSON, and answers each with events and then a result or an error.
 */
import { type ChildProcessByStdio, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { promisify } from 'node:util';

const EXAMPLES = join(import.meta.dirname, '../../../../examples');

type CommandLine = readonly [program: string, ...args: string[]];

export interface Recipe {
  readonly tour: CommandLine;
  readonly driver: CommandLine;
}

/** Each function copies its recipe into `directory`, as a user would, and makes it ready to run. */
export const LANGUAGES = {
  async python3(directory: string): Promise<Recipe> {
    await copySources(directory, 'py');
    // The flags keep installed packages out, so the recipe has only the standard library.
    const python = ['python3', '-E', '-S'] as const;
    return {
      tour: [...python, join(directory, 'shiplog.py')],
      driver: [...python, join(directory, 'driver.py')],
    };
  },

  async go(directory: string): Promise<Recipe> {
    await copySources(directory, 'go');
    await promisify(execFile)('go', ['build', '-o', 'recipe', 'shiplog.go', 'driver.go'], {
      cwd: directory,
      env: { ...process.env, GOPROXY: 'off', GOTOOLCHAIN: 'local', GOCACHE: join(directory, 'go-cache') },
    });
    return { tour: [join(directory, 'recipe')], driver: [join(directory, 'recipe')] };
  },
};

async function copySources(directory: string, extension: string): Promise<void> {
  await copyFile(join(EXAMPLES, `shiplog.${extension}`), join(directory, `shiplog.${extension}`));
  await copyFile(join(import.meta.dirname, `driver.${extension}`), join(directory, `driver.${extension}`));
}

export interface ClientOptions {
  readonly urls: readonly string[];
  readonly token?: string;
  readonly timeoutMs?: number;
  readonly read?: string;
}

/** A write of one key, alone or in a batch. Only a batch has `check`. */
export interface Write {
  readonly call: 'setIf' | 'delete' | 'touch' | 'incr' | 'check';
  readonly key: string;
  readonly hex?: string;
  readonly ttlMs?: number;
  readonly windowMs?: number;
  readonly max?: number;
  readonly ifAbsent?: true;
  readonly ifPosition?: string;
}

/** A batch gives each increment's number, and each other operation's outcome. */
export type Command =
  | Write
  | { readonly call: 'batch'; readonly operations: readonly Write[] }
  | { readonly call: 'entry' | 'list'; readonly key: string; readonly read?: string }
  | { readonly call: 'getMany'; readonly keys: readonly string[]; readonly read?: string };

/** What the scenario needs of a client in any language. */
export interface Driver {
  /** Resolves to the result, or to `{ error: CODE }` with the error's `operation` and `retryAfterS`, if any. */
  run(command: Command): Promise<unknown>;
  kill(): Promise<void>;
}

export function failureOf(error: string, details: object = {}): object {
  return { error, ...Object.fromEntries(Object.entries(details).filter(([, value]) => value != null)) };
}

/** A key and its value in hexadecimal. A deleted key has null. */
export type Pair = readonly [key: string, hex: string | null];

export interface Batch {
  readonly position: string;
  readonly changes: readonly Pair[];
}

export type Fence = readonly [epoch: number, lsn: number];

export interface RunningCommand<Event> {
  readonly events: readonly Event[];
  /** Resolves to the command's result, or to `{ error: CODE }`. */
  readonly ended: Promise<unknown>;
}

export class RecipeDriver implements Driver {
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #exited: Promise<unknown>;
  readonly #commands: { events: unknown[]; end: (outcome: unknown) => void }[] = [];

  constructor({ driver: [program, ...args] }: Recipe, options: ClientOptions) {
    this.#child = spawn(program, [...args, JSON.stringify({ timeoutMs: 60_000, ...options })], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    this.#exited = once(this.#child, 'close');
    createInterface(this.#child.stdout).on('line', (line) => {
      const { id, event, error, details, result } = JSON.parse(line);
      const command = this.#commands[id]!;
      if (event === undefined) command.end(error === undefined ? result : failureOf(error, details));
      else command.events.push(event);
    });
  }

  run(command: Command): Promise<unknown> {
    return this.#start(command).ended;
  }

  call(call: 'get' | 'delete' | 'incr' | 'list', key: string): Promise<unknown> {
    return this.#start({ call, key }).ended;
  }

  set(key: string, hex: string, ttlMs?: number): Promise<unknown> {
    return this.#start({ call: 'set', key, hex, ttlMs }).ended;
  }

  watch(prefix: string, after?: string, read?: string): RunningCommand<Batch> {
    return this.#start({ call: 'watch', key: prefix, after, read });
  }

  /** Holds the lock until `release` is called or the lock is lost. The only event is the acquisition. */
  lock(key: string, ttlMs: number, waitMs = 120_000): RunningCommand<Fence> {
    return this.#start({ call: 'lock', key, ttlMs, waitMs });
  }

  release(): Promise<unknown> {
    return this.#start({ call: 'release' }).ended;
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  #start<Event>(command: object): RunningCommand<Event> {
    const events: Event[] = [];
    const { promise, resolve } = Promise.withResolvers<unknown>();
    const id = this.#commands.push({ events, end: resolve }) - 1;
    this.#child.stdin.write(`${JSON.stringify({ id, ...command })}\n`);
    return {
      events,
      ended: Promise.race([promise, this.#exited.then(() => ({ error: 'the driver exited' }))]),
    };
  }
}

export function changesOf(watch: RunningCommand<Batch>): readonly Pair[] {
  return watch.events.flatMap(({ changes }) => changes);
}

export function hexOf(text: string): string {
  return Buffer.from(text).toString('hex');
}
