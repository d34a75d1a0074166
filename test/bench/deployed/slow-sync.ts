/** Imitates a disk with slower syncs, such as a network volume, by preloading slow-sync.c into the servers. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Pair } from './pairs.ts';

export const SYNC_DELAY_MS = 1;
const LIBRARY = 'slow-sync.so';

/** Compiles the library into the directory, and returns the prefix for a command that is to load it. */
export function buildSlowSyncLauncher(directory: string): readonly string[] {
  const source = join(import.meta.dirname, 'slow-sync.c');
  const library = join(directory, LIBRARY);
  const flags = ['-shared', '-fPIC', '-O2', `-DSYNC_DELAY_MS=${SYNC_DELAY_MS}`];
  execFileSync('gcc', [...flags, '-o', library, source, '-ldl']);
  return ['env', `LD_PRELOAD=${library}`];
}

/** The loader only warns if it can't preload a library, and the server would then run at full speed. */
export function assertSlowSyncs({ label, pids }: Pair): void {
  if (!pids.every((pid) => readFileSync(`/proc/${pid}/maps`, 'utf8').includes(LIBRARY))) {
    throw new Error(
      `${label} has not loaded ${LIBRARY}: it must be linked dynamically, and able to read --dir`,
    );
  }
}
