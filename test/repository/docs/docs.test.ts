import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { expect } from 'chai';
import { bundleSources } from '../../support/bundle-sources.ts';
import { IS_BUNDLED } from '../../support/program.ts';
import { requires } from '../../support/requires.ts';
import { ConsoleExample } from './console-example.ts';
import { type TypedLine, TypingShell } from './typing-shell.ts';

/**
 * The manual, typed by a new user: every line of the blocks fenced `sh`, from top to bottom, the README
 * first, then each page of docs/, in a copy of the project with nothing but what git tracks. A page has a
 * shell of its own, and the cluster that `npm start` in the README has started. `# → text` behind a line is
 * its whole output. Blocks fenced `console` are typed too, unless `ConsoleExample` finds a reason not to.
 * An example with `npm start` replaces the README's cluster by a new one, so the pages with one come last.
 */
const PROJECT = resolve(import.meta.dirname, '../../..');
const PAGES = ['README.md', ...globSync('docs/**/*.md', { cwd: PROJECT }).toSorted()].map((name) => {
  const text = readFileSync(join(PROJECT, name), 'utf8');
  const blocks = [...text.matchAll(/^```(\w*)\n([\s\S]*?)^```$/gm)].map(([, language, code]) => ({
    language: language!,
    code: code!,
  }));
  return { name, text, blocks };
});
const README = PAGES[0]!;
const README_LINES = README.blocks.flatMap(({ language, code }) => (language === 'sh' ? linesOf(code) : []));

