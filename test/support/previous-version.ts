/** The version before this one, out of the repository's own history. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { bundleSources } from './bundle-sources.ts';

const ROOT = resolve(import.meta.dirname, '../..');

export interface Release {
  readonly version: string;
  readonly commit: string;
}

/** The last release whose table has format 13. */
export const BEFORE_CHECKSUMS: Release = { version: '1.2.0', commit: '94bfe758' };

const RELEASE_HEADING = /^## (\d+\.\d+\.\d+) .*\(commit ([0-9a-f]{7,40})\)$/gm;

/** Returns the releases from 1.0.0 on, newest first. Their commits come from CHANGELOG.md, since a clone may lack tags. */
export function releases(): readonly Release[] {
  const changelog = readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8');
  return [...changelog.matchAll(RELEASE_HEADING)].map(([, version, commit]) => ({
    version: version!,
    commit: commit!,
  }));
}

/** False in a shallow clone, and where the sources came without git. */
export function isInHistory({ commit }: Release): boolean {
  try {
    execFileSync('git', ['-C', ROOT, 'cat-file', '-e', `${commit}^{tree}`], { stdio: 'ignore' });
    return true;
  } catch {
    return false;
  }
}

/**
 * Lays its sources out in a directory, and bundles them with the dependencies of this checkout.
 * @returns the path of its `bin/shiplog`.
 */
export function checkOut({ commit }: Release, directory: string): string {
  mkdirSync(directory, { recursive: true });
  const archive = execFileSync(
    'git',
    ['-C', ROOT, 'archive', commit, 'bin', 'lib', 'config', 'package.json'],
    { maxBuffer: 1 << 28 },
  );
  execFileSync('tar', ['-x', '-C', directory], { input: archive });
  // A package that only such a release needs has to stay a development dependency.
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  bundleSources(directory, directory);
  return join(directory, 'bin/shiplog');
}
