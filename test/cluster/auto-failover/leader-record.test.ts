import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import {
  type LeaderRecord,
  encodeLeaderRecord,
  parseLeaderRecord,
} from '../../../lib/cluster/record/leader-record.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { MemoryArbiter } from '../../support/memory-arbiter.ts';
import { ArbitratedCluster, obstaclesOf, reasonsOf } from './arbitrated-cluster.ts';

const GOLDEN = readFileSync(
  new URL('../../fixtures/format-1/failover-record.txt', import.meta.url),
  'utf8',
).trimEnd();
const RECORD: LeaderRecord = {
  clusterId: 'c'.repeat(32),
  sequence: 7,
  nonce: '1'.repeat(32),
  epoch: { number: 3, id: 'e'.repeat(32) },
  primary: 'a'.repeat(32),
  holders: ['a'.repeat(32), 'b'.repeat(32)],
  pause: { isPaused: false, count: 2 },
  urls: ['http://a:4455', 'http://b:4455'],
};

describe("the arbiter's record", () => {
  describe('as a text', () => {
    it('is written and read in format 1', () => {
      expect(encodeLeaderRecord(RECORD)).to.equal(GOLDEN);
      expect(parseLeaderRecord(GOLDEN)).to.deep.equal(RECORD);
    });

    it('may have fields of a later release', () => {
      expect(parseLeaderRecord(JSON.stringify({ format: 1, ...RECORD, more: true }))).to.deep.equal(RECORD);
    });

    it('is refused with the reason if it is anything else', () => {
      const changed = (change: object): string => JSON.stringify({ format: 1, ...RECORD, ...change });
      expect(parseLeaderRecord('hello')).to.equal('a text that is not JSON');
      expect(parseLeaderRecord('null')).to.equal('a text that is not a record of Shiplog');
      expect(parseLeaderRecord(changed({ format: 2 }))).to.match(/^a record of format 2/);
      for (const change of [{ sequence: -1 }, { holders: [] }, { primary: 'a' }, { urls: ['file:///'] }]) {
        expect(parseLeaderRecord(changed(change))).to.equal('a damaged record');
      }
    });
  });

  describe('at first', () => {
    it('is made only when all members announce the same arbiter', async () => {
      const cluster = new ArbitratedCluster();
      const a = cluster.machine('a');
      const b = cluster.machine('b', { follow: a.url });
      for (const machine of [a, b]) await machine.start();
      await cluster.until(() => a.node.report.status().members.length === 2);
      a.usesArbiter = true;
      await a.stop();
      await a.start();
      await cluster.clock.advance(3_000);
      expect(obstaclesOf(a)).to.deep.equal(['no-record', 'arbiter-differs']);
      await cluster.expectWritten(a, 'as without an arbiter');

      b.usesArbiter = true;
      const other = Object.assign(new MemoryArbiter(), { url: 'memory://other' });
      await b.stop();
      await b.start({ arbiter: other.connect('b', cluster.clock) });
      await cluster.clock.advance(3_000);
      expect(reasonsOf(a)).to.include('start b with this release and the same --arbiter');
      expect([cluster.arbiter.stored, other.stored]).to.deep.equal([null, null]);

      await b.stop();
      await b.start();
      await cluster.untilHealed(a, b);
    });

    it('is not made in an unfit arbiter, and the log says why', async () => {
      const cluster = new ArbitratedCluster();
      cluster.arbiter.isUnfit = true;
      const a = cluster.member('a');
      const warnings: unknown[] = [];
      a.logger = {
        ...SILENT_LOGGER,
        warn: (message, fields) => warnings.push([message, fields?.['obstacles']]),
      };
      await a.start();
      await cluster.clock.advance(8_000);
      expect(warnings).to.deep.equal([['automatic failover is not possible now', 'arbiter-unfit']]);
      expect(cluster.arbiter.stored).to.equal(null);
      await cluster.expectWritten(a, 'key');
    });

    it('never replaces the record of another cluster', async () => {
      const cluster = new ArbitratedCluster();
      cluster.arbiter.overwrite(GOLDEN);
      const a = cluster.member('a', { isNewCluster: true });
      await a.start();
      await cluster.clock.advance(3_000);
      expect(obstaclesOf(a)).to.deep.equal(['record-refused']);
      expect(cluster.arbiter.stored!.text).to.equal(GOLDEN);
    });
  });

  describe('once it is gone', () => {
    it('is made again by the primary, when all holders have found it absent too', async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      const { sequence } = cluster.record;
      cluster.arbiter.faults.set('b', 'refusing');
      cluster.arbiter.stored = null;
      await cluster.clock.advance(6_000);
      expect(cluster.arbiter.stored).to.equal(null);
      expect(reasonsOf(a)).to.match(/no record; the primary makes the record again once b/);
      await cluster.expectWritten(a, 'key');
      cluster.heal();
      await cluster.until(() => cluster.arbiter.stored !== null);
      await cluster.untilHealed(a, b);
      expect(cluster.record.sequence).to.be.above(sequence);
    });

    it('lets neither side of a cut go on alone', async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      cluster.arbiter.stored = null;
      cluster.network.partition(a.url, b.url);
      await cluster.expectPrimariesToStay('a');
      expect(await cluster.write(a, 'key')).to.equal('too-few-replicas');
      expect(cluster.arbiter.stored).to.equal(null);
    });
  });

  describe('restored from a backup', () => {
    it('is written forward by the primary', async () => {
      const { cluster, a, b } = await ArbitratedCluster.of(2);
      const { sequence } = cluster.record;
      cluster.arbiter.overwrite(cluster.arbiter.history[0]!);
      await cluster.until(() => cluster.record.sequence > sequence);
      await cluster.untilHealed(a, b);
    });

    it('is refused by a node that has stored a later one, also after a restart', async () => {
      const { cluster, a, b, c } = await ArbitratedCluster.of(3);
      const backup = cluster.arbiter.stored!.text;
      cluster.network.partition(a.url, b.url);
      await cluster.expectWritten(a, 'not on b');
      await cluster.clock.advance(3_000);
      a.kill();
      c.kill();
      b.kill();
      cluster.arbiter.overwrite(backup);
      await b.start();
      await cluster.expectPrimariesToStay();
      expect(obstaclesOf(b)).to.deep.equal(['record-refused']);
    });
  });
});
