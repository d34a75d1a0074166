/** Imitates a user's machine, which has Shiplog's git repository, npm and Node.js, but no C compiler. */
import { execFile } from 'node:child_process';
import { copyFile, mkdir, symlink, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
export const PROJECT = resolve(import.meta.dirname, '../..');
const NO_COMPILER = '#!/bin/sh\necho "there is no compiler here" >&2\nexit 127\n';

/** Makes a git repository of this checkout's files, with uncommitted changes but without the tests. */
export async function commitProjectTo(repository: string): Promise<void> {
  const listing = ['ls-files', '--cached', '--others', '--exclude-standard', '-z'];
  const files = (await run('git', listing, { cwd: PROJECT })).stdout.split('\0');
  for (const file of files.filter((name) => name !== '' && !name.startsWith('test/'))) {
    await mkdir(dirname(join(repository, file)), { recursive: true });
    await copyFile(join(PROJECT, file), join(repository, file));
  }
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost'];
  await run('git', ['init', '-q'], { cwd: repository });
  await run('git', ['add', '.'], { cwd: repository });
  await run('git', [...author, 'commit', '-qm', 'all'], { cwd: repository });
}

/**
 * Returns environment variables whose PATH has this checkout's Node.js, but none of its other tools.
 * The PATH begins with `DIRECTORY/no-compiler`, where this function writes C compilers that always fail.
 */
export async function userEnvironment(directory: string): Promise<NodeJS.ProcessEnv> {
  const programs = join(directory, 'no-compiler');
  await mkdir(programs);
  for (const name of ['make', 'gcc', 'g++', 'cc', 'c++']) {
    await writeFile(join(programs, name), NO_COMPILER, { mode: 0o755 });
  }
  await symlink(process.execPath, join(programs, 'node'));

  const path = process.env['PATH']!.split(':').filter((folder) => !folder.endsWith('node_modules/.bin'));
  const isKept = ([name]: [string, unknown]): boolean => !/^(SHIPLOG_|npm_|NODE_COMPILE_CACHE)/i.test(name);
  return {
    ...Object.fromEntries(Object.entries(process.env).filter(isKept)),
    PATH: [programs, ...path].join(':'),
    XDG_DATA_HOME: join(directory, 'share'),
  };
}