describe('the manual', () => {
  let directory: string;
  let cluster: ChildProcess | undefined;
  /** `npm start` prints the primary's process id, for which an example says PID. */
  let primaryPid: string | undefined;

  before(() => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-manual-'));
    const files = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', '-z'], {
      cwd: PROJECT,
      encoding: 'utf8',
    });
    for (const file of files.split('\0').filter((name) => name !== '' && !name.startsWith('test/'))) {
      mkdirSync(dirname(join(directory, file)), { recursive: true });
      cpSync(join(PROJECT, file), join(directory, file));
    }
    symlinkSync(join(PROJECT, 'node_modules'), join(directory, 'node_modules'));
  });

  after(async () => {
    await stopCluster();
    rmSync(directory, { recursive: true, force: true });
  });

  it('opens with the two commands and the basic calls', () => {
    expect(README_LINES[0]).to.match(/^npm start\b/);
    expect(README.text).to.match(/^```console\n\$ npm test\b/m);
    expect(README_LINES.length).to.be.greaterThan(4);
  });

  it('has the directory data/ in a fresh clone, since examples write into it', () => {
    expect(existsSync(join(directory, 'data/.gitignore'))).to.equal(true);
  });

  it('writes git URLs as a placeholder that nobody takes for an address', () => {
    const hosts = PAGES.flatMap(({ text }) => [...text.matchAll(/https:\/\/(\S+)\/shiplog\.git/g)]);
    expect(new Set(hosts.map(([, host]) => host))).to.deep.equal(new Set(['YOUR-GIT-HOST']));
  });

  it('gives contributors the apt line that CI runs', () => {
    const [, packages] = /^apt-get install -y --no-install-recommends (.+)$/m.exec(
      readFileSync(join(PROJECT, '.ci/run'), 'utf8'),
    )!;
    expect(readFileSync(join(PROJECT, 'CONTRIBUTING.md'), 'utf8')).to.include(
      `apt-get install -y --no-install-recommends ${packages}`,
    );
  });

  it('fences its blocks only with known languages, so that no misspelt one goes untyped', () => {
    const known = ['sh', 'console', 'json', 'nginx', 'yaml', 'js', 'ts', ''];
    const blocks = PAGES.flatMap((page) => page.blocks);
    expect(blocks.filter(({ language }) => !known.includes(language))).to.deep.equal([]);
  });

  const startingPages = PAGES.filter((page) => page !== README && /^\$ npm start/m.test(page.text));
  for (const { name, blocks } of [
    ...PAGES.filter((page) => !startingPages.includes(page)),
    ...startingPages,
  ]) {
    describe(name === README.name ? `${name}, typed` : `${name}, typed (slow)`, () => {
      let shell: TypingShell;
      before(async function () {
        shell = new TypingShell(directory);
        requires(this, 'curl');
        if (name === README.name) return;
        await ensureCluster(shell);
        bundleOnce();
      });
      after(() => shell.end());

      for (const { language, code } of blocks) {
        if (language === 'sh') {
          for (const line of linesOf(code)) it(`runs ${parseLine(line).command}`, () => type(shell, line));
        }
        if (language !== 'console') continue;
        const example = new ConsoleExample(code);
        if (example.reasonNotToType !== undefined) continue;
        it(`runs the example ${example.commands[0]} (slow)`, async function () {
          if (code.includes('valkey-cli')) requires(this, 'valkey-server');
          await ensureCluster(shell);
          await example.typeWith(async (command) => {
            const { stdout, stderr } = await run(shell, command.replace(/\bPID\b/, primaryPid ?? 'PID'));
            return stdout + stderr;
          });
        });
      }
    });
  }

  /** The README's lines always run from the sources. In a run of many files, the other pages get a bundle. */
  function bundleOnce(): void {
    if (IS_BUNDLED && !existsSync(join(directory, 'lib/cli/main.cjs'))) bundleSources(directory, directory);
  }

  /** A run that leaves out the README's lines still needs their cluster and their keys. */
  async function ensureCluster(shell: TypingShell): Promise<void> {
    if (cluster !== undefined) return;
    for (const line of README_LINES) await type(shell, line);
  }

  async function type(shell: TypingShell, line: string): Promise<void> {
    const { command, expected } = parseLine(line);
    const { stdout } = await run(shell, command);
    if (expected !== undefined) expect(stdout).to.equal(expected);
  }

  async function run(shell: TypingShell, command: string): Promise<TypedLine> {
    if (command.startsWith('npm start')) return await replaceCluster(command);
    const typed = await shell.type(command, 30_000);
    expect(typed.code, typed.stderr).to.equal(0);
    return typed;
  }

  async function replaceCluster(command: string): Promise<TypedLine> {
    await stopCluster();
    for (const path of globSync('data/*', { cwd: directory })) {
      rmSync(join(directory, path), { recursive: true });
    }
    cluster = startCluster(directory, command);
    const stdout = await ready(cluster);
    primaryPid = /kill -9 (\d+)/.exec(stdout)?.[1];
    return { stdout, stderr: '', code: 0 };
  }

  async function stopCluster(): Promise<void> {
    if (cluster?.pid !== undefined && cluster.exitCode === null && cluster.signalCode === null) {
      // npm exits before the nodes have made their last upload. The output closes only when they have ended.
      const ended = new Promise((done) => cluster!.once('close', done));
      process.kill(-cluster.pid, 'SIGTERM');
      await ended;
    }
  }
});

function linesOf(code: string): readonly string[] {
  return code.split('\n').filter((line) => line.trim() !== '');
}

function parseLine(line: string): { readonly command: string; readonly expected: string | undefined } {
  const [, command, expected] = /^(.*?)(?:\s+# (?:→ (.*)|.*))?$/.exec(line)!;
  return { command: command!, expected };
}

function startCluster(directory: string, command: string): ChildProcess {
  // A process group of its own, as under a terminal: Ctrl-C goes to all of it.
  return spawn('sh', ['-c', command], { cwd: directory, stdio: ['ignore', 'pipe', 'pipe'], detached: true });
}

function ready(cluster: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    let output = '';
    const onData = (data: Buffer): void => {
      output += data.toString();
      if (output.includes('are ready')) resolve(output);
    };
    cluster.stdout!.on('data', onData);
    cluster.stderr!.on('data', onData);
    cluster.once('exit', (code) => reject(new Error(`npm start ended with ${code}: ${output}`)));
  });
}
