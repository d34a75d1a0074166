import type { Dirent } from 'node:fs';
import { lchown, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isMissing } from '../../env/system-error.ts';

/**
 * Does some work in a directory. What is new there belongs to whom the directory belongs to: a node could not
 * use what root has made among the data of its user.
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
    // Only root can, and has to.
    if ((error as NodeJS.ErrnoException).code !== 'EPERM') throw error;
  }
  if (entry.isDirectory()) for (const inner of await entriesIn(path)) await giveTo(owner, inner);
}

/** None where there is no such directory. */
async function entriesIn(directory: string): Promise<readonly Dirent[]> {
  try {
    return await readdir(directory, { withFileTypes: true });
  } catch (error) {
    if (isMissing(error)) return [];
    throw error;
  }
}
