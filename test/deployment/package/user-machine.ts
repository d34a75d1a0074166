/** Imitates a user's machine, which has Shiplog's git repository, npm and Node.js, but no C compiler. */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { copyFile, mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import packageJson from '../../../package.json' with { type: 'json' };
import { COMMANDS } from './manual-commands.ts';

const run = promisify(execFile);
export const PROJECT = resolve(import.meta.dirname, '../../..');
const TARBALL = `shiplog-${packageJson.version}.tgz`;
const NO_COMPILER = '#!/bin/sh\necho "there is no compiler here" >&2\nexit 127\n';

export class UserMachine {
  /** Holds everything of the machine, including the tarball. It exists from `setUp` until `remove`. */
  readonly directory = join(tmpdir(), `shiplog-package-${randomUUID()}`);
  /** The checkout that the manual's `git clone` command makes. */
  readonly checkout = join(this.directory, 'checkout');
  /** The prefix into which npm installs globally, unless a command names another. */
  readonly globalPrefix = join(this.directory, 'global');
  readonly #repository = join(this.directory, 'shiplog.git');
  /** A project that has installed the tarball and nothing else. */
  readonly #project = join(this.directory, 'project');
  /** Holds Node.js, and C compilers that always fail. */
  readonly #programs = join(this.directory, 'no-compiler');
  /** The PATH of these variables has this checkout's Node.js, but none of its other tools. */
  readonly environment: NodeJS.ProcessEnv = {
    ...inheritedVariables(),
    PATH: [this.#programs, ...systemPath()].join(':'),
    XDG_DATA_HOME: join(this.directory, 'share'),
    npm_config_prefix: this.globalPrefix,
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
    npm_config_fund: 'false',
  };

  /** Clones the repository, packs the checkout, and installs the tarball in an empty project. */
  async setUp(): Promise<void> {
    await mkdir(this.directory);
    await writePrograms(this.#programs);
    await commitProjectTo(this.#repository);

    // The clone command ends with `npm ci`, so these two make up the manual's `npm ci && npm pack`.
    await this.type(COMMANDS.clone, this.directory, this.checkout);
    await this.type('npm pack', this.checkout);
    await rename(join(this.checkout, TARBALL), join(this.directory, TARBALL));
    // A checkout has to run without the compiled files that packing leaves in it.
    await rm(join(this.checkout, 'dist'), { recursive: true });

    await mkdir(this.#project);
    await writeFile(join(this.#project, 'package.json'), '{"private":true}');
    await this.type(COMMANDS.tarballIntoProject, this.#project);
  }

  async remove(): Promise<void> {
    await rm(this.directory, { recursive: true, force: true });
  }

  /**
   * Runs a shell command, in which the manual's placeholders are replaced.
   * @param opt the directory that stands for /opt/shiplog.
   */
  async type(command: string, cwd = this.directory, opt = join(this.directory, 'opt')): Promise<void> {
    const line = command
      .replaceAll('https://YOUR-GIT-HOST/shiplog.git', `file://${this.#repository}`)
      .replaceAll('PATH/TO', this.directory)
      .replaceAll('VERSION', packageJson.version)
      .replaceAll('/opt/shiplog', opt);
    await run('sh', ['-c', line], { cwd, env: this.environment });
  }

  /** Copies the project with the installed tarball, which takes far less time than another installation. */
  async copyProjectTo(path: string): Promise<void> {
    await run('cp', ['-a', this.#project, path]);
  }
}

/** Makes a git repository of this checkout's files, with uncommitted changes but without the tests. */
async function commitProjectTo(repository: string): Promise<void> {
  const listing = ['ls-files', '--cached', '--others', '--exclude-standard', '-z'];
  const files = (await run('git', listing, { cwd: PROJECT })).stdout.split('\0');
  const isTest = (name: string): boolean => name.startsWith('test/') && !name.endsWith('.md');
  for (const file of files.filter((name) => name !== '' && !isTest(name))) {
    await mkdir(dirname(join(repository, file)), { recursive: true });
    await copyFile(join(PROJECT, file), join(repository, file));
  }
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost'];
  await run('git', ['init', '-q'], { cwd: repository });
  await run('git', ['add', '.'], { cwd: repository });
  await run('git', [...author, 'commit', '-qm', 'all'], { cwd: repository });
}

async function writePrograms(directory: string): Promise<void> {
  await mkdir(directory);
  for (const name of ['make', 'gcc', 'g++', 'cc', 'c++']) {
    await writeFile(join(directory, name), NO_COMPILER, { mode: 0o755 });
  }
  await symlink(process.execPath, join(directory, 'node'));
}

function systemPath(): readonly string[] {
  return process.env['PATH']!.split(':').filter((folder) => !folder.endsWith('node_modules/.bin'));
}

function inheritedVariables(): NodeJS.ProcessEnv {
  const isKept = ([name]: [string, unknown]): boolean => !/^(SHIPLOG_|npm_|NODE_COMPILE_CACHE)/i.test(name);
  return Object.fromEntries(Object.entries(process.env).filter(isKept));
}
