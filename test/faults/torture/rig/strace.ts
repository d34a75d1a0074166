/**
 * System calls of a process, as strace saw them, and the question that they answer: did every 200 leave only
 * after the sync that covers its write had returned? A write to a file that is open for data-synchronous
 * writes is a sync of its own.
 *
 * The order of the lines is evidence: strace holds a thread at the entry of a call until it has written
 * the line, and writes the line of a return after it. So a call whose entry stands below the return of
 * another one began after that had returned.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants, readFileSync } from 'node:fs';

import type { Finding } from '../checks/history-check.ts';
import { openFilesOf } from './open-files.ts';
import type { Workbench } from './workbench.ts';

const WRITE_CALLS: ReadonlySet<string> = new Set([
  'write',
  'writev',
  'pwrite64',
  'pwritev',
  'pwritev2',
  'sendto',
  'sendmsg',
]);
const SYNC_CALLS: ReadonlySet<string> = new Set(['fdatasync', 'fsync']);
/** A whole write group has to be seen: the key of the write that is looked for may stand at its end. */
const STRING_BYTES_MAX = 1_000_000;
const ATTACH_TIMEOUT_MS = 20_000;
const DETACH_TIMEOUT_MS = 5_000;

export interface TracedCall {
  readonly name: string;
  /** As strace prints them, with paths and addresses behind descriptors. */
  readonly args: string;
  /** Undefined where the call never returned. */
  readonly result: number | undefined;
  /** Lines of the trace, which is the order in which things happened. */
  readonly entryLine: number;
  readonly returnLine: number;
}

/** A write that was answered 200, and the position that the answer named. */
export interface AnsweredWrite {
  readonly key: string;
  readonly position: string;
}

export interface SyncOrder {
  readonly findings: readonly Finding[];
  /** Syncs of the log that succeeded. */
  readonly logSyncs: number;
}

/** Traces processes with all their threads, from the moment that this resolves. */
export class Strace {
  readonly #child: ChildProcess;
  readonly #file: string;
  /** What was open before, as strace would have shown it. */
  readonly #opened: string;

  private constructor(child: ChildProcess, file: string, opened: string) {
    this.#child = child;
    this.#file = file;
    this.#opened = opened;
  }

  /** @throws Error when strace can't trace it. */
  static async attach(pids: readonly number[], workbench: Workbench): Promise<Strace> {
    const file = workbench.path('strace.log');
    const calls = [...WRITE_CALLS, ...SYNC_CALLS, 'openat'].join(',');
    const args = [
      '-f',
      '-ttt',
      '-yy',
      '-s',
      String(STRING_BYTES_MAX),
      '-e',
      `trace=${calls}`,
      '-o',
      file,
      ...pids.flatMap((pid) => ['-p', String(pid)]),
    ];
    const child = spawn('strace', args, { stdio: ['ignore', 'ignore', 'pipe'] });
    workbench.addProcess(child);
    await attached(child, pids.length);
    return new Strace(child, file, pids.map(openCallsOf).join(''));
  }

