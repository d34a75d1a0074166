/** Reads from /proc which files a process has open. The process may close any of them meanwhile. */
import { readFileSync, readdirSync, readlinkSync } from 'node:fs';

export interface OpenFile {
  readonly descriptor: number;
  /** A path, or a name such as `socket:[123]`. */
  readonly target: string;
  /** The flags of the `open` call. */
  readonly flags: number;
}

/** @throws Error if the process has ended. */
export function openFilesOf(pid: number): OpenFile[] {
  return readdirSync(`/proc/${pid}/fd`).flatMap((descriptor) => {
    try {
      const target = readlinkSync(`/proc/${pid}/fd/${descriptor}`);
      const info = readFileSync(`/proc/${pid}/fdinfo/${descriptor}`, 'latin1');
      const flags = Number.parseInt(/^flags:\s*([0-7]+)/m.exec(info)?.[1] ?? '0', 8);
      return [{ descriptor: Number(descriptor), target, flags }];
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  });
}
