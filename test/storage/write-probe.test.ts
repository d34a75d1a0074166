import { expect } from 'chai';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';
import type { DiskCall } from '../support/memory-disk.ts';

/** Disks that record, and hang when they are told to. */
class SlowDisk {
  readonly calls: DiskCall[] = [];
  #gate = Promise.withResolvers<void>();

  constructor() {
    this.#gate.resolve();
  }

  readonly options = {
    delay: (call: DiskCall): Promise<void> => {
      this.calls.push(call);
      return call.name === 'sync' ? this.#gate.promise : Promise.resolve();
    },
  };

  hang(): void {
    this.#gate = Promise.withResolvers();
  }

  goOn(): void {
    this.#gate.resolve();
  }

  /** Writes since the last question. */
  get writes(): readonly string[] {
    return this.calls
      .splice(0)
      .flatMap(({ name, path }) => (name === 'writeAt' ? [path.split('/').at(-1)!] : []));
  }
}

describe('the proof that a node is alive', () => {
  let cluster: MemoryCluster;
  let slow: SlowDisk;

  beforeEach(() => {
    cluster = new MemoryCluster();
    slow = new SlowDisk();
  });

  async function isProven(machine: Machine, afterMs = 5_000): Promise<boolean> {
    let isOver = false;
    void machine.node.proveAlive().then(() => (isOver = true));
    await cluster.clock.advance(afterMs);
    return isOver;
  }

  it('is a write that is synced, and leaves the log as it is, on a primary and on a replica', async () => {
    const primary = cluster.machine('primary', {}, slow.options);
    await primary.start();
    const ofReplica = new SlowDisk();
    const replica = cluster.machine('replica', { follow: primary.url }, ofReplica.options);
    await replica.start();
    await cluster.clock.untilTrue(() => replica.node.report.health().ok);
    for (const [machine, disk] of [
      [primary, slow],
      [replica, ofReplica],
    ] as const) {
      // What was committed before was proof enough.
      expect(await isProven(machine)).to.equal(true);
      await cluster.clock.advance(5_000);
      const { log, positions } = machine.node.report.status();
      expect(disk.writes.length).to.be.above(0);
      expect(await isProven(machine)).to.equal(true);
      expect(disk.writes).to.deep.equal(['write-probe']);
      disk.hang();
      expect(await isProven(machine, 60_000)).to.equal(false);
      disk.goOn();
      expect(machine.node.report.status()).to.deep.include({ log, positions });
      expect([...machine.disk.contents('/data/node').keys()]).to.not.include('write-probe');
    }
    await cluster.stopAll();
  });

  it('writes nothing besides while there are commits, and waits for one that hangs', async () => {
    const primary = cluster.machine('primary', {}, slow.options);
    await primary.start();
    await isProven(primary);
    for (let count = 0; count < 3; count += 1) {
      await cluster.clock.until(primary.put('k', `${count}`));
      expect(await isProven(primary)).to.equal(true);
    }
    expect(slow.writes).to.not.include('write-probe');
    slow.hang();
    const write = primary.put('k', 'hangs');
    expect(await isProven(primary, 60_000)).to.equal(false);
    slow.goOn();
    await cluster.clock.until(write);
    await cluster.stopAll();
  });

  it('is there on a full disk, on which a node answers 507 and lives on', async () => {
    const primary = cluster.machine('primary', {}, slow.options);
    await primary.start();
    await isProven(primary);
    await cluster.clock.advance(5_000);
    slow.calls.length = 0;
    primary.disk.setCapacity(0);
    expect(await isProven(primary)).to.equal(true);
    expect(slow.writes).to.deep.equal(['write-probe']);
    primary.disk.setCapacity(Infinity);
    await cluster.stopAll();
  });

  it('needs no write where none is taken: a restart would not help a node that has no data yet', async () => {
    const replica = cluster.machine('replica', { follow: 'http://nobody' }, slow.options);
    await replica.start();
    expect(replica.node.report.status().state).to.equal('bootstrapping');
    slow.hang();
    expect(await isProven(replica)).to.equal(true);
    slow.goOn();
    await cluster.stopAll();
  });
});
