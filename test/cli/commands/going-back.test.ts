import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readdir, rename, rm, utimes, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { Command } from 'commander';
import type { CatalogSummary } from '../../../lib/cli/archive/catalog-summary.ts';
import { addArchiveCommand } from '../../../lib/cli/commands/archive.ts';
import { addHistoryCommand } from '../../../lib/cli/commands/history.ts';
import { addRestoreCommand } from '../../../lib/cli/commands/restore.ts';
import { addUndoCommand } from '../../../lib/cli/commands/undo.ts';
import { exitCodeOf } from '../../../lib/cli/exit-codes.ts';
import { messageOf } from '../../../lib/base/errors.ts';
import { RESTORE_MARK_FILE } from '../../../lib/storage/directory/data-directory.ts';
import { HOUR_MS, ScriptedPrimary } from '../../archive/retention/scripted-primary.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { createTestContext } from '../test-context.ts';

interface Finished {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

describe('the commands that go back, with a real node and its archive', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  /** A copy of the node's archive, as it was right after the deletion. */
  let archive: string;
  let beforeDeletion: { readonly position: string; readonly time: string };
  let lastPosition: string;

  before(async () => {
    cluster = await TestCluster.create();
    const live = join(cluster.directory, 'live-archive');
    node = await cluster.start('primary', { archive: live, 'archive-interval-ms': 100 });
    await untilArchived();
    await node.set('order-1', 'new');
    await untilArchived();
    await node.set('order-2', 'paid');
    beforeDeletion = { position: await untilArchived(), time: new Date().toISOString() };
    await eventually(async () => new Date().toISOString() > beforeDeletion.time);
    await node.request('DELETE', '/keys?prefix=order-');
    await node.set('other', 'later');
    lastPosition = await untilArchived();
    // A node that is paused changes no file while the test copies them.
    node.signal('SIGSTOP');
    archive = await copyOf(live).finally(() => node.signal('SIGCONT'));
  });
  after(() => cluster.dispose());

  async function untilArchived(): Promise<string> {
    const { durable } = (await node.status()).positions;
    await eventually(async () => (await node.status()).archive?.position === durable);
    return durable;
  }

  async function newPath(): Promise<string> {
    return join(await mkdtemp(join(cluster.directory, 'case-')), 'new');
  }

  async function copyOf(directory: string): Promise<string> {
    const copy = await newPath();
    await cp(directory, copy, { recursive: true });
    return copy;
  }

  /** Returns a copy of the archive, and the paths of its log objects in their order. */
  async function archiveToDamage(): Promise<readonly [string, readonly string[]]> {
    const copy = await copyOf(archive);
    const entries = await readdir(copy, { recursive: true, withFileTypes: true });
    const files = entries
      .filter((entry) => entry.isFile())
      .map((entry) => join(entry.parentPath, entry.name));
    return [copy, files.filter((path) => relative(copy, path).includes('/log/')).toSorted()];
  }

  /** Runs a command in this process, and reports errors as main.ts does. */
  async function shiplog(args: readonly string[], { isInterrupted = false } = {}): Promise<Finished> {
    const context = createTestContext({ SHIPLOG_URL: node.url });
    const program = new Command('shiplog').exitOverride();
    const results = new PassThrough().on('data', (chunk) => context.terminal.write(String(chunk)));
    addUndoCommand(program, context);
    addHistoryCommand(program, context, results);
    addRestoreCommand(program, context);
    addArchiveCommand(program, context);
    if (isInterrupted) context.signal();
    await program.parseAsync(args, { from: 'user' }).catch((error: unknown) => {
      context.terminal.fail(messageOf(error));
      context.exitWith(exitCodeOf(error));
    });
    await context.environment.transport.close();
    return { code: context.exitCode ?? 0, ...context.said };
  }

  it('undo brings deleted keys back, and the command that it prints takes that back', async () => {
    const done = await shiplog(['undo', '--prefix', 'order-', '--to', beforeDeletion.time, '--yes']);
    expect(done.stderr).to.include('2 brought back');
    expect(await node.get('order-2')).to.equal('paid');

    const [, command] = /To take this undo back: shiplog (.*)/.exec(done.stderr)!;
    expect(await shiplog([...command!.split(' '), '--yes'])).to.include({ code: 0 });
    expect(await node.get('order-2')).to.equal(undefined);
    expect(await node.get('other')).to.equal('later');
  });

  it('history prints a time to which undo goes back', async () => {
    await node.set('color', 'red');
    const [, line] = (await shiplog(['history', 'color'])).stdout.split('\n');
    await node.set('color', 'blue');
    await shiplog(['undo', '--key', 'color', '--to', line!.split('\t')[0]!, '--yes']);
    expect(await node.get('color')).to.equal('red');
  });

  describe('archive list (slow)', () => {
    it('shows one range up to the last write, also for a relative path', async () => {
      const { code, stdout, stderr } = await shiplog(['archive', 'list', relative('.', archive)]);
      expect(code).to.equal(0);
      expect(stdout.split('\n').map((line) => line.split('\t').at(-1))).to.deep.equal([
        'last position',
        lastPosition,
        '',
      ]);
      expect(stderr).to.include('no gaps');
    });

    it('shows a missing log object as a gap', async () => {
      const [copy, log] = await archiveToDamage();
      await rm(log.at(1)!);
      expect((await shiplog(['archive', 'list', copy])).stderr).to.include('the log is missing after');
      const { stdout } = await shiplog(['archive', 'list', copy, '--json']);
      const { clusters } = JSON.parse(stdout) as { clusters: CatalogSummary[] };
      expect(clusters[0]!.gaps).to.have.length(1);
    });

    it('fails for a location without an archive, and for a cluster that is not there', async () => {
      const empty = await shiplog(['archive', 'list', await newPath()]);
      expect(empty.code).to.equal(1);
      expect(empty.stderr).to.include('holds no archive: give the location');
      expect((await shiplog(['archive', 'list', archive, '--cluster', 'x'])).stderr).to.include(
        'without --cluster',
      );
    });
  });

  describe('archive verify (slow)', () => {
    it('finds a sound archive sound, and leaves no files', async () => {
      const scratch = await mkdtemp(join(cluster.directory, 'scratch-'));
      const { code, stderr } = await shiplog(['archive', 'verify', archive, '--scratch-dir', scratch]);
      expect(code).to.equal(0);
      expect(stderr).to.include('is sound').and.include(lastPosition);
      expect(await readdir(scratch)).to.deep.equal([]);
    });

    it('removes the folder of a killed run', async () => {
      const scratch = await mkdtemp(join(cluster.directory, 'scratch-'));
      const leftover = await mkdtemp(join(scratch, `shiplog-verify-${2 ** 30}-`));
      await utimes(leftover, 0, 0);
      await shiplog(['archive', 'verify', archive, '--scratch-dir', scratch]);
      expect(await readdir(scratch)).to.deep.equal([]);
    });

    it('names a damaged object, and exits with 5', async () => {
      const [copy, log] = await archiveToDamage();
      await writeFile(log.at(-1)!, 'garbage');
      const { code, stderr } = await shiplog(['archive', 'verify', copy]);
      expect(code).to.equal(5);
      expect(stderr)
        .to.include(relative(copy, log.at(-1)!))
        .and.not.include('✓');
    });

    it('exits with 5 for a gap', async () => {
      const [copy, log] = await archiveToDamage();
      await rm(log.at(1)!);
      const { code, stdout } = await shiplog(['archive', 'verify', copy, '--json']);
      expect(code).to.equal(5);
      expect(JSON.parse(stdout)).to.include({ isSound: false });
    });

    it('says what to do if it can not use the scratch directory', async () => {
      const { code, stderr } = await shiplog([
        'archive',
        'verify',
        archive,
        '--scratch-dir',
        await newPath(),
      ]);
      expect(code).to.equal(1);
      expect(stderr).to.include('name another with --scratch-dir');
    });
  });

  describe('restore', () => {
    it('makes a directory on which a node has the keys of that time', async () => {
      const path = await newPath();
      const { stderr } = await shiplog(['restore', '--from', archive, '--at', beforeDeletion.time, path]);
      expect(stderr).to.include('2 keys as of').and.include(`shiplog serve --data-dir ${path}`);
      await rename(path, join(cluster.directory, 'restored'));
      const restored = await cluster.start('restored');
      expect(await restored.get('order-2')).to.equal('paid');
      expect(await restored.get('other')).to.equal(undefined);
    });

    it('restores the last write by default, and refuses to restore over it', async () => {
      const path = await newPath();
      const { stdout } = await shiplog(['restore', '--from', archive, path, '--json']);
      expect(JSON.parse(stdout)).to.include({ position: lastPosition, keys: 1 });
      expect(await shiplog(['restore', '--from', archive, path])).to.include({ code: 70 });
      expect((await shiplog(['restore', '--from', archive, path, '--dry-run'])).stderr).to.include(
        'not empty',
      );
    });

    it('names the position in a dry run, and writes nothing', async () => {
      const path = await newPath();
      const { stderr } = await shiplog([
        'restore',
        '--from',
        archive,
        '--at',
        beforeDeletion.time,
        '--dry-run',
        path,
      ]);
      expect(stderr).to.include(`(position ${beforeDeletion.position})`);
      expect(existsSync(path)).to.equal(false);
    });

    it('does not warn in a dry run of a directory that an interrupted restore has left (slow)', async () => {
      const path = await newPath();
      await mkdir(path);
      await writeFile(join(path, RESTORE_MARK_FILE), '');
      const { code, stderr } = await shiplog(['restore', '--from', archive, path, '--dry-run']);
      expect(code).to.equal(0);
      expect(stderr).not.to.include('not empty');
    });

    it('warns in a dry run if a clock was set back (slow)', async () => {
      const primary = await ScriptedPrimary.found();
      for (const jumpMs of [HOUR_MS, -HOUR_MS]) {
        primary.clock.jumpWall(jumpMs);
        primary.write();
      }
      const from = await newPath();
      for (const [name, body] of primary.store.objects) {
        await mkdir(dirname(join(from, name)), { recursive: true });
        await writeFile(join(from, name), body);
      }
      const at = new Date(primary.clock.wallMs()).toISOString();
      const { stderr } = await shiplog(['restore', '--from', from, '--at', at, '--dry-run', await newPath()]);
      expect(stderr).to.include('a clock was set back');
    });

    it('says what it can restore if the moment is too early', async () => {
      const { code, stderr } = await shiplog([
        'restore',
        '--from',
        archive,
        '--at',
        '1d ago',
        await newPath(),
      ]);
      expect(code).to.equal(1);
      expect(stderr).to.include('does not reach back').and.include('shiplog archive list file://');
    });

    it('stops at SIGTERM (slow)', async () => {
      const { code, stderr } = await shiplog(['restore', '--from', archive, await newPath()], {
        isInterrupted: true,
      });
      expect(code).to.equal(143);
      expect(stderr).to.include('run the command again');
    });
  });
});
