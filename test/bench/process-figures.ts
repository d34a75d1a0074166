/** What Linux says of a process: its processor time, its memory. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

/** Linux counts in hundredths of a second on every platform that Node runs on. */
const TICKS_PER_S = 100;

/** Returns the user and system time of all threads, and of child processes that have ended. */
export function cpuSeconds(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The name may hold spaces and brackets; behind it fields are counted from the third on.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const ticks = fields.slice(14 - 3, 18 - 3).reduce((sum, field) => sum + Number(field), 0);
  return ticks / TICKS_PER_S;
}

export function withChildren(pids: readonly number[]): readonly number[] {
  const { stdout } = spawnSync('pgrep', ['--parent', pids.join()], { encoding: 'utf8' });
  return [...pids, ...stdout.split('\n').filter(Boolean).map(Number)];
}

/** Returns the resident memory, of which a page that several processes share counts in part (PSS). */
export function proportionalBytes(pid: number): number {
  return 1_024 * Number(/^Pss:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))?.[1] ?? 0);
}

export interface MemoryFigures {
  readonly residentBytes: number;
  /** Without what is only a file's pages. */
  readonly anonymousBytes: number;
  /** The most that `residentBytes` ever was. */
  readonly residentBytesPeak: number;
}

/** @throws Error naming the line that is not there. */
export function memoryOf(pid: number): MemoryFigures {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  const bytesOf = (name: string): number => {
    const kib = new RegExp(`^${name}:\\s+(\\d+) kB$`, 'm').exec(status)?.[1];
    if (kib === undefined) throw new Error(`/proc/${pid}/status has no ${name}`);
    return Number(kib) * 1_024;
  };
  return {
    residentBytes: bytesOf('VmRSS'),
    anonymousBytes: bytesOf('RssAnon'),
    residentBytesPeak: bytesOf('VmHWM'),
  };
}

/**
 * Returns the bytes that the process, and its children that have ended, have caused to be written to disk.
 */
export function diskBytesWritten(pid: number): number {
  return ioFigureOf(pid, 'write_bytes');
}

/** Works like `diskBytesWritten`. Reads from the page cache don't count. */
export function diskBytesRead(pid: number): number {
  return ioFigureOf(pid, 'read_bytes');
}

function ioFigureOf(pid: number, name: string): number {
  const bytes = new RegExp(`^${name}: (\\d+)$`, 'm').exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1];
  if (bytes === undefined) throw new Error(`/proc/${pid}/io has no ${name}`);
  return Number(bytes);
}
