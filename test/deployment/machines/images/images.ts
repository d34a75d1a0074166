/** What the tests need from the network. Each part is built once, and again when its inputs change. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, globSync, mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import manifest from '../../../../package.json' with { type: 'json' };
import { releases } from '../../../support/previous-version.ts';

const CACHE = join(import.meta.dirname, '../../../../node_modules/.cache/machines');

/** Returns the directory that guest.sh has filled. */
export function guestImage(): Promise<string> {
  return built('guest', { inputs: ['guest/**'] });
}

/** Returns the directory that container-base.sh has filled. */
export function containerBase(): Promise<string> {
  return built('container-base', {
    inputs: ['../../../../package-lock.json'],
    args: [releases()[0]!.commit],
  });
}

/** Returns the directory that release.sh has filled. */
export function previousRelease(): Promise<string> {
  return built('release', { args: [releases()[0]!.commit] });
}

/** Returns the directory that kubernetes.sh has filled. */
export function kubernetesPrograms(): Promise<string> {
  return built('kubernetes', {});
}

/** The checkout may still have the version of the previous release, so its image needs another tag. */
export const CHECKOUT_TAG = `${manifest.version}-checkout`;

/** Returns the directory that kubernetes-disk.sh has filled. */
export async function kubernetesDisk(): Promise<string> {
  const { commit, version } = releases()[0]!;
  const images = [version, CHECKOUT_TAG].map((tag) => `registry.example.com/shiplog:${tag}`);
  return built('kubernetes-disk', {
    inputs: ['../../../../{bin,lib,config/docker}/**'],
    args: [await containerBase(), await kubernetesPrograms(), commit, ...images],
  });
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
