import { expect } from 'chai';
import type { ObjectStore } from '../../../lib/archive/object-store.ts';
import { DirectoryObjectStore } from '../../../lib/archive/stores/directory-object-store.ts';
import type { Disk } from '../../../lib/env/disk/disk.ts';
import type { Check } from '../../../lib/protocol/check-document.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';
import { MemoryObjectStore } from '../../support/memory-object-store.ts';
import { ArchivedCluster, type ArchiveSetup, statusOf } from '../upload/archived-cluster.ts';

/** With this interval, each probe is repeated after 12 s. */
const BRISK = { intervalMs: 200 };

describe("the archive's checks", () => {
  let cluster: ArchivedCluster;
  let store: MemoryObjectStore;

  beforeEach(() => {
    cluster = new ArchivedCluster();
    store = cluster.objectStore;
  });

  afterEach(() => cluster.stopAll());

  const checksOf = ({ node }: Machine): Check[] =>
    node.report.status().checks.filter(({ name }) => name.startsWith('archive'));
  const namesWith = (part: string): string[] => store.names().filter((name) => name.includes(part));

  function untilSound(machine: Machine): Promise<void> {
    return cluster.until(
      () => checksOf(machine).length > 0 && checksOf(machine).every(({ verdict }) => verdict === 'ok'),
    );
  }

  /** Waits until a check fails, and returns its cause. */
  async function failureOf(machine: Machine, name: string): Promise<string> {
    const find = () => checksOf(machine).find((check) => check.name === name && check.verdict === 'failed');
    await cluster.until(() => find() !== undefined);
    return find()!.cause!;
  }

  /** Starts a primary whose archive has 10 keys in a snapshot, and 10 in the log. */
  async function startPrimary(archive: ArchiveSetup = {}): Promise<Machine> {
    const a = cluster.machine('a');
    await a.start();
    await a.fill(10);
    await a.stop();
    a.archive = { ...BRISK, ...archive };
    await a.start();
    await untilSound(a);
    await a.fill(10, 'later');
    await cluster.untilArchived(a);
    return a;
  }

  describe('archive-restore', () => {
    const HARMS: Readonly<Record<string, (name: string) => unknown>> = {
      deleted: (name) => store.objects.delete(name),
      cold: (name) => store.cold.add(store.objects.get(name)!),
      damaged: (name) => store.objects.get(name)!.fill(0, 20, 40),
    };

    async function expectHealed(primary: Machine): Promise<void> {
      await untilSound(primary);
      expect(await cluster.restoredKeys()).to.have.length(20);
      expect(statusOf(primary)).to.include({ error: null, ageMs: 0 });
    }

    for (const [harm, apply] of Object.entries(HARMS)) {
      for (const kind of ['part', 'log']) {
        it(`fails for a ${harm} ${kind} object, until the primary has healed the archive`, async () => {
          const a = await startPrimary();
          namesWith(`/${kind}`).forEach(apply);
          expect(await failureOf(a, 'archive-restore')).to.include(kind);
          await expectHealed(a);
          expect(namesWith('/manifest')).to.have.length(2);
        });
      }

      for (const isRestarted of [false, true]) {
        it(`heals a snapshot that is all ${harm}${isRestarted ? ' at a start' : ''}, and claims no lost time`, async () => {
          const a = await startPrimary();
          const { snapshotAt } = statusOf(a);
          if (isRestarted) await a.stop();
          namesWith('/snapshots/').forEach(apply);
          if (isRestarted) await a.start();
          await cluster.until(() => ![null, snapshotAt].includes(statusOf(a).snapshotAt));
          await expectHealed(a);
          expect(statusOf(a).restorableSince).to.equal(statusOf(a).snapshotAt);
        });
      }
    }

    it('takes ever fewer snapshots for a store that spoils each one', async () => {
      const a = await startPrimary();
      store.onChange = () => namesWith('/part').forEach(HARMS['cold']!);
      await failureOf(a, 'archive-restore');
      await cluster.clock.advance(60_000);
      expect(namesWith('/manifest').length).to.be.within(3, 8);
      expect(statusOf(a).error).to.include('cold storage');
    });

    it('fails without a new snapshot while the store refuses to read', async () => {
      const a = await startPrimary();
      store.faultOf = ({ name }) => (name.includes('/part') ? 'refusing' : undefined);
      expect(await failureOf(a, 'archive-restore')).to.include('can not get');
      store.faultOf = () => undefined;
      await untilSound(a);
      expect(namesWith('/manifest')).to.have.length(1);
    });
  });

  describe('archive-access', () => {
    for (const refused of ['put', 'get', 'list', 'delete']) {
      it(`fails on a replica that may not ${refused}, and recovers`, async () => {
        const a = await startPrimary();
        store.faultOf = ({ caller, method }) =>
          caller === 'b' && method === refused ? 'refusing' : undefined;
        const b = await cluster.start('b', { follow: a.url });
        expect(await failureOf(b, 'archive-access')).to.include(`can not ${refused}`);
        store.faultOf = () => undefined;
        await untilSound(b);
        expect(namesWith(b.node.nodeId)).to.deep.equal([]);
      });
    }

    it('fails on a replica with another store under the same URL, and writes nothing there', async () => {
      const a = await startPrimary();
      const other = new MemoryObjectStore();
      const b = await cluster.start('b', { follow: a.url }, { store: other });
      expect(await failureOf(b, 'archive-access')).to.include('lacks what the primary has stored');
      expect(other.requestCount('put')).to.equal(0);
    });

    it('fails on a replica without an archive, until it has the same store under any URL', async () => {
      const b = cluster.machine('b', { follow: (await startPrimary()).url });
      await b.start();
      expect(await failureOf(b, 'archive-access')).to.include('this node has no archive');
      await b.stop();
      b.archive = { store: { ...store.connect('b', cluster.clock), url: 'memory://alias' } };
      await b.start();
      await untilSound(b);
    });

    it('asks no archive of a replica that never takes over', async () => {
      const b = cluster.machine('b', { follow: (await startPrimary()).url, neverTakesOver: true });
      await b.start();
      await cluster.clock.advance(3_000);
      expect(checksOf(b)).to.deep.equal([]);
    });

    it("is not tried before the arbiter has stored a record under the archive's name", async () => {
      const a = cluster.machine('a');
      const { url } = cluster.arbiter.connect('test', cluster.clock);
      const looksEmpty = async (): Promise<boolean> => a.node.report.status().failover!.record !== null;
      a.usesArbiter = true;
      a.archive = { intervalMs: 60_000, store: { ...store.connect('a', cluster.clock), url, looksEmpty } };
      cluster.arbiter.fault = 'read-only';
      await a.start();
      await cluster.clock.advance(3_000);
      expect(checksOf(a)[0]).to.include({ name: 'archive-access', verdict: 'unknown' });
      cluster.arbiter.fault = undefined;
      expect(await failureOf(a, 'archive-access')).to.include('a restore finds no archive');
    });

    const FLAWS: Readonly<Record<string, Partial<ObjectStore>>> = {
      'does not return': {
        get: async (name, signal) => (name.endsWith('/probe') ? null : store.get(name, signal)),
      },
      'does not list': {
        list: async (prefix, signal) => (prefix.includes('/probe') ? [] : store.list(prefix, signal)),
      },
      'a restore finds no archive': { looksEmpty: async () => true },
    };
    for (const [words, flaw] of Object.entries(FLAWS)) {
      it(`says "${words}" of a store with that flaw, while the uploads go on`, async () => {
        const a = await cluster.start('a', {}, { store: { ...store.connect('a', cluster.clock), ...flaw } });
        expect(await failureOf(a, 'archive-access')).to.include(words);
        await a.fill(3);
        await cluster.untilArchived(a);
      });
    }
  });

  describe('archive-upload, with a directory that is not mounted', () => {
    let share: MemoryDisk;
    let local: MemoryDisk;
    let mounted: MemoryDisk;

    beforeEach(() => {
      share = new MemoryDisk({ seed: 1 });
      local = new MemoryDisk({ seed: 2, fileMark: 'local' });
      mounted = share;
    });

    /** Returns the archive of a new process, on the disk that is `mounted` at each call. */
    function directory(path = '/backup'): ArchiveSetup {
      const disk = new Proxy(share, { get: (_, call: keyof Disk) => mounted[call].bind(mounted) });
      const { clock, random } = cluster;
      return { ...BRISK, store: new DirectoryObjectStore({ clock, random, disk }, path) };
    }

    async function restart(machine: Machine, path?: string): Promise<void> {
      await machine.stop();
      machine.archive = directory(path);
      await machine.start();
    }

    async function expectToWaitForMount(primary: Machine): Promise<void> {
      await primary.fill(3, 'unmounted');
      expect(await failureOf(primary, 'archive-upload')).to.include("Mount the archive's file system");
      await cluster.clock.advance(3_000);
      expect(await local.exists('/backup')).to.equal(false);
      mounted = share;
      await cluster.untilArchived(primary);
      await untilSound(primary);
      expect(statusOf(primary).gapCount).to.equal(0);
    }

    it('waits for a mount that goes while the node runs', async () => {
      const a = await startPrimary(directory());
      mounted = local;
      await expectToWaitForMount(a);
    });

    it('waits for the mount after a restart', async () => {
      const a = await startPrimary(directory());
      mounted = local;
      await restart(a);
      await expectToWaitForMount(a);
    });

    it('waits after a failover to a replica that has never seen the mount', async () => {
      const a = await startPrimary(directory());
      mounted = local;
      const b = await cluster.start('b', { follow: a.url }, directory());
      expect(await failureOf(b, 'archive-access')).to.include('is missing');
      a.losePower();
      await restart(b);
      await cluster.clock.advance(4_000);
      // A replica that has restarted can't tell what the primary acknowledged meanwhile.
      await cluster.promote(b, { force: true, acceptLoss: 'unknown' });
      await expectToWaitForMount(b);
    });

    it('begins anew once an operator has created the folder that it names', async () => {
      const a = await startPrimary(directory());
      mounted = local;
      const [, folder] = /create (\S+)/.exec(await failureOf(a, 'archive-upload'))!;
      await local.makeDirectory(folder!);
      await cluster.clock.advance(5_000);
      await untilSound(a);
      expect(await local.list(`${folder}/snapshots`)).to.have.length(1);
    });

    it('writes nothing into an empty mount point, also after a restart', async () => {
      const a = await startPrimary(directory());
      await local.makeDirectory('/backup');
      mounted = local;
      await restart(a);
      await a.fill(3, 'unmounted');
      expect(await failureOf(a, 'archive-upload')).to.include("Mount the archive's file system");
      expect(await local.list('/backup')).to.deep.equal([]);
    });

    for (const isRunning of [true, false]) {
      it(`begins anew in a directory that was emptied while the node ${isRunning ? 'ran' : 'was down'}`, async () => {
        const a = await startPrimary(directory());
        const folder = `/backup/${a.node.clusterId}`;
        await cluster.clock.advance(1_000);
        if (!isRunning) await a.stop();
        for (const name of await share.list('/backup')) await share.remove(`/backup/${name}`);
        if (!isRunning) {
          a.archive = directory();
          await a.start();
        }
        await a.fill(3, 'emptied');
        await cluster.clock.advance(5_000);
        await untilSound(a);
        expect(await share.list(`${folder}/snapshots`)).to.have.length(1);
      });
    }

    it('begins anew under another URL', async () => {
      const a = await startPrimary(directory());
      await restart(a, '/other');
      await untilSound(a);
      expect(await share.list('/other')).to.include(a.node.clusterId);
    });
  });

  it('raise no alarm during writes, retention and switchovers', async () => {
    const setup = { ...BRISK, retentionMs: 7_000 };
    const a = await startPrimary(setup);
    const b = await cluster.start('b', { follow: a.url }, setup);
    const alarms: unknown[] = [];
    store.latencyMsOf = () => {
      for (const machine of [a, b]) {
        const { archive } = machine.node.report.status();
        alarms.push(...checksOf(machine).filter(({ verdict }) => verdict === 'failed'));
        if (archive?.isListed === true && (archive.position === null || archive.gapCount > 0)) {
          alarms.push(archive);
        }
      }
      return 1 + cluster.random.below(60);
    };
    for (const primary of [b, a]) {
      await cluster.promote(primary);
      for (let round = 0; round < 40; round += 1) {
        await primary.fill(2);
        await cluster.clock.advance(350);
      }
      await untilSound(primary);
    }
    store.latencyMsOf = () => 2;
    expect(alarms).to.deep.equal([]);
  });
});
