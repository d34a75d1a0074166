import { expect } from 'chai';
import { DiskFullError, ShiplogError } from '../../lib/base/errors.ts';
import { type Logger, SILENT_LOGGER } from '../../lib/env/observe/logger.ts';
import { rejectionOf } from '../env/rejection.ts';
import {
  FaultyFile,
  promote,
  promotionEvents,
  stateOf,
  untilEqual,
  untilMembers,
} from '../cluster/promotion/three-nodes.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';
import { executeBatch } from '../../lib/services/write-api.ts';
import { engineOf } from '../services/past/undo-pair.ts';
import { executeRedis, newRequest } from '../redis/primary/commands/redis-request.ts';
import type { DiskCall, DiskFault } from '../support/memory-disk.ts';
import { onlyDeletes } from '../support/only-deletes.ts';

/** Clients whose batches share a group: a frame for each. */
async function putTogether(cluster: MemoryCluster, machine: Machine, round: number): Promise<void> {
  const batches = Array.from({ length: 4 }, (_, index) =>
    executeBatch(machine.node.writes, [
      { operation: { kind: 'put', key: `key${round}-${index}`, value: 'x'.repeat(900_000) }, condition: {} },
    ]),
  );
  await cluster.clock.until(Promise.all(batches));
}

describe('a primary whose disk fills during a Redis call', () => {
  for (const where of ['the log', 'the reserve'] as const) {
    it(`takes no job and keeps no record if ${where} refuses, and runs the retry once`, async () => {
      const cluster = new MemoryCluster();
      let isFull = false;
      const intercept = ({ name }: DiskCall): DiskFault | undefined =>
        isFull && where === 'the log' && name === 'writeAt' ? { kind: 'error', code: 'ENOSPC' } : undefined;
      const machine = cluster.machine('primary', {}, { intercept });
      await machine.start();
      const refusal = new ShiplogError('disk-full', 'the rest of the disk is left for deletes');
      engineOf(machine).diskReserve.shortage = () =>
        isFull && where === 'the reserve' ? onlyDeletes(refusal) : undefined;
      const run = async (command: string, request = newRequest()): Promise<string> =>
        (await cluster.clock.until(executeRedis(machine.node, [command], { request }))).text;
      await run('rpush jobs first second third');

      const request = newRequest();
      isFull = true;
      expect(await rejectionOf(run('lpop jobs', request))).to.include({ code: 'disk-full' });
      expect(await run('llen jobs')).to.include('[[3]]');
      isFull = false;
      await cluster.clock.advance(5_000);
      expect(await run('lpop jobs', request)).to.include('first');
      await machine.stop();
      await machine.start();
      expect(await run('lpop jobs', request)).to.include('first');
      expect(await run('lpop jobs')).to.include('second');
      await machine.stop();
    });
  }
});

describe('a node whose table finds no disk space', () => {
  let cluster: MemoryCluster;
  let machine: Machine;
  let isFull: boolean;

  beforeEach(async () => {
    cluster = new MemoryCluster();
    machine = cluster.machine('primary');
    isFull = false;
    machine.stores.wrap = (store) => {
      const apply = store.apply.bind(store);
      store.apply = async (batches) => {
        if (isFull) throw new DiskFullError('no space left');
        await apply(batches);
      };
      return store;
    };
    await machine.start();
    isFull = true;
  });

  it('reports the full disk to backups and exports, including those that already wait', async () => {
    const outcomes: unknown[] = [];
    const note = (error: unknown): void =>
      void outcomes.push(error instanceof ShiplogError ? error.code : error);
    const ask = (): void => {
      machine.node.peers.serveSnapshot({ method: 'GET', target: '/snapshot', headers: {} }).then(note, note);
      machine.node.reads.exportTable().then(note, note);
    };
    await cluster.clock.until(machine.put('key', 'value'));
    ask();
    await cluster.clock.advance(5_000);
    ask();
    await cluster.clock.advance(100);
    expect(outcomes).to.deep.equal(Array.from({ length: 4 }, () => 'disk-full'));
    isFull = false;
    await cluster.clock.advance(5_000);
    expect(await cluster.clock.until(machine.node.reads.exportTable())).to.include({ rowCount: 1 });
    await machine.stop();
  });

  it('shows after a restart what it showed before (slow)', async () => {
    let rounds = 0;
    for (; rounds < 19; rounds += 1) await putTogether(cluster, machine, rounds);
    expect(await rejectionOf(putTogether(cluster, machine, rounds))).to.include({ code: 'disk-full' });
    expect(machine.get('key18-3')).to.have.lengthOf(900_000);
    machine.kill();
    let isStarted = false;
    void machine.starting().then(() => (isStarted = true));
    await cluster.clock.advance(120_000);
    expect(isStarted, 'started within two minutes').to.equal(true);
    expect(machine.get('key18-3')).to.have.lengthOf(900_000);
    isFull = false;
    await cluster.clock.advance(5_000);
    await machine.stop();
  });
});

