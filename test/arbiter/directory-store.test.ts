import { readdir, rm, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import type { Arbiter } from '../../lib/arbiter/arbiter.ts';
import { openArbiter } from '../../lib/arbiter/open-arbiter.ts';
import { DirectoryStore } from '../../lib/arbiter/stores/directory-store.ts';
import type { Disk } from '../../lib/env/disk/disk.ts';
import { RealDisk } from '../../lib/env/disk/real-disk.ts';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import { rejectionOf } from '../env/rejection.ts';
import { makeTemporaryDirectory } from '../env/temporary-directory.ts';
import { MemoryDisk } from '../support/memory-disk.ts';
import { NO_ABORT, arbiterSuite, openWith, swap } from './arbiter-suite.ts';

const CRASH_SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];

describe('a directory as the arbiter', () => {
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  const open = (name: string): Promise<Arbiter> => openWith({ arbiter: `file://${directory.path}/${name}` });

  before(async () => (directory = await makeTemporaryDirectory()));
  after(() => directory.remove());

  arbiterSuite({ open, remove: (name) => rm(`${directory.path}/${name}`, { recursive: true }) });

  for (const isFirst of [true, false]) {
    const kind = isFirst ? 'the first swap' : 'a later swap';

    it(`is not held up by a process that freezes at any step of ${kind}, and lets only one win`, async () => {
      const winners = new Set<string>();
      for (let step = 1; ; step += 1) {
        const name = `frozen-${isFirst}-${step}`;
        const other = await open(name);
        const version = isFirst ? null : await swap(other, null, 'old');
        const disk = freezingAt(step);
        const swapping = (await openOn(disk, `${directory.path}/${name}`)).compareAndSwap(
          version,
          'frozen',
          NO_ABORT,
        );
        if ((await Promise.race([disk.frozen, swapping])) !== 'frozen') break;

        const hasOtherWon = (await other.compareAndSwap(version, 'other', NO_ABORT)).kind === 'swapped';
        const stored = (await other.read(NO_ABORT))!;
        expect(stored.text).to.equal(hasOtherWon ? 'other' : 'frozen');
        winners.add(stored.text);
        await swap(other, stored.version, 'latest');
        disk.thaw();
        expect((await swapping).kind, `step ${step}`).to.equal(hasOtherWon ? 'conflict' : 'swapped');
        expect(await other.read(NO_ABORT)).to.include({ text: 'latest' });
        expect(await readdir(`${directory.path}/${name}`)).to.deep.equal(['record']);
        expect(await readdir(`${directory.path}/${name}/record`)).to.have.length(2);
      }
      expect([...winners]).to.have.members(['other', 'frozen']);
    });

    it(`survives a kill and a power cut at any step of ${kind}, with what a reader has seen`, async () => {
      const oldText = isFirst ? undefined : 'old';
      for (let step = 1, isComplete = false; !isComplete; step += 1) {
        let haltAt = Infinity;
        const disk = new MemoryDisk({
          seed: step,
          intercept: ({ index }) => (index === haltAt ? { kind: 'halt', effect: true } : undefined),
        });
        const arbiter = await openOn(disk, '/var/arbiter');
        const version = isFirst ? null : await swap(arbiter, null, 'old');
        haltAt = disk.callCount + step;
        isComplete = (await Promise.race([disk.halted, swap(arbiter, version, 'new')])) !== undefined;

        const afterKill = disk.kill({ intercept: () => undefined });
        const seen = await textOn(afterKill);
        for (const seed of CRASH_SEEDS) {
          const afterCut = await textOn(disk.crash({ seed }, { intercept: () => undefined }));
          expect(afterCut, `step ${step}`).to.be.oneOf(isComplete ? ['new'] : [oldText, 'new']);
          expect(await textOn(afterKill.crash({ seed })), `step ${step}, after a read`).to.equal(seen);
        }
      }
    });
  }

  it('gives up on a disk that hangs, and sends it no second call', async () => {
    const disk = freezingAt(1);
    const arbiter = await openOn(disk, `${directory.path}/hanging`);
    for (let attempt = 0; attempt < 3; attempt += 1) {
      expect((await rejectionOf(arbiter.read(AbortSignal.timeout(5)))).name).to.equal('TimeoutError');
    }
    expect(disk.callCount()).to.equal(1);
    disk.thaw();
    expect(await arbiter.read(NO_ABORT)).to.equal(null);
  });

  it('reports a backup that was copied over the directory, instead of choosing a text', async () => {
    const arbiter = await open('mixed');
    await swap(arbiter, null, 'first');
    await writeFile(`${directory.path}/mixed/record/current-0123`, '');
    expect((await rejectionOf(arbiter.read(NO_ABORT))).message).to.include('mixed/record is damaged');
  });

  it('only lists the entries that have not changed since it read them', async () => {
    const disk = freezingAt(Infinity);
    const store = new DirectoryStore({ ...createRealEnvironment(), disk }, `${directory.path}/polled`);
    const keys = ['record', 'probe'];
    for (const key of keys) {
      await store.put(key, key, null, NO_ABORT);
      await store.get(key, NO_ABORT);
    }
    const callsBefore = disk.callCount();
    for (const key of keys) expect(await store.get(key, NO_ABORT)).to.include({ text: key });
    expect(disk.callCount() - callsBefore).to.equal(keys.length);
  });

  it('reports a file in the place of the directory', async () => {
    await writeFile(`${directory.path}/file`, '');
    const error = await rejectionOf((await open('file')).verify(NO_ABORT));
    expect(error.message).to.include('there is a file where a directory is expected');
  });
});

function openOn(disk: Disk, path: string): Promise<Arbiter> {
  const environment = { ...createRealEnvironment(), disk };
  return openArbiter({ kind: 'directory', path }, { environment, variables: {}, credentialsFile: undefined });
}

async function textOn(disk: MemoryDisk): Promise<string | undefined> {
  return (await (await openOn(disk, '/var/arbiter')).read(NO_ABORT))?.text;
}

interface FreezingDisk extends Disk {
  readonly frozen: Promise<'frozen'>;
  readonly thaw: () => void;
  readonly callCount: () => number;
}

/** Returns the real disk, whose call with this number waits for `thaw`. */
function freezingAt(step: number): FreezingDisk {
  const frozen = Promise.withResolvers<'frozen'>();
  const thawed = Promise.withResolvers<void>();
  const real = new RealDisk();
  const disk = new RealDisk();
  let callCount = 0;
  for (const name of ['open', 'list', 'makeDirectory', 'remove', 'rename', 'syncDirectory'] as const) {
    const call = async (...args: unknown[]): Promise<unknown> => {
      callCount += 1;
      if (callCount === step) {
        frozen.resolve('frozen');
        await thawed.promise;
      }
      return Reflect.apply(real[name], real, args);
    };
    Object.assign(disk, { [name]: call });
  }
  return Object.assign(disk, { frozen: frozen.promise, thaw: thawed.resolve, callCount: () => callCount });
}
