/** Runs `shiplog init` in this process, on a temporary directory. */
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { Command } from 'commander';
import { addInitCommand } from '../../../lib/cli/commands/init.ts';
import { type TestContext, createTestContext } from '../test-context.ts';

export const PROJECT = join(import.meta.dirname, '../../..');

export class InitFolder {
  /** Tests keep their own files in this directory, which also holds the cluster's folder. */
  readonly scratch = mkdtempSync(join(tmpdir(), 'shiplog-init-'));
  variables: Readonly<Record<string, string>> = {};
  /** The command's clock is so far ahead. */
  daysAhead = 0;
  /** The command's own release. */
  version = '0.0.0';

  /** Returns what the command has printed. `--dir` comes last, unless `args` has it. */
  async init(...args: readonly string[]): Promise<TestContext['said']> {
    const context = createTestContext({ PATH: process.env['PATH']!, ...this.variables });
    const { environment } = context;
    const clock = { ...environment.clock, wallMs: () => Date.now() + this.daysAhead * 86_400_000 };
    const program = new Command('shiplog')
      .exitOverride()
      .configureOutput({ writeOut: (text) => context.terminal.write(text), writeErr: () => {} });
    addInitCommand(
      program,
      { ...context, version: this.version, environment: { ...environment, clock } },
      PROJECT,
    );
    const directory = args.includes('--dir') ? [] : ['--dir', this.path()];
    await program.parseAsync(['init', ...args, ...directory], { from: 'user' });
    return context.said;
  }

  path(name = ''): string {
    return join(this.scratch, 'cluster', name);
  }

  read(name: string): string {
    return readFileSync(this.path(name), 'utf8');
  }

  /** Returns the content of every file, by its path in the cluster's folder. */
  files(): Readonly<Record<string, string>> {
    const names = readdirSync(this.path(), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => relative(this.path(), join(entry.parentPath, entry.name)));
    return Object.fromEntries(names.map((name) => [name, this.read(name)]));
  }

  configuration(name: string): Readonly<Record<string, unknown>> {
    return JSON.parse(this.read(`${name}/${name}.json`)) as Record<string, unknown>;
  }

  /** Writes a copy of a machine's configuration that works without an installation, and returns its path. */
  runnableConfiguration(name: string): string {
    const text = this.read(`${name}/${name}.json`)
      .replaceAll('/etc/shiplog', this.path(name))
      .replace('/var/lib/shiplog', this.scratch);
    return this.userFile(`${name}.json`, text);
  }

  /** Writes a file beside the cluster's folder, and returns its path. */
  userFile(name: string, content: string | Uint8Array): string {
    writeFileSync(join(this.scratch, name), content);
    return join(this.scratch, name);
  }

  remove(): void {
    rmSync(this.scratch, { recursive: true, force: true });
  }
}
