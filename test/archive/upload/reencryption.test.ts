import { expect } from 'chai';
import { ReadBack } from '../../../lib/archive/checks/read-back.ts';
import { EncryptingStore } from '../../../lib/archive/encryption/encrypting-store.ts';
import { KeyFile } from '../../../lib/archive/encryption/key-file.ts';
import { findCatalog } from '../../../lib/archive/load-catalog.ts';
import type { ObjectStore } from '../../../lib/archive/object-store.ts';
import { ObjectChecker } from '../../../lib/archive/retention/object-checker.ts';
import { ObjectStoreError } from '../../../lib/archive/stores/object-store-error.ts';
import type { ArchiveTerm } from '../../../lib/archive/upload/archive-term.ts';
import { Reencryption } from '../../../lib/archive/upload/reencryption.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { RealRandom } from '../../../lib/env/real-environment.ts';
import { S3Error } from '../../../lib/s3/s3-bucket.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { MemoryObjectStore } from '../../support/memory-object-store.ts';
import { ArchivedLog, signal } from '../archived-log.ts';
import { FIRST, SECOND, idOf, withKeys } from '../encryption/test-keys.ts';

describe('a change of the key', () => {
  let clock: FakeClock;
  let log: ArchivedLog;
  let bucket: MemoryObjectStore;
  let names: string[];
  let keys: string;
  /** A locked bucket neither deletes nor overwrites. */
  let isLocked: boolean;
  let store: ObjectStore;
  let reencryption: Reencryption;
  let readBack: ReadBack;

  beforeEach(async () => {
    clock = new FakeClock();
    log = new ArchivedLog();
    log.writeThrough(9);
    await log.putSnapshot(3);
    log.putLog(4, 9);
    names = log.store.names();
    bucket = new MemoryObjectStore();
    for (const [name, body] of log.store.objects) await withKeys(bucket, FIRST).put(name, body, signal);
    bucket.requests.length = 0;
    keys = `${SECOND}\n${FIRST}`;
    isLocked = false;
    startTerm();
  });

  function startTerm(): void {
    const connection = bucket.connect('primary', clock);
    const refuse = () =>
      Promise.reject(new ObjectStoreError('locked', { cause: new S3Error('locked', 403, '') }));
    const lockable: ObjectStore = {
      ...connection,
      put: (name, body) =>
        isLocked && bucket.objects.has(name) ? refuse() : connection.put(name, body, signal),
      delete: (name) => (isLocked ? refuse() : connection.delete(name, signal)),
    };
    const keyFile = new KeyFile({ path: 'keys', read: () => Promise.resolve(keys) }, clock);
    store = new EncryptingStore(lockable, keyFile, { clock, random: new RealRandom() });
    const source = { clusterId: log.clusterId, logger: SILENT_LOGGER, environment: { clock } };
    const term = { archive: { store }, source, epoch: log.history.current, signal };
    readBack = new ReadBack(new ObjectChecker(store, clock, SILENT_LOGGER));
    reencryption = new Reencryption(term as unknown as ArchiveTerm, store.encryption!, () =>
      readBack.spendCredit(),
    );
  }

  async function runFor(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second += 1) {
      reencryption.startIfDue();
      await clock.advance(1_000);
    }
  }

  const namesUnder = (key: string): string[] =>
    bucket
      .names()
      .flatMap((name) => (name.includes(`.key-${idOf(key)}`) ? [name.replace(/\.key-.*/, '')] : []));
  const storedName = (name: string, key: string): string => bucket.names(`${name}.key-${idOf(key)}`)[0]!;
  const countOf = (method: string, name: string): number =>
    bucket.requests.filter((request) => request.method === method && request.name === name).length;

  it('spares the next audit, and only that one, the download of what it has just copied', async () => {
    await runFor(5);
    const catalog = await findCatalog(withKeys(bucket, SECOND), { signal });
    const logName = storedName(
      names.find((name) => name.includes('/log/'))!,
      SECOND,
    );
    const before = countOf('get', logName);
    for (const readCount of [0, 1]) {
      await clock.until(readBack.run(catalog, signal));
      expect(countOf('get', logName) - before).to.equal(readCount);
    }
  });

  it('deletes no original once a later primary uses the archive', async () => {
    // That primary has the keys in the other order, so it deletes each of this one's copies.
    bucket.onChange = ({ name }) => bucket.objects.delete(name.includes(idOf(SECOND)) ? name : '');
    log.beginEpoch(2);
    const epochName = log.store.names().find((name) => !names.includes(name))!;
    await withKeys(bucket, FIRST).put(epochName, log.store.objects.get(epochName)!, signal);
    await runFor(30);
    expect(namesUnder(FIRST)).to.include.members(names);
    expect(reencryption.error).to.include('a later primary');
  });

  it('deletes no original once the keys have changed places, because the copy then has its name', async () => {
    // Each request outlasts the time for which the key file is cached.
    bucket.latencyMsOf = () => 1_500;
    bucket.faultOf = ({ method }) => void (method === 'get' && (keys = `${FIRST}\n${SECOND}`));
    await runFor(60);
    expect(namesUnder(FIRST)).to.deep.equal(names);
  });

  describe('in a bucket with a lock', () => {
    beforeEach(() => void (isLocked = true));

    it('transfers each object once, frees the old key, and deletes the originals when it can', async () => {
      await runFor(600);
      for (const name of names) {
        const counts = [countOf('get', storedName(name, FIRST)), countOf('put', storedName(name, SECOND))];
        expect(counts, name).to.deep.equal([1, 1]);
      }
      expect(bucket.requestCount('get')).to.equal(2 * names.length);
      expect(bucket.requestCount('list')).to.be.below(20);
      expect([reencryption.error, reencryption.neededKeyIds]).to.deep.equal([undefined, [idOf(SECOND)]]);
      expect(reencryption.status()!.oldKeys).to.deep.equal([
        { id: idOf(FIRST), objectCount: names.length, isNeeded: false },
      ]);
      expect((await findCatalog(withKeys(bucket, SECOND), { signal })).spans[0]).to.include({
        throughLsn: 9,
      });

      isLocked = false;
      await runFor(700);
      expect([namesUnder(FIRST), namesUnder(SECOND)]).to.deep.equal([[], names]);
    });

    it('reads one object after a restart, and stores none', async () => {
      await runFor(5);
      bucket.requests.length = 0;
      startTerm();
      await runFor(60);
      expect([bucket.requestCount('get'), bucket.requestCount('put')]).to.deep.equal([1, 0]);
    });

    it('keeps an original whose copy was damaged meanwhile, and copies one again whose copy is lost', async () => {
      await runFor(5);
      const [lost, damaged] = names.slice(-2) as [string, string];
      bucket.objects.get(storedName(damaged, SECOND))![50]! ^= 1;
      startTerm();
      await runFor(1);
      bucket.objects.delete(storedName(lost, SECOND));
      isLocked = false;
      await runFor(30);
      expect([namesUnder(FIRST), namesUnder(SECOND)]).to.deep.equal([[damaged], names]);
      expect(reencryption.status()!.oldKeys[0]).to.include({ isNeeded: true });
    });

    it('copies an object again whose copy is lost between two attempts to delete the original', async () => {
      await runFor(20);
      bucket.objects.delete(storedName(names.at(-1)!, SECOND));
      isLocked = false;
      await runFor(30);
      expect([namesUnder(FIRST), namesUnder(SECOND)]).to.deep.equal([[], names]);
    });

    it('may store an object again, as the epoch after a restart, but not with another content', async () => {
      await runFor(5);
      const name = names[0]!;
      await clock.until(store.put(name, log.store.objects.get(name)!, signal));
      const refusal = await rejectionOf(clock.until(store.put(name, Buffer.from('other'), signal)));
      expect(refusal.message).to.equal('locked');
    });
  });

  it('lets retention remove no copy while its original stays', async () => {
    bucket.faultOf = ({ method, name }) =>
      method === 'delete' && name.includes(idOf(FIRST)) ? 'refusing' : undefined;
    await runFor(5);
    await rejectionOf(clock.until(store.delete(names[0]!, signal)));
    expect(namesUnder(SECOND)).to.deep.equal(names);
  });
});
