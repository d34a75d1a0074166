/** The cluster's fake clock shows the true time here, and the machines' clocks differ from it. */
import { expect } from 'chai';
import { findCatalog } from '../../lib/archive/load-catalog.ts';
import { resolveMoment } from '../../lib/archive/restore/resolve-moment.ts';
import { executeBatch } from '../../lib/services/write-api.ts';
import type { Moment } from '../../lib/protocol/moment.ts';
import type { Machine } from '../support/memory-cluster.ts';
import { UndoPair, at, failureOf, put } from './past/undo-pair.ts';

const HOUR_MS = 3_600_000;
const { signal } = new AbortController();

describe('a wrong clock', () => {
  let cluster: UndoPair;
  beforeEach(async () => {
    cluster = await UndoPair.start();
    await cluster.write(put('k', 'draft'), {
      kind: 'timed-put',
      key: 'login',
      value: 'x',
      expiry: { ttlMs: HOUR_MS },
    });
  });
  afterEach(() => cluster.stopAll());

  const checkOf = ({ node }: Machine) => node.report.status().checks.find(({ name }) => name === 'clock')!;
  const verdicts = (): string[] => cluster.machines.map((machine) => checkOf(machine).verdict);
  const deadlineOn = ({ node }: Machine): number => node.reads.read('voucher')!.expiresAtMs!;

  function setVoucher(expiresAtMs: number): Promise<unknown> {
    const writes = [{ operation: put('voucher', 'x', expiresAtMs), condition: {} }];
    return cluster.clock.until(executeBatch(cluster.primary.node.writes, writes));
  }

  async function setClocks(errorMs: number, machines = cluster.machines): Promise<void> {
    for (const machine of machines) machine.clockErrorMs = errorMs;
    await cluster.clock.advance(4_000);
  }

  /** Restarts all nodes after a downtime. */
  async function boot(errorMs: number, downMs = 0): Promise<void> {
    for (const machine of cluster.machines) await machine.stop();
    cluster.clock.jumpWall(downMs);
    for (const machine of cluster.machines) {
      machine.clockErrorMs = errorMs;
      await machine.start();
    }
    await cluster.clock.advance(3_000);
  }

  /** Writes the right value and then a wrong one. Returns the moment in between in each of its forms. */
  async function makeMistake() {
    await cluster.write(put('k', 'right'));
    await cluster.clock.advance(200);
    const time = { kind: 'time', wallMs: cluster.clock.wallMs() } as const;
    const position = cluster.now;
    await cluster.clock.advance(200);
    await cluster.write(put('k', 'wrong'));
    return {
      time,
      position,
      age: () => ({ kind: 'age', ageMs: cluster.clock.wallMs() - time.wallMs }) as const,
    };
  }

  async function restoredAt(moment: Moment) {
    const store = cluster.objectStore.connect('operator', cluster.clock);
    const source = { store, signal, catalog: await findCatalog(store, { signal }) };
    return at((await resolveMoment({ ...source, moment })).position);
  }

  for (const [lead, errorMs] of [
    ['ahead of', 2 * HOUR_MS],
    ['behind', -2 * HOUR_MS],
  ] as const) {
    describe(`that has left the cluster ${lead} the time of day`, () => {
      let early: Awaited<ReturnType<typeof makeMistake>>;
      beforeEach(async () => {
        await boot(errorMs, 3 * HOUR_MS);
        early = await makeMistake();
        await setClocks(0);
        await boot(0);
      });

      it('fails the check on every node', () => {
        for (const machine of cluster.machines) {
          expect(checkOf(machine).cause).to.contain(`${lead} the machine's clock`);
        }
      });

      it('lets a key live until its deadline, also if that is written back after a switchover', async () => {
        const deadlineMs = cluster.clock.wallMs() + 60_000;
        await setVoucher(deadlineMs);
        const shownMs = deadlineOn(cluster.primary);
        expect(shownMs).to.be.closeTo(deadlineMs, 1);
        await cluster.clock.advance(20_000);
        await cluster.promote();
        await setVoucher(shownMs);
        await cluster.clock.advance(deadlineMs - 150 - cluster.clock.wallMs());
        expect(cluster.machines.map(deadlineOn)).to.deep.equal([shownMs, shownMs]);
        await cluster.clock.advance(300);
        expect(cluster.primary.get('voucher')).to.equal(undefined);
      });

      it('shows the same deadline in lists, exports, watches, history and the samples of an undo', async () => {
        const { clock, replica, now: to } = cluster;
        const { reads, watches } = replica.node;
        const before = reads.visiblePosition();
        const writtenMs = clock.wallMs();
        await setVoucher(writtenMs + HOUR_MS);
        await clock.advance(2_000);
        const expiresAtMs = deadlineOn(cluster.primary);
        const list = await clock.until(reads.listKeys({ prefix: 'v', limit: 1, detail: 'position' }));
        expect(list.entries[0]).to.include({ expiresAtMs });
        const exported = await clock.until(reads.exportTable('v'));
        const row = await clock.until(exported.rows()[Symbol.asyncIterator]().next());
        expect(row.value).to.include({ expiresAtMs });
        await exported.close();
        for (const start of ['initial', before] as const) {
          const watch = await clock.until(
            watches.open({ prefixes: ['v'], keys: [], start, hasValues: true }, signal),
          );
          const events = [...(await clock.until(watch.next(100))), ...(await clock.until(watch.next(100)))];
          expect(events.find(({ key }) => key === 'voucher')).to.include({ expiresAtMs });
        }
        const expires = new Date(expiresAtMs).toISOString();
        const [entry] = (await cluster.history({ key: 'voucher' }, replica)).entries;
        expect(entry).to.include({ expires });
        expect(Date.parse((entry as { time: string }).time)).to.be.closeTo(writtenMs, 100);
        expect((await cluster.undo({ to, range: { prefix: 'v' } })).samples[0]!.current).to.include({
          expires,
        });
      });

      it('leads undo and restore to the right write', async () => {
        const { time, age, position } = await makeMistake();
        await cluster.clock.advance(40_000);
        expect(await cluster.clock.until(restoredAt(time))).to.deep.equal(position);
        expect(at((await cluster.undo({ to: age(), isDryRun: true })).to)).to.deep.equal(position);
        await cluster.undo({ to: time });
        expect(cluster.primary.get('k')).to.equal('right');
      });

      it('refuses a time from before the clock was set, and names the right position', async () => {
        const { lsn } = (await cluster.undo({ to: early.position, isDryRun: true })).to;
        for (const attempt of [
          () => cluster.undo({ to: early.time }),
          () => cluster.undo({ to: early.age() }),
          () => cluster.history({ key: 'k', until: early.time }),
          () => cluster.clock.until(restoredAt(early.time)),
        ]) {
          expect((await failureOf(attempt())).message).to.contain(`-${lsn}; give a position`);
        }
      });
    });

    it(`${lead} the others on the primary makes it refuse times, until the clock is set`, async () => {
      const deadlineMs = cluster.clock.wallMs() + HOUR_MS;
      await setVoucher(deadlineMs);
      await setClocks(errorMs, [cluster.primary]);
      const { time } = await makeMistake();
      expect(verdicts()).to.deep.equal(['failed', 'ok']);
      expect(deadlineOn(cluster.primary)).to.equal(deadlineMs);
      expect((await failureOf(setVoucher(deadlineMs))).message).to.contain('give a ttl');
      expect((await failureOf(cluster.undo({ to: time }))).message).to.contain('give a position');
      await setClocks(0);
      expect(verdicts()).to.deep.equal(['ok', 'ok']);
      await cluster.undo({ to: time });
      expect(cluster.primary.get('k')).to.equal('right');
    });

    it(`${lead} the others on a replica stops no write, unless that replica takes over`, async () => {
      await setClocks(errorMs, [cluster.replica]);
      expect(checkOf(cluster.replica).cause).to.contain(`${lead} the cluster's`);
      const deadlineMs = cluster.clock.wallMs() + HOUR_MS;
      await setVoucher(deadlineMs);
      await cluster.undo({ to: (await makeMistake()).age() });
      expect(cluster.primary.get('k')).to.equal('right');
      cluster.primary.crash();
      await cluster.promote(true);
      expect((await failureOf(setVoucher(deadlineMs))).message).to.contain('give a ttl');
      expect(deadlineOn(cluster.primary)).to.equal(deadlineMs);
    });
  }

  it('with which the primary has booted does not make it drop a new key in silence', async () => {
    await boot(2 * HOUR_MS);
    await setClocks(0, [cluster.replica]);
    expect((await failureOf(setVoucher(cluster.clock.wallMs() + HOUR_MS))).message).to.contain('give a ttl');
  });

  it('no longer fails the check when the gap has closed', async () => {
    await boot(5_300);
    await setClocks(0);
    expect(verdicts()).to.deep.equal(['failed', 'failed']);
    await cluster.clock.advance(40_000);
    expect(verdicts()).to.deep.equal(['ok', 'ok']);
  });
});
