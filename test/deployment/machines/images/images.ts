/** What the tests need from the network. Each part is built once, and again when its inputs change. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, globSync, mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { releases } from '../../../support/previous-version.ts';

const CACHE = join(import.meta.dirname, '../../../../node_modules/.cache/machines');

/** Returns the directory that guest.sh has filled. */
export function guestImage(): Promise<string> {
  return built('guest', { inputs: ['guest/**'] });
}

/** Returns the directory that container-base.sh has filled. */
export function containerBase(): Promise<string> {
  return built('container-base', { inputs: ['../../../../package-lock.json'] });
}

/** Returns the directory that release.sh has filled. */
export function previousRelease(): Promise<string> {
  return built('release', { args: [releases()[0]!.commit] });
}

interface Recipe {
  /** Patterns for the files that the script reads. */
  readonly inputs?: readonly string[];
  readonly args?: readonly string[];
}

async function built(name: string, { inputs = [], args = [] }: Recipe): Promise<string> {
  const script = `${name}.sh`;
  const hash = createHash('sha256').update(args.join());
  for (const entry of globSync([script, ...inputs], { cwd: import.meta.dirname, withFileTypes: true })) {
    if (entry.isFile()) hash.update(readFileSync(join(entry.parentPath, entry.name)));
  }
  const directory = join(CACHE, name, hash.digest('hex').slice(0, 16));
  if (existsSync(directory)) return directory;

  console.log(`Running ${script} …`);
  const partial = `${directory}.partial`;
  rmSync(join(CACHE, name), { recursive: true, force: true });
  mkdirSync(partial, { recursive: true });
  // An interrupted script must leave no mount behind, because the next run deletes its directory.
  const command = ['--mount', 'sh', join(import.meta.dirname, script), ...args];
  await promisify(execFile)('unshare', command, { cwd: partial });
  renameSync(partial, directory);
  return directory;
}