  /**
   * Lets the process go.
   * @returns everything that it did.
   */
  async detach(): Promise<string> {
    await detached(this.#child);
    return this.#opened + readFileSync(this.#file, 'latin1');
  }
}

/** A call in a line for each file that a process has open for data-synchronous writes. */
function openCallsOf(pid: number): string {
  return openFilesOf(pid)
    .filter(({ flags }) => (flags & constants.O_DSYNC) !== 0)
    .map(
      ({ descriptor, target }) =>
        `${pid} 0.0 openat(AT_FDCWD, "${target}", O_RDWR|O_DSYNC) = ${descriptor}\n`,
    )
    .join('');
}

/** @param trace output of `strace -f -ttt -o`: a thread id, a time and a call in each line. */
export function parseTrace(trace: string): readonly TracedCall[] {
  const calls: TracedCall[] = [];
  const unfinished = new Map<
    string,
    { readonly name: string; readonly args: string; readonly entryLine: number }
  >();
  for (const [line, content] of trace.split('\n').entries()) {
    const [, thread, event] = /^(\d+) +\d+\.\d+ (.*)$/.exec(content) ?? [];
    if (thread === undefined || event === undefined || event.startsWith('---') || event.startsWith('+++')) {
      continue;
    }

    const resumed = /^<\.\.\. (\w+) resumed>/.exec(event);
    if (resumed !== null) {
      const begun = unfinished.get(thread);
      unfinished.delete(thread);
      // Without its beginning it was under way when strace attached.
      if (begun === undefined) continue;
      const { args, result } = splitResult(event.slice(resumed[0].length));
      calls.push({ ...begun, args: begun.args + args, result, returnLine: line });
      continue;
    }
    const name = /^\w+(?=\()/.exec(event)?.[0];
    if (name === undefined) continue;
    const rest = event.slice(name.length + 1);
    if (rest.endsWith('<unfinished ...>')) {
      unfinished.set(thread, { name, args: rest.slice(0, -'<unfinished ...>'.length), entryLine: line });
    } else {
      calls.push({ name, ...splitResult(rest), entryLine: line, returnLine: line });
    }
  }
  for (const begun of unfinished.values()) {
    calls.push({ ...begun, result: undefined, returnLine: Number.POSITIVE_INFINITY });
  }
  return calls.toSorted((a, b) => a.entryLine - b.entryLine);
}

/**
 * For each write: the call that put its frame into the log, the sync of that file if that was none, the
 * answer; in this order.
 */
export function checkSyncOrder(calls: readonly TracedCall[], writes: readonly AnsweredWrite[]): SyncOrder {
  const written = calls.filter((call) => WRITE_CALLS.has(call.name));
  const logWrites = written.filter((call) => isOnLog(call) && call.result !== undefined && call.result > 0);
  const answers = written.filter((call) => isOnSocket(call) && call.args.includes('HTTP/1.1 200'));
  const opened = calls.filter(({ name }) => name === 'openat');
  const isDataSync = (write: TracedCall): boolean => {
    const open = opened.findLast(
      (call) => call.result === Number.parseInt(write.args, 10) && call.returnLine < write.entryLine,
    );
    return open !== undefined && /\bO_DSYNC\b/.test(open.args);
  };
  const logSyncs = [
    ...logWrites.filter(isDataSync),
    ...calls.filter((call) => SYNC_CALLS.has(call.name) && isOnLog(call) && call.result === 0),
  ];

  const judge = ({ key, position }: AnsweredWrite): string | undefined => {
    const logWrite = logWrites.find((call) => call.args.includes(key));
    if (logWrite === undefined) return 'its frame was never seen on its way into the log';
    const answer = answers.find((call) => call.args.includes(`ETag: \\"${position}\\"`));
    if (answer === undefined) return `no 200 with the position ${position} was seen`;
    const sync = logSyncs.find(
      (call) =>
        call === logWrite || (fileOf(call) === fileOf(logWrite) && call.entryLine > logWrite.returnLine),
    );
    if (sync === undefined) return 'no sync came after its frame';
    if (sync.returnLine >= answer.entryLine) {
      return (
        `its 200 left (line ${answer.entryLine + 1} of the trace) before the sync had returned (line ` +
        `${sync.returnLine + 1})`
      );
    }
    return undefined;
  };
  const findings = writes.flatMap((write): Finding[] => {
    const detail = judge(write);
    return detail === undefined ? [] : [{ kind: 'unsynced', key: write.key, detail }];
  });
  return { findings, logSyncs: logSyncs.length };
}

/** Of a trace of several nodes, returns the calls on one node's files, and all calls on sockets. */
export function callsConcerning(calls: readonly TracedCall[], dataDirectory: string): readonly TracedCall[] {
  return calls.filter((call) => isOnSocket(call) || call.args.includes(`${dataDirectory}/`));
}

/** Counts the writes that the primary sent to a socket before its own write to the log had returned. */
export function countStreamedEarly(calls: readonly TracedCall[], writes: readonly AnsweredWrite[]): number {
  return writes.filter(({ key }) => {
    const carrying = calls.filter(({ args }) => args.includes(key));
    const sent = carrying.find(isOnSocket);
    const logged = carrying.find(isOnLog);
    return sent !== undefined && logged !== undefined && sent.entryLine < logged.returnLine;
  }).length;
}

export async function attached(child: ChildProcess, processCount = 1): Promise<void> {
  let said = '';
  await new Promise<void>((resolve, reject) => {
    const timer = setTimeout(
      () => reject(new Error(`strace did not attach within ${ATTACH_TIMEOUT_MS} ms: ${said}`)),
      ATTACH_TIMEOUT_MS,
    );
    const settle = (act: () => void): void => {
      clearTimeout(timer);
      act();
    };
    child.stderr!.setEncoding('utf8').on('data', (chunk: string) => {
      said += chunk;
      if (said.split('attached').length > processCount) settle(resolve);
    });
    child.once('error', (error) => settle(() => reject(error)));
    child.once('exit', (code) => settle(() => reject(new Error(`strace exited with ${code}: ${said}`))));
  });
}

/**
 * Ends strace, if it still runs, and lets the process go. Where that one is ending at the same moment, strace
 * 6.1 can wait for it for ever, and keeps it from being gone: killed, it lets go, too.
 */
export async function detached(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = once(child, 'exit');
  child.kill('SIGINT');
  const deadline = setTimeout(() => child.kill('SIGKILL'), DETACH_TIMEOUT_MS);
  await exited;
  clearTimeout(deadline);
}

function splitResult(rest: string): { readonly args: string; readonly result: number | undefined } {
  const at = rest.lastIndexOf(') = ');
  if (at === -1) return { args: rest, result: undefined };
  const result = Number.parseInt(rest.slice(at + ') = '.length), 10);
  return { args: rest.slice(0, at), result: Number.isNaN(result) ? undefined : result };
}

/** The first argument: `39</data/wal/00000000000000000001.wal>`. */
function fileOf(call: TracedCall): string {
  return /^\d+<[^>]*>/.exec(call.args)?.[0] ?? '';
}

/** A segment, by its name or the one that it has before its turn. SQLite's `-wal` is another file. */
function isOnLog(call: TracedCall): boolean {
  return /\.(wal|spare)>$/.test(fileOf(call));
}

function isOnSocket(call: TracedCall): boolean {
  return /^\d+<(TCP|socket)/.test(call.args);
}
