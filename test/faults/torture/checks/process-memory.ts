import { readFileSync, writeFileSync } from 'node:fs';

/** The most resident memory that a process has had since a moment, as the kernel counts it. */
export class PeakMemory {
  readonly #pid: number;
  readonly #startBytes: number;

  private constructor(pid: number) {
    this.#pid = pid;
    // 5: forget the highest mark so far (man 5 proc).
    writeFileSync(`/proc/${pid}/clear_refs`, '5');
    this.#startBytes = memoryOf(pid, 'VmRSS');
  }

  static from(pid: number): PeakMemory {
    return new PeakMemory(pid);
  }

  get grownBytes(): number {
    return memoryOf(this.#pid, 'VmHWM') - this.#startBytes;
  }
}

/** Without what is mapped from files, which the system takes back when it wants to. */
export function ownBytes(pid: number): number {
  return memoryOf(pid, 'RssAnon');
}

function memoryOf(pid: number, field: 'VmHWM' | 'VmRSS' | 'RssAnon'): number {
  const kib = new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(
    readFileSync(`/proc/${pid}/status`, 'utf8'),
  )?.[1];
  if (kib === undefined) throw new Error(`/proc/${pid}/status does not tell ${field}`);
  return Number(kib) * 1024;
}
