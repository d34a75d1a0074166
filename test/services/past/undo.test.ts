import { expect } from 'chai';
import type { RunningUndo } from '../../../lib/services/past/past-api.ts';
import { formatPosition } from '../../../lib/protocol/position.ts';
import { executeSingle } from '../../support/execute.ts';
import { UndoPair, NO_KEYS, at, del, engineOf, failureOf, put } from './undo-pair.ts';
import { FIRST, WRONG } from '../../archive/encryption/test-keys.ts';

describe('an undo', () => {
  let cluster: UndoPair;
  afterEach(() => cluster.stopAll());

  const valuesOf = (...keys: string[]): unknown[] => keys.map((key) => cluster.primary.get(key));
  const countKeys = async (): Promise<number> =>
    (await cluster.clock.until(cluster.primary.node.reads.countKeys({ prefix: 'k' }))).count;

  /** Writes keys and deletes them again. Returns the moment in between. */
  async function loseKeys(count: number): Promise<UndoPair['now']> {
    await cluster.primary.fill(count, 'k');
    const to = cluster.now;
    await cluster.write(...Array.from({ length: count }, (_, index) => del(`k${index}`)));
    return to;
  }

  it('shows in a dry run what it then does, and can be undone', async () => {
    cluster = await UndoPair.start();
    await cluster.write(put('k1', 'one'), put('k2', '😀'.repeat(201)), put('k4', 'same'), put('other', 'x'));
    const to = cluster.now;
    await cluster.write(del('k1'), put('k2', 'wrong'), put('k3', 'new'), put('k4', 'same'), del('other'));
    await cluster.outgrowLog();

    const preview = await cluster.undo({ to, isDryRun: true });
    expect(preview.counts).to.deep.equal({ ...NO_KEYS, restored: 1, reverted: 1, deleted: 1, unchanged: 1 });
    const truncated = { value: '😀'.repeat(200), isTruncated: true };
    expect(preview.samples).to.deep.equal([
      { key: 'k1', outcome: 'restored', current: null, old: { value: 'one' } },
      { key: 'k2', outcome: 'reverted', current: { value: 'wrong' }, old: truncated },
      { key: 'k3', outcome: 'deleted', current: { value: 'new' }, old: null },
    ]);
    expect(cluster.now).to.deep.equal(at(preview.until));

    const undo = await cluster.undo({ to });
    expect(undo.counts).to.deep.equal(preview.counts);
    expect(valuesOf('k1', 'k2', 'k3', 'other')).to.deep.equal([
      'one',
      '😀'.repeat(201),
      undefined,
      undefined,
    ]);

    await cluster.undo({ to: at(undo.positionBefore), until: at(undo.position) });
    expect(valuesOf('k1', 'k2', 'k3', 'k4')).to.deep.equal([undefined, 'wrong', 'new', 'same']);
  });

  it('brings back a key that a wrong deadline has removed after `until`', async () => {
    cluster = await UndoPair.start();
    await cluster.write(put('k', 'permanent'));
    const to = cluster.now;
    await cluster.write({ kind: 'touch', key: 'k', expiry: { ttlMs: 100 } });
    const until = cluster.now;
    await cluster.clock.untilTrue(() => engineOf(cluster.primary).table.storedRow('k') === undefined);
    expect((await cluster.undo({ to, until })).counts).to.deep.equal({ ...NO_KEYS, restored: 1 });
    expect(cluster.primary.node.reads.read('k')).to.include({ value: 'permanent', expiresAtMs: null });
  });

  for (const moment of ['just before', 'in the same group as'] as const) {
    it(`yields to a client that sets and deletes a key ${moment} its commit`, async () => {
      cluster = await UndoPair.start();
      const to = await loseKeys(2);
      const { writes } = cluster.primary.node;
      // The undo asks the throttle after it has decided, and right before it queues its batch.
      engineOf(cluster.primary).throttle.waitForBulk = () => {
        const rivals = [put('k0', 'mine'), del('k0')].map((each) => executeSingle(writes, each, {}));
        return moment === 'just before' ? Promise.all(rivals).then(() => {}) : undefined;
      };
      expect((await cluster.undo({ to })).counts).to.deep.equal({ ...NO_KEYS, restored: 1, kept: 1 });
      expect(cluster.primary.get('k0')).to.equal(undefined);
    });
  }

  it('reads the log again for each slice of a range that does not fit into its memory', async () => {
    cluster = await UndoPair.start({ node: { pastBytesMax: 5_000 } });
    const undo = await cluster.undo({ to: await loseKeys(200) });
    expect(undo.counts).to.deep.equal({ ...NO_KEYS, restored: 200 });
    expect(undo.operationsRead).to.be.above(5 * 400);
  });

  it('that a switchover interrupts is finished by the same request on the new primary', async () => {
    cluster = await UndoPair.start({ node: { segmentBytes: 1 << 20 } });
    const to = await loseKeys(1_500);
    const until = cluster.now;
    let first: RunningUndo | undefined;
    const switched = Promise.withResolvers<void>();
    engineOf(cluster.primary).throttle.waitForBulk = () =>
      first!.counts.restored > 0 ? switched.promise : undefined;
    const failing = failureOf(cluster.undoing({ to }, (undo) => (first = undo)));
    await cluster.clock.untilTrue(() => (first?.counts.restored ?? 0) > 0);
    await cluster.promote();
    switched.resolve();
    expect(await cluster.clock.until(failing)).to.include({ code: 'not-primary' });
    expect(await countKeys()).to.equal(first!.counts.restored);

    const { restored } = first!.counts;
    const second = await cluster.undo({ to, until });
    expect(second.counts).to.deep.equal({ ...NO_KEYS, unchanged: restored, restored: 1_500 - restored });
    await cluster.undo({ to: at(first!.positionBefore) });
    expect(await countKeys()).to.equal(0);
  });

  for (const successor of ['the same node', 'its replica'] as const) {
    it(`whose primary is killed is finished by the same request on ${successor}`, async () => {
      cluster = await UndoPair.start({ node: { segmentBytes: 1 << 20 } });
      const to = await loseKeys(1_100);
      const killed = cluster.primary;
      let first: RunningUndo | undefined;
      engineOf(killed).throttle.waitForBulk = () =>
        first!.counts.restored > 0 ? new Promise(() => {}) : undefined;
      void cluster.undoing({ to, durability: { ack: 1 } }, (undo) => (first = undo));
      await cluster.clock.untilTrue(() => (first?.counts.restored ?? 0) > 0);
      const { until, counts } = first!;
      killed.kill();
      if (successor === 'the same node') await killed.start();
      else await cluster.promote(true);
      await cluster.clock.untilTrue(() => cluster.primary.node.report.health().ok);
      expect(await countKeys()).to.equal(counts.restored);

      await cluster.write(put('k1099', 'written since'));
      expect((await cluster.undo({ to, until: at(until) })).counts).to.deep.equal({
        ...NO_KEYS,
        unchanged: counts.restored,
        restored: 1_099 - counts.restored,
        kept: 1,
      });
      expect(await countKeys()).to.equal(1_100);
    });
  }

  for (const [source, archive] of [
    ['the archive', {}],
    ["the node's log", null],
  ] as const) {
    it(`refuses a time if ${source} shows that the clock was set back after it`, async () => {
      cluster = await UndoPair.start({ archive });
      await cluster.replica.stop();
      const restartAfterJump = async (byMs: number): Promise<void> => {
        await cluster.primary.stop();
        cluster.clock.jumpWall(byMs);
        await cluster.primary.start();
        await cluster.clock.advance(2_000);
      };
      await restartAfterJump(20_000);
      await cluster.write(put('k1', 'dated in the future'));
      await restartAfterJump(-20_000);
      await cluster.write(put('k2', 'good'));
      const good = cluster.now;
      const time = { kind: 'time', wallMs: cluster.clock.wallMs() } as const;
      await cluster.clock.advance(2_000);
      await cluster.write(del('k2'));

      // The first write is still in the future after the short wait, and no longer after the long one.
      for (const waitMs of [2_000, 20_000]) {
        await cluster.clock.advance(waitMs);
        for (const asked of [{ to: time }, { to: good, until: time }]) {
          const { code, message } = await failureOf(cluster.undo(asked));
          expect(code).to.equal('bad-request');
          expect(message).to.contain('a clock was set back');
        }
      }
      await cluster.undo({ to: good });
      expect(valuesOf('k1', 'k2')).to.deep.equal(['dated in the future', 'good']);
    });
  }

  it('ignores the archived writes that a failover has lost', async () => {
    cluster = await UndoPair.start();
    await cluster.write(put('k', 'good'));
    await cluster.clock.advance(2_000);
    await cluster.replica.stop();
    await cluster.write(put('k', 'lost'), put('k-lost', 'lost'));
    const lost = cluster.now;
    await cluster.clock.advance(3_000);
    cluster.primary.kill();
    await cluster.replica.start();
    await cluster.clock.advance(5_000);
    await cluster.promote(true);
    await cluster.clock.until(cluster.primary.node.admin.forget('a'));
    await cluster.write(put('other', 'x'));
    const to = cluster.now;
    await cluster.write(del('k'), put('k-lost', 'new'));
    await cluster.outgrowLog();
    expect(await failureOf(cluster.undo({ to: lost }))).to.include({ code: 'position-lost' });
    await cluster.undo({ to });
    expect(valuesOf('k', 'k-lost')).to.deep.equal(['good', undefined]);
  });

  it('reads an encrypted archive, as history does, and names the key if the node lacks it', async () => {
    cluster = await UndoPair.start({ archiveKeys: FIRST });
    const to = await loseKeys(5);
    await cluster.outgrowLog();
    cluster.primary.archiveKeys = WRONG;
    await cluster.clock.advance(2_000);
    expect(await failureOf(cluster.undo({ to }))).to.include({ code: 'archive-key-needed' });
    expect(await countKeys()).to.equal(0);

    cluster.primary.archiveKeys = FIRST;
    await cluster.clock.advance(2_000);
    const { samples } = await cluster.undo({ to, isDryRun: true });
    expect((await cluster.history({ key: samples[0]!.key }, cluster.replica)).entries).to.have.length(2);
    await cluster.undo({ to });
    expect(await countKeys()).to.equal(5);
  });

  it('stops when its client leaves', async () => {
    cluster = await UndoPair.start();
    const leaving = new AbortController();
    const undoing = cluster.undo({ to: await loseKeys(5), signal: leaving.signal }, () =>
      leaving.abort(new Error('gone')),
    );
    expect(await failureOf(undoing)).to.include({ message: 'gone' });
    expect(await countKeys()).to.equal(0);
  });

  it('is refused while two others run', async () => {
    cluster = await UndoPair.start();
    const to = await loseKeys(5);
    const undos = [cluster.undoing({ to }), cluster.undoing({ to })];
    expect(await failureOf(cluster.undoing({ to }))).to.include({ code: 'overloaded' });
    const [one, other] = await cluster.clock.until(Promise.all(undos));
    expect(one!.counts.restored + other!.counts.restored).to.equal(5);
    expect((await cluster.undo({ to })).counts).to.deep.equal({ ...NO_KEYS, unchanged: 5 });
  });

  it('refuses moments that are not in the past, or out of order', async () => {
    cluster = await UndoPair.start();
    const early = await loseKeys(1);
    const head = cluster.primary.node.reads.visiblePosition();
    await cluster.clock.advance(3_000);
    const timeAgo = (ms: number) => ({ kind: 'time', wallMs: cluster.clock.wallMs() - ms }) as const;
    for (const [asked, message] of [
      [{ to: { kind: 'time', wallMs: cluster.clock.wallMs() + 1_000 } }, /expected a time in the past/],
      [{ to: at({ ...head, lsn: head.lsn + 1 }) }, `expected a position up to ${formatPosition(head)}`],
      [{ to: at(head), until: early }, /expected it after "to"/],
      [{ to: timeAgo(1_000), until: timeAgo(2_000) }, /expected it after "to"/],
    ] as const) {
      const failure = await failureOf(cluster.undo(asked));
      expect(failure.code).to.equal('bad-request');
      expect(failure.message).to.match(new RegExp(message));
    }
  });

  it('names the earliest moment that works if it is asked for an earlier one', async () => {
    cluster = await UndoPair.start();
    await cluster.write(put('k', 'v'));
    await cluster.outgrowLog();
    const { code, extra } = await failureOf(cluster.undo({ to: { kind: 'age', ageMs: 3_600_000 } }));
    expect(code).to.equal('not-archived');
    const to = { kind: 'time', wallMs: Date.parse(String(extra['earliestTime'])) } as const;
    expect((await cluster.undo({ to })).counts).to.deep.equal({ ...NO_KEYS, deleted: 1 });
  });

  it('works without an archive until the node removes log', async () => {
    cluster = await UndoPair.start({ archive: null });
    const to = await loseKeys(3);
    expect((await cluster.undo({ to })).counts).to.deep.equal({ ...NO_KEYS, restored: 3 });
    await cluster.outgrowLog();
    const { code, message } = await failureOf(cluster.undo({ to }));
    expect(code).to.equal('not-archived');
    expect(message).to.contain('this node has no archive');
  });

  it("needs no store while the node's log is complete, and names the store's error later", async () => {
    cluster = await UndoPair.start();
    const to = await loseKeys(3);
    cluster.objectStore.fault = 'refusing';
    expect((await cluster.undo({ to })).counts).to.deep.equal({ ...NO_KEYS, restored: 3 });
    cluster.objectStore.fault = undefined;
    await cluster.outgrowLog();
    cluster.objectStore.fault = 'refusing';
    const { code, message } = await failureOf(cluster.undo({ to }));
    expect(code).to.equal('archive-failed');
    expect(message).to.contain('memory://archive');
  });

  it('goes on in the archive if the node removes its log meanwhile', async () => {
    cluster = await UndoPair.start();
    const to = await loseKeys(3);
    const removed = Promise.withResolvers<void>();
    const undoing = cluster.undoing({ to }, () => removed.promise);
    await cluster.outgrowLog();
    removed.resolve();
    expect((await cluster.clock.until(undoing)).counts).to.deep.equal({ ...NO_KEYS, restored: 3 });
  });

  it('writes nothing if a log object that it needs is damaged or missing', async () => {
    cluster = await UndoPair.start();
    const to = await loseKeys(3);
    await cluster.clock.advance(2_000);
    const { objects } = cluster.objectStore;
    const name = [...objects.keys()].findLast((each) => each.includes('/log/'))!;
    await cluster.outgrowLog();
    objects.set(name, Buffer.alloc(objects.get(name)!.length));
    const damaged = await failureOf(cluster.undo({ to }));
    expect(damaged.code).to.equal('archive-damaged');
    expect(damaged.message).to.contain(name);
    objects.delete(name);
    expect(await failureOf(cluster.undo({ to }))).to.include({ code: 'not-archived' });
    expect(await countKeys()).to.equal(0);
  });
});
