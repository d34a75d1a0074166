import { expect } from 'chai';
import { LIMITS } from '../../lib/base/limits.ts';
import { type RowDocument, documentOf } from '../../lib/protocol/row.ts';
import { sleep } from '../../lib/env/time/clock.ts';
import type { TableExport } from '../../lib/services/read-api.ts';
import type { Store } from '../../lib/storage/table/store.ts';
import { rejectionOf } from '../env/rejection.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';
import { executeSingle } from '../support/execute.ts';
import { asText } from '../support/as-text.ts';

async function rowsOf(table: TableExport): Promise<Map<string, string>> {
  const rows = new Map<string, string>();
  for await (const { key, value } of table.rows()) rows.set(key, asText(value));
  return rows;
}

describe('an export', () => {
  it('is the state at its position, on any node, while writes go on', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    const states = new Map<number, Map<string, string>>([
      [primary.node.reads.visiblePosition().lsn, new Map()],
    ]);
    const state = new Map<string, string>();
    const writeOne = async (value: number): Promise<void> => {
      const key = `k${value % 7}`;
      const isDelete = value % 5 === 4 && state.has(key);
      const result = await executeSingle(
        primary.node.writes,
        isDelete ? { kind: 'delete', key } : { kind: 'put', key, value: String(value) },
        {},
      );
      if (result.outcome !== 'written') throw new Error(result.outcome);
      if (isDelete) state.delete(key);
      else state.set(key, String(value));
      states.set(result.position!.lsn, new Map(state));
    };
    const positions = new Set<number>();
    for (let round = 0; round < 30; round += 1) {
      const machine = round % 2 === 0 ? primary : replica;
      await cluster.clock.until(writeOne(round * 3));
      const atLeast = machine.node.reads.visiblePosition().lsn;
      const exporting = machine.node.reads.exportTable();
      await cluster.clock.until(writeOne(round * 3 + 1));
      const table = await cluster.clock.until(exporting);
      await cluster.clock.until(writeOne(round * 3 + 2));
      expect(table.position.lsn, 'what was visible before is in it').to.be.at.least(atLeast);
      expect(await cluster.clock.until(rowsOf(table))).to.deep.equal(states.get(table.position.lsn));
      expect(table.rowCount).to.equal(states.get(table.position.lsn)!.size);
      positions.add(table.position.lsn);
      await cluster.clock.until(table.close());
    }
    expect(positions.size).to.be.greaterThan(20);
    await cluster.stopAll();
  });

  it('has the deadlines of rows, on a replica too', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await cluster.clock.until(
      executeSingle(
        primary.node.writes,
        { kind: 'put', key: 'session', value: 'ann', expiresAtMs: 1_800_000_000_000 },
        {},
      ),
    );
    await cluster.clock.until(
      executeSingle(primary.node.writes, { kind: 'put', key: 'user', value: 'ann' }, {}, { ack: 'all' }),
    );
    for (const { node } of [primary, replica]) {
      const table = await cluster.clock.until(node.reads.exportTable());
      const documents: RowDocument[] = [];
      for await (const row of table.rows()) documents.push(documentOf(row));
      expect(documents).to.deep.equal([
        { key: 'session', value: 'ann', expires: '2027-01-15T08:00:00.000Z' },
        { key: 'user', value: 'ann' },
      ]);
      await cluster.clock.until(table.close());
    }
    await cluster.stopAll();
  });

  async function withSlowStore(transactionMs: number): Promise<{ cluster: MemoryCluster; machine: Machine }> {
    const cluster = new MemoryCluster();
    const machine = cluster.machine('primary');
    machine.stores.wrap = (store) =>
      new Proxy(store, {
        get: (target, name) => {
          const value = Reflect.get(target, name, target) as unknown;
          if (typeof value !== 'function') return value;
          if (name !== 'apply') return value.bind(target) as unknown;
          return (batches: Parameters<Store['apply']>[0]): Promise<void> =>
            sleep(cluster.clock, transactionMs).then(() => target.apply(batches));
        },
      });
    await machine.start();
    return { cluster, machine };
  }

  it('waits for over a minute while the store makes progress', async () => {
    const { cluster, machine } = await withSlowStore(50_000);
    await cluster.clock.until(machine.put('first', 'v'));
    await cluster.clock.advance(5_000);
    await cluster.clock.until(machine.put('second', 'v'));
    const beganMs = cluster.clock.monotonicMs();
    const table = await cluster.clock.until(machine.node.reads.exportTable());
    expect(cluster.clock.monotonicMs() - beganMs).to.be.above(60_000);
    expect(table.rowCount).to.equal(2);
    await cluster.clock.until(table.close());
  });

  it('gives up on a store that makes no progress for a minute', async () => {
    const { cluster, machine } = await withSlowStore(70_000);
    await cluster.clock.until(machine.put('k', 'v'));
    expect(await cluster.clock.until(rejectionOf(machine.node.reads.exportTable()))).to.include({
      code: 'position-not-reached',
    });
  });

  it('waits for a store that is far behind, as under many writes', async () => {
    const { cluster, machine } = await withSlowStore(20_000);
    await cluster.clock.until(machine.put('k', 'v'));
    const table = await cluster.clock.until(machine.node.reads.exportTable());
    expect(await cluster.clock.until(rowsOf(table))).to.deep.equal(new Map([['k', 'v']]));
    await cluster.clock.until(table.close());
    await machine.stop();
  });

  it('is refused while too many are open, and possible again when one is closed', async () => {
    const { cluster, primary } = await MemoryCluster.pair();
    await cluster.clock.until(primary.put('k', 'v'));
    const open = await cluster.clock.until(
      Promise.all(Array.from({ length: LIMITS.exportsMax }, () => primary.node.reads.exportTable())),
    );
    expect(await rejectionOf(cluster.clock.until(primary.node.reads.exportTable()))).to.include({
      code: 'overloaded',
    });
    await cluster.clock.until(Promise.all([open[0]!.close(), open[0]!.close()]));
    const again = await cluster.clock.until(primary.node.reads.exportTable());
    expect(await rejectionOf(cluster.clock.until(primary.node.reads.exportTable()))).to.include({
      code: 'overloaded',
    });
    for (const table of [...open, again]) await cluster.clock.until(table.close());
    await cluster.stopAll();
  });

  it('is refused if the disk has no space for its copy', async () => {
    const { cluster, primary } = await MemoryCluster.pair();
    primary.disk.setCapacity(1 << 20);
    expect(await rejectionOf(cluster.clock.until(primary.node.reads.exportTable()))).to.include({
      code: 'disk-full',
      status: 507,
    });
    await cluster.stopAll();
  });
});
