/**
 * A disk that fails now and then: one system call of a node, the n-th of its kind, gets EIO or takes long.
 * strace does that to the process, and its log is the proof that it has happened.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { logDirectoryOf } from '../checks/final-check.ts';
import { attached, detached } from '../rig/strace.ts';
import type { Workbench } from '../rig/workbench.ts';

/** The log syncs with each of its writes. Those that make a segment grow are `pwritev`, which SQLite never calls. */
export const SYNC_CALLS = 'fdatasync,fsync,pwritev';
/** Files are written with an offset, sockets and pipes never are. */
const CALLS = {
  sync: SYNC_CALLS,
  write: 'pwrite64,pwritev,pwritev2',
  /** On a segment, this is the write of a group that fits into the allocated space. */
  overwrite: 'pwrite64',
  open: 'openat',
  rename: 'rename',
  read: 'pread64,preadv,preadv2',
} as const;
const EFFECTS = {
  error: 'error=EIO',
  delay: 'delay_enter=1500000',
  hang: 'delay_enter=60s',
  'late-EIO': 'delay_enter=1s:error=EIO',
  'late-ENOSPC': 'delay_enter=1s:error=ENOSPC',
  /** Freezes the whole process as soon as the call has returned. */
  stop: 'signal=SIGSTOP',
} as const;
const POLL_INTERVAL_MS = 5;

export type CallKind = keyof typeof CALLS;

export interface CallFault {
  readonly calls: CallKind;
  readonly effect: keyof typeof EFFECTS;
  /** strace counts for each thread. */
  readonly nth: number;
}

export class CallInjection {
  readonly #file: string;
  readonly #tracer: ChildProcess | undefined;

  private constructor(file: string, tracer: ChildProcess | undefined) {
    this.#file = file;
    this.#tracer = tracer;
  }

  /** Of a running process, from now on. */
  static async attach(
    pid: number,
    fault: CallFault,
    paths: readonly string[],
    workbench: Workbench,
  ): Promise<CallInjection> {
    const file = newFile(workbench);
    const tracer = spawn(
      'strace',
      ['-f', '-p', String(pid), ...argumentsOf(fault, file), ...paths.flatMap((path) => ['-P', path])],
      { stdio: ['ignore', 'ignore', 'pipe'] },
    );
    workbench.addProcess(tracer);
    await attached(tracer);
    return new CallInjection(file, tracer);
  }

  /**
   * Of a process that is going to be started by `launcher`, from its beginning.
   * @param paths calls that concern none of these files are not counted.
   */
  static prepare(
    fault: CallFault,
    paths: readonly string[],
    workbench: Workbench,
  ): { readonly launcher: readonly string[]; readonly injection: CallInjection } {
    const file = newFile(workbench);
    // -D: the node is our own child, and strace the one that nobody sees. With a filter in the kernel it is
    // fast, but then strace 6.1 sends no signals to a second thread.
    const launcher = [
      'strace',
      '-f',
      '-D',
      ...(fault.effect === 'stop' ? [] : ['--seccomp-bpf']),
      '-q',
      ...argumentsOf(fault, file),
      ...paths.flatMap((path) => ['-P', path]),
    ];
    return { launcher, injection: new CallInjection(file, undefined) };
  }

  /** The calls that were struck, as strace shows them. */
  get hits(): readonly string[] {
    if (!existsSync(this.#file)) return [];
    return readFileSync(this.#file, 'latin1')
      .split('\n')
      .filter((line) => /\((INJECTED|DELAYED)\)|--- SIGSTOP/.test(line));
  }

  /**
   * Resolves when a call was struck.
   * @throws Error when none is in that time.
   */
  async struck(timeoutMs: number): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs;
    while (this.hits.length === 0) {
      if (performance.now() > deadlineMs) throw new Error(`strace has struck no call within ${timeoutMs} ms`);
      await sleep(POLL_INTERVAL_MS);
    }
  }

  /** Lets the process go, if it still runs. */
  async detach(): Promise<void> {
    if (this.#tracer !== undefined) await detached(this.#tracer);
  }
}

/** The files of SQLite: with them as `paths`, its threads are struck and not the log's. */
export function databaseFilesOf(dataDirectory: string): readonly string[] {
  return ['', '-wal', '-shm', '-journal'].map((ending) =>
    join(dirname(logDirectoryOf(dataDirectory)), `store.sqlite${ending}`),
  );
}

function newFile(workbench: Workbench): string {
  const file = workbench.path('call-fault.log');
  rmSync(file, { force: true });
  return file;
}

function argumentsOf({ calls, effect, nth }: CallFault, file: string): readonly string[] {
  return [
    '-yy',
    '-s',
    '0',
    '-o',
    file,
    '-e',
    `trace=${CALLS[calls]}`,
    '-e',
    `inject=${CALLS[calls]}:${EFFECTS[effect]}:when=${nth}`,
  ];
}
