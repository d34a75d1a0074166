/** Removes the temporary files and folders of commands that were killed. */
import { lstat, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';

/**
 * A temporary file counts as abandoned only after this time without a write. Its pid alone does not tell, because
 * the writer may run on another machine or in another container, and may be waiting for a slow node.
 */
export const ABANDONED_AFTER_MS = 3_600_000;

/**
 * Removes each entry of `directory` that `isTemporary` accepts, unless it was written after `untouchedSinceMs`.
 * It ignores errors, because the user may lack the permission to list the directory or to remove an entry.
 */
export async function removeLeftovers(
  directory: string,
  isTemporary: (name: string) => boolean,
  untouchedSinceMs: number,
): Promise<void> {
  const names = await readdir(directory).catch(() => []);
  for (const name of names.filter(isTemporary)) {
    await removeIfUntouched(join(directory, name), untouchedSinceMs).catch(() => {});
  }
}

/**
 * Returns true if the process whose pid is in a temporary name has ended. A name with `ownPid` is from an earlier
 * run, because a command gets the same pid in each new container.
 */
export function hasEnded(pid: string | undefined, ownPid: number): boolean {
  if (pid === undefined) return false;
  if (Number(pid) === ownPid) return true;
  try {
    return !process.kill(Number(pid), 0);
  } catch (error) {
    // EPERM means that the process exists, but belongs to another user.
    return (error as NodeJS.ErrnoException).code === 'ESRCH';
  }
}

async function removeIfUntouched(path: string, sinceMs: number): Promise<void> {
  const entry = await lstat(path);
  const isFolder = entry.isDirectory();
  // Another user could put links into their folder during its removal, and so direct it elsewhere.
  if (isFolder && entry.uid !== process.getuid?.()) return;
  const names = isFolder ? await readdir(path, { recursive: true }) : [];
  const contents = await Promise.all(names.map((name) => lstat(join(path, name))));
  if ([entry, ...contents].every(({ mtimeMs }) => mtimeMs < sinceMs)) await rm(path, { recursive: isFolder });
}
