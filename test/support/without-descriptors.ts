import { execFileSync } from 'node:child_process';
import { closeSync, openSync, readFileSync, readdirSync } from 'node:fs';

/**
 * Calls `use` while this process can't open anything more; `takeAll` also takes what has become free since.
 * Needs `prlimit`.
 */
export async function withoutDescriptors(use: (takeAll: () => void) => Promise<void>): Promise<void> {
  const usual = /Max open files +(\d+)/.exec(readFileSync('/proc/self/limits', 'utf8'))![1]!;
  const limitTo = (count: number | string): unknown =>
    execFileSync('prlimit', ['--pid', String(process.pid), `--nofile=${count}:`]);
  const taken: number[] = [];
  const takeAll = (): void => {
    try {
      for (;;) taken.push(openSync('/dev/null', 'r'));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EMFILE') throw error;
    }
  };
  limitTo(readdirSync('/proc/self/fd').length + 20);
  try {
    takeAll();
    await use(takeAll);
  } finally {
    for (const descriptor of taken) closeSync(descriptor);
    limitTo(usual);
  }
}