describe('a node whose disk others have filled', () => {
  it('removes log that can go, and takes the next write', async () => {
    const cluster = new MemoryCluster();
    const machine = cluster.machine('primary', {
      retention: { bytesMin: 0, msMin: 3_600_000, bytesMax: 1 << 30, msMax: 3_600_000 },
    });
    await machine.start();
    await machine.fill(200, 'key', 500);
    await cluster.clock.advance(5_000);
    const { bytes } = machine.node.report.status().log;
    machine.disk.setCapacity(machine.disk.usedBytes);
    expect(await rejectionOf(cluster.clock.until(machine.put('large', 'x'.repeat(50_000))))).to.include({
      code: 'disk-full',
    });
    await cluster.clock.advance(1_000);
    expect(machine.node.report.status().log.bytes).to.be.below(bytes / 2);
    await cluster.clock.until(machine.put('large', 'x'.repeat(50_000)));
    await machine.stop();
  });
});

describe('a node that is asked how full its disk is', () => {
  it('says how much it uses, and how much is free, also where the disk hangs', async () => {
    const cluster = new MemoryCluster();
    const machine = cluster.machine('primary');
    await machine.start();
    await machine.fill(10, 'key', 1_000);
    await cluster.clock.advance(5_000);
    machine.disk.freeBytes = () => Promise.resolve(123_456);
    const { disk, log } = await cluster.clock.until(machine.node.report.freshStatus());
    expect(disk.usedBytes).to.be.within(log.bytes + 10_000, log.bytes + 50_000);
    expect(disk.freeBytes).to.equal(123_456);
    machine.disk.freeBytes = () => new Promise(() => {});
    expect((await cluster.clock.until(machine.node.report.freshStatus())).disk).to.deep.equal(disk);
    await machine.stop();
  });
});

describe('a node that starts on a full disk', () => {
  it('removes log that it keeps for replicas if that log has filled the disk (slow)', async () => {
    const cluster = new MemoryCluster();
    const options = {
      checkpointOperations: 1_000_000,
      checkpointIntervalMs: 10_000,
      retention: { bytesMin: 0, msMin: 3_600_000, bytesMax: 1 << 30, msMax: 3_600_000 },
    };
    const machine = cluster.machine('primary', options);
    await machine.start();
    await machine.fill(50, 'kept', 1_000);
    await cluster.clock.advance(15_000);
    const oldest = '/data/node/gen-000001/wal/00000000000000000001.wal';
    // More than the table may lack at once: the start waits for it.
    await machine.fill(100, 'replayed', 1_000_000);
    machine.crash({}, { capacityBytes: 1 << 29 }, () => 0);
    machine.stores.wrap = (store) => {
      const apply = store.apply.bind(store);
      store.apply = async (batches) => {
        if (await machine.disk.exists(oldest)) throw new DiskFullError('no space left');
        await apply(batches);
      };
      return store;
    };
    await machine.start();
    expect(machine.get('replayed99')).to.have.length.above(900_000);
    await machine.stop();
  });
});

describe('a replica whose disk is full', () => {
  it('says so once, not every second, and goes on by itself', async () => {
    const cluster = new MemoryCluster();
    const a = cluster.machine('a');
    await a.start();
    const file = new FaultyFile();
    const b = cluster.machine('b', { follow: a.url }, file.disk);
    const warnings: string[] = [];
    b.logger = { ...SILENT_LOGGER, warn: (message) => void warnings.push(message) };
    await b.start();
    await untilEqual(cluster, a, b);
    file.failing = '/';
    await a.fill(10);
    await cluster.clock.advance(60_000);
    expect(warnings).to.have.members([
      'no disk space for the log; the stream waits',
      'what the primary announced could not be written down',
    ]);
    file.failing = undefined;
    await untilEqual(cluster, a, b);
    await cluster.stopAll();
  });
});

describe('a replica whose disk is full, in its status', () => {
  const troubleOf = (machine: Machine): string | null => machine.node.report.status().upstream!.lastError;

  it('says that it takes nothing, or does not follow the new primary, and why', async () => {
    const cluster = new MemoryCluster();
    const a = cluster.machine('a');
    await a.start();
    const b = cluster.machine('b', { follow: a.url });
    await b.start();
    const file = new FaultyFile();
    const c = cluster.machine('c', { follow: a.url }, file.disk);
    await c.start();
    await untilMembers(cluster, 3, a, b, c);
    await untilEqual(cluster, a, b, c);
    expect(troubleOf(c)).to.equal(null);
    file.failing = '/';
    await a.fill(10);
    await cluster.clock.untilTrue(() => troubleOf(c) !== null);
    expect(troubleOf(c)).to.include('ENOSPC');
    expect(c.node.report.status().upstream!.connected).to.equal(true);
    expect(await promote(cluster, b)).to.include({ type: 'promoted' });
    await cluster.clock.advance(20_000);
    expect(troubleOf(c)).to.include('ENOSPC');
    file.failing = undefined;
    await untilEqual(cluster, a, b, c);
    expect(troubleOf(c)).to.equal(null);
    await cluster.stopAll();
  });
});

