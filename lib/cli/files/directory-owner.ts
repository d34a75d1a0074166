import type { Dirent } from 'node:fs';
import { lchown, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isMissing } from '../../env/system-error.ts';

/**
 * Runs `work`, then changes the owner of all new entries in `directory` to the directory's owner. Otherwise a
 * command run as root would leave files that the server's user account can't use.
 */
export async function withDirectoryOwner<Result>(
  directory: string,
  work: () => Promise<Result>,
): Promise<Result> {
  const before = new Set((await entriesIn(directory)).map(({ name }) => name));
  try {
    return await work();
  } finally {
    for (const entry of await entriesIn(directory)) {
      if (!before.has(entry.name)) await giveTo(await stat(directory), entry);
    }
  }
}

interface Owner {
  readonly uid: number;
  readonly gid: number;
}

async function giveTo(owner: Owner, entry: Dirent): Promise<void> {
  const path = join(entry.parentPath, entry.name);
  try {
    await lchown(path, owner.uid, owner.gid);
  } catch (error) {
    // Ignore EPERM, which means that this process is not root. The change of owner matters only for files
    // that root has created.
    if ((error as NodeJS.ErrnoException).code !== 'EPERM') throw error;
  }
  if (entry.isDirectory()) for (const inner of await entriesIn(path)) await giveTo(owner, inner);
}

/** Lists a directory. A missing directory counts as empty. */
async function entriesIn(directory: string): Promise<readonly Dirent[]> {
  try {
    return await readdir(directory, { withFileTypes: true });
  } catch (error) {
    if (isMissing(error)) return [];
    throw error;
  }
}
