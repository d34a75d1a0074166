import { expect } from 'chai';
import { markName } from '../../../lib/archive/format/object-names.ts';
import { parsePosition } from '../../../lib/protocol/position.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { checkOf } from '../../node/checks/verdicts.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { ArchivedCluster, SHORT_LOG, statusOf } from '../upload/archived-cluster.ts';
import { FIRST, SECOND, WRONG, idOf, withKeys } from './test-keys.ts';

describe('an encrypted archive', function () {
  this.timeout(120_000);
  let cluster: ArchivedCluster;
  let keyCount: number;

  beforeEach(() => {
    keyCount = 0;
    cluster = new ArchivedCluster();
    readWith(FIRST);
  });
  afterEach(() => cluster.stopAll());

  const readWith = (...lines: string[]): void =>
    void (cluster.reader = withKeys(cluster.objectStore, ...lines));
  const objects = (): Map<string, Buffer> => cluster.objectStore.objects;
  const logNames = (): string[] => cluster.objectStore.names().filter((name) => name.includes('/log/'));
  const changesBy = ({ name }: Machine): unknown[] =>
    cluster.objectStore.requests.filter(
      ({ caller, method }) => caller === name && ['put', 'delete'].includes(method),
    );
  const untilFailing = (machine: Machine, check: string): Promise<void> =>
    cluster.until(() => checkOf(machine, check)?.verdict === 'failed');

  async function write(primary: Machine): Promise<void> {
    keyCount += 1;
    await cluster.clock.until(primary.put(`secret ${keyCount}`, 'token'));
  }

  /** Puts one write into a log object of its own, and returns its moment. */
  async function archiveWrite(primary: Machine) {
    await write(primary);
    await cluster.untilArchived(primary);
    return { kind: 'position', position: parsePosition(statusOf(primary).position!)! } as const;
  }

  async function startAlone(keys: string | undefined): Promise<Machine> {
    const a = await cluster.start('a', {}, { keys });
    await cluster.untilArchived(a);
    return a;
  }

  async function startPair(keys: string | undefined, replicaKeys = keys): Promise<[Machine, Machine]> {
    const a = await cluster.start('a', SHORT_LOG, { keys, usesArbiter: true });
    const b = await cluster.start(
      'b',
      { ...SHORT_LOG, follow: a.url },
      { keys: replicaKeys, usesArbiter: true },
    );
    await cluster.untilHealed(a, b);
    await cluster.untilArchived(a);
    return [a, b];
  }

  async function expectWholeHistory(first: Awaited<ReturnType<typeof archiveWrite>>): Promise<void> {
    await cluster.expectArchive({ keyCount, gapCount: 0 });
    expect(await cluster.restoredKeys(first)).to.deep.equal(['secret 1']);
  }

  it('goes on through a failover and its retention, with all checks holding', async () => {
    const [a, b] = await startPair(FIRST);
    const first = await archiveWrite(a);
    a.kill();
    await cluster.untilWritesAreBack(b);
    keyCount = (await cluster.restoredKeys()).length;
    await a.start();
    for (let count = 0; count < 5; count += 1) await archiveWrite(b);
    await cluster.clock.advance(70_000);
    expect(await cluster.restoredKeys(first)).to.deep.equal(['secret 1']);
    expect((await cluster.catalog()).gaps).to.deep.equal([]);
    expect(
      cluster.objectStore.names().filter((name) => !name.includes(`.key-${idOf(FIRST)}-`)),
    ).to.deep.equal([]);
    for (const { node } of [a, b]) {
      expect(node.report.status().checks.filter(({ verdict }) => verdict !== 'ok')).to.deep.equal([]);
    }
  });

  describe('that its owner attacks', () => {
    let moments: Awaited<ReturnType<typeof archiveWrite>>[];

    beforeEach(async () => {
      const a = await startAlone(FIRST);
      moments = [await archiveWrite(a), await archiveWrite(a), await archiveWrite(a)];
      await a.stop();
    });

    async function expectOnlyFirstWrite(code: string): Promise<void> {
      expect(await cluster.restoredKeys(moments[0])).to.deep.equal(['secret 1']);
      for (const moment of moments.slice(1)) {
        expect(await rejectionOf(cluster.restoredKeys(moment))).to.include({ code });
      }
    }

    it('restores no object with a flipped byte', async () => {
      objects().get(logNames().at(-2)!)![50]! ^= 1;
      await expectOnlyFirstWrite('archive-damaged');
    });

    it('restores no objects that have changed places', async () => {
      const [one, other] = logNames().slice(-2) as [string, string];
      const body = objects().get(one)!;
      objects().set(one, objects().get(other)!).set(other, body);
      await expectOnlyFirstWrite('archive-damaged');
    });

    it('restores no plain object, under either name', async () => {
      const storedName = logNames().at(-2)!;
      const name = storedName.replace(/\.key-.*/, '');
      const plain = (await cluster.reader.get(name, new AbortController().signal))!;
      objects().set(storedName, plain);
      await expectOnlyFirstWrite('archive-damaged');
      objects().set(name, plain).delete(storedName);
      await expectOnlyFirstWrite('not-archived');
    });

    it('believes no planted or renamed mark, epoch or clock correction, and reports them', async () => {
      const before = await cluster.catalog();
      const { clusterId, marks } = before;
      const suffix = /\.key-.*/.exec(logNames()[0]!)![0];
      const epoch = `000009.${'9'.repeat(32)}`;
      for (const name of [
        markName(clusterId, { ...marks.at(-1)!, wallMs: 4e12 }),
        `${clusterId}/epochs/${epoch}`,
        `${clusterId}/clock/${/epochs\/(\S+?)\.key/.exec(cluster.objectStore.names().join(' '))![1]}-000001-5-9000`,
      ]) {
        objects()
          .set(name, Buffer.alloc(0))
          .set(name + suffix, objects().get(logNames()[0]!)!);
      }
      expect(await cluster.catalog()).to.deep.equal(before);
      const [a] = cluster.machines as [Machine];
      await a.start();
      await expectWholeHistory(moments[0]!);
      await archiveWrite(a);
      await cluster.until(() => statusOf(a).encryption?.rejectedCount === 6);
    });
  });

  for (const [lack, keys, cause] of [
    ['a wrong key', WRONG, idOf(FIRST)],
    ['no key file', undefined, idOf(FIRST)],
    ['a mistyped key', FIRST.slice(1), 'is no key'],
  ] as const) {
    it(`is left alone by a replica with ${lack}, which says so before and after it takes over`, async () => {
      const a = await cluster.start('a', SHORT_LOG, { keys: FIRST, usesArbiter: true });
      const b = await cluster.start('b', { ...SHORT_LOG, follow: a.url }, { keys, usesArbiter: true });
      await cluster.untilHealed(a, b);
      const first = await archiveWrite(a);
      await untilFailing(b, 'archive-access');
      expect(checkOf(b, 'archive-access')!.cause).to.include(cause);

      await cluster.promote(b);
      await write(b);
      await untilFailing(b, 'archive-upload');
      await cluster.clock.advance(120_000);
      expect(checkOf(b, 'archive-upload')!.cause).to.include(cause);
      expect(changesBy(b)).to.deep.equal([]);

      await cluster.promote(a);
      await archiveWrite(a);
      await expectWholeHistory(first);
    });
  }

  it('is left alone while a running primary has a wrong key, and gets no gap', async () => {
    const a = await startAlone(FIRST);
    const first = await archiveWrite(a);
    a.archiveKeys = WRONG;
    await cluster.clock.advance(2_000);
    const before = new Map(objects());
    await write(a);
    await cluster.clock.advance(20 * 60_000);
    expect(checkOf(a, 'archive-upload')!.cause).to.include(idOf(FIRST));
    expect(objects()).to.deep.equal(before);
    a.archiveKeys = FIRST;
    await archiveWrite(a);
    await expectWholeHistory(first);
  });

  it('gets no plain text from a node without a key, even if it was emptied', async () => {
    const a = await startAlone(FIRST);
    await a.stop();
    objects().clear();
    a.archiveKeys = undefined;
    await a.start();
    await untilFailing(a, 'archive-upload');
    expect(cluster.objectStore.names()).to.deep.equal([]);
  });

  it('is turned on in a running cluster without a gap, and says when plain objects are gone', async () => {
    const [a, b] = await startPair(undefined);
    const first = await archiveWrite(a);
    b.archiveKeys = FIRST;
    await b.stop();
    await b.start();
    await untilFailing(b, 'archive-access');
    expect(checkOf(b, 'archive-access')!.cause).to.include('add the line "plain"');
    a.archiveKeys = b.archiveKeys = `${FIRST}\nplain`;
    await cluster.untilHealed(a, b);
    await write(a);
    await cluster.promote(b);
    await a.stop();
    await a.start();
    await archiveWrite(b);
    await cluster.until(() => statusOf(b).encryption?.oldKeys[0]?.isNeeded === false);
    expect(cluster.objectStore.names().filter((name) => !name.includes('.key-'))).to.deep.equal([]);
    await expectWholeHistory(first);
  });

  it('is not begun beside plain history that the key file does not allow', async () => {
    const a = await startAlone(undefined);
    await a.stop();
    const before = new Map(objects());
    a.archiveKeys = FIRST;
    await a.start();
    await untilFailing(a, 'archive-upload');
    expect(checkOf(a, 'archive-upload')!.cause).to.include('add the line "plain"');
    expect(objects()).to.deep.equal(before);
  });

  for (const moveCount of [0, 1, 3, 8]) {
    it(`changes its key during a failover, after ${moveCount} changes of objects`, async () => {
      const [a, b] = await startPair(FIRST);
      const first = await archiveWrite(a);
      for (let count = 0; count < 3; count += 1) await archiveWrite(a);
      const countBefore = changesBy(a).length;
      a.archiveKeys = `${SECOND}\n${FIRST}`;
      await write(a);
      await cluster.until(() => changesBy(a).length >= countBefore + moveCount);
      a.kill();
      await cluster.until(() => cluster.primaries.includes('b'));
      await cluster.clock.advance(20_000);
      await write(b);

      b.archiveKeys = a.archiveKeys;
      await cluster.untilArchived(b);
      await cluster.until(() => statusOf(b).encryption?.oldKeys[0]?.isNeeded === false);
      readWith(SECOND);
      await expectWholeHistory(first);
      b.archiveKeys = SECOND;
      await archiveWrite(b);
      await expectWholeHistory(first);
    });
  }

  it('is named to an operator who founds an empty cluster beside it, with another key', async () => {
    await (await startAlone(FIRST)).stop();
    const fresh = await cluster.start('fresh', {}, { keys: SECOND });
    await cluster.untilArchived(fresh);
    expect(statusOf(fresh).foundingWarning).to.include("key file can't read");
  });
});