describe('a primary that has no disk space for a snapshot', () => {
  it('logs that once, as does the waiting replica, however the free space changes', async () => {
    const cluster = new MemoryCluster();
    const warnings: string[] = [];
    const logger: Logger = { ...SILENT_LOGGER, warn: (message) => void warnings.push(message) };
    const a = cluster.machine('a');
    const b = cluster.machine('b', { follow: a.url });
    for (const machine of [a, b]) machine.logger = logger;
    await a.start();
    let freeBytes = 0;
    a.disk.freeBytes = () => Promise.resolve((freeBytes += 1));
    await b.start();
    await cluster.clock.advance(60_000);
    expect(warnings).to.have.members(['no snapshot could be made', 'can not fetch a snapshot; trying again']);
    freeBytes = 1e9;
    await untilEqual(cluster, a, b);
    await cluster.stopAll();
  });
});

describe('a replica that fetches a snapshot while the primary changes', () => {
  it('keeps running if the disk is full when it removes its vote', async () => {
    const retention = { bytesMin: 0, msMin: 0, bytesMax: 20_000, msMax: 1_000 };
    const cluster = new MemoryCluster();
    const a = cluster.machine('a', { retention });
    await a.start();
    const b = cluster.machine('b', { retention, follow: a.url });
    await b.start();
    const file = new FaultyFile();
    const c = cluster.machine('c', { retention, follow: a.url }, file.disk);
    await c.start();
    await cluster.clock.untilTrue(() =>
      [a, b, c].every(
        (each) => each.node.report.status().members.length === 3 && each.node.report.health().ok,
      ),
    );
    await a.fill(50);
    await untilEqual(cluster, a, b, c);
    await c.stop();
    for (let round = 0; round < 10; round += 1) {
      await a.fill(300, `more${round}`);
      await cluster.clock.advance(2_000);
    }
    let isHeld = true;
    cluster.network.faultOf = ({ target, from }) =>
      isHeld && from === c.url && target.startsWith('/snapshot')
        ? { responseBody: { stallAfterBytes: 100 } }
        : undefined;
    await c.start();
    await cluster.clock.untilTrue(() => stateOf(c) === 'bootstrapping');
    await untilEqual(cluster, a, b);
    a.kill();
    await cluster.clock.advance(5_000);
    const promoted = await promote(cluster, b);
    expect(promoted, JSON.stringify(promoted)).to.include({ type: 'promoted' });
    file.failing = 'promises.json';
    isHeld = false;
    await cluster.clock.advance(60_000);
    expect(c.node.report.status().state, 'while the disk is full').to.equal('promised');
    expect(c.get('more9299')).to.match(/^299 /);
    file.failing = undefined;
    await cluster.clock.untilTrue(() => stateOf(c) === 'following');
    await cluster.stopAll();
  });
});

describe('a replica that was killed while it was being promoted', () => {
  it('starts on a full disk, and shows what it has', async () => {
    const cluster = new MemoryCluster();
    const a = cluster.machine('a');
    await a.start();
    const file = new FaultyFile();
    let isSlow = false;
    const b = cluster.machine(
      'b',
      { follow: a.url },
      {
        ...file.disk,
        delay: ({ name, path }) =>
          isSlow && name === 'writeAt' && path.includes('/wal/') ? new Promise(() => {}) : Promise.resolve(),
      },
    );
    await b.start();
    await a.fill(50);
    await untilEqual(cluster, a, b);
    await cluster.clock.untilTrue(() => b.node.report.status().members.length === 2);
    a.kill();
    await cluster.clock.advance(5_000);
    isSlow = true;
    void promotionEvents(b).catch(() => {});
    const promises = (): string => b.disk.contents('/data/node').get('promises.json')?.toString('utf8') ?? '';
    const { nodeId } = b.node;
    await cluster.clock.advance(5_000);
    expect(promises()).to.include(`"targetNodeId": "${nodeId}"`);
    isSlow = false;
    b.kill(file.disk);
    file.failing = 'promises.json';
    let outcome: unknown = 'still starting';
    b.starting().then(
      () => (outcome = 'started'),
      (error: unknown) => (outcome = error),
    );
    await cluster.clock.advance(20_000);
    expect(outcome).to.equal('started');
    expect(b.get('key49')).to.match(/^49 /);
    file.failing = undefined;
    await cluster.clock.untilTrue(() => stateOf(b) === 'following');
    expect(promises()).not.to.include('targetNodeId');
    await cluster.stopAll();
  });
});
