/** lib/redis/primary/queue-limits/README.md says which writes a full disk still accepts. */
import { expect } from 'chai';
import { ShiplogError, isDiskFull } from '../../../../lib/base/errors.ts';
import { KIB } from '../../../../lib/base/limits.ts';
import { type QueueRole, encodeRole } from '../../../../lib/redis/protocol/redis-document.ts';
import type { ReserveUse } from '../../../../lib/storage/disk-reserve.ts';
import { type Machine, MemoryCluster } from '../../../support/memory-cluster.ts';
import { engineOf } from '../../../services/past/undo-pair.ts';
import { documentOf, executeRedis } from '../commands/redis-request.ts';

describe('a Redis command on a full disk', () => {
  let cluster: MemoryCluster;
  let machine: Machine;
  let lastUse: ReserveUse | undefined;
  let hasRoom: (use: ReserveUse) => boolean;
  let role: QueueRole | undefined;

  /** Sends each command as a transaction of one call. Returns the kind as which the call has used the reserve. */
  async function run(...commands: string[]): Promise<ReserveUse | 'refused' | undefined> {
    lastUse = undefined;
    try {
      const transactions = commands.flatMap((command) => documentOf([command]).transactions);
      await cluster.clock.until(
        executeRedis(machine.node, [], { document: { transactions, ...encodeRole(role) } }),
      );
      return lastUse;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      return 'refused';
    }
  }

  beforeEach(async () => {
    cluster = new MemoryCluster();
    machine = cluster.machine('primary');
    await machine.start();
    role = 'sender';
    await run('rpush wait a b c d e', 'xadd jobs 1 f a', 'xadd jobs 2 f b');
    await run(
      `zadd delayed ${Array.from({ length: 20 }, (_, index) => `1 ${String(index).padEnd(2_000, '-')}`).join(' ')}`,
    );
    hasRoom = () => true;
    engineOf(machine).diskReserve.shortage = async () => ({
      refusal: new ShiplogError('disk-full', 'only the reserve is left'),
      hasRoom: (use) => {
        lastUse = use;
        return hasRoom(use);
      },
    });
  });
  afterEach(() => machine.stop());

  for (const [use, commands] of [
    [
      'removal',
      ['lpop wait', 'lrem wait 0 c', 'ltrim wait 0 1', 'zpopmin delayed', 'zremrangebyrank delayed 0 9'],
    ],
    ['move', ['lmove wait active left left']],
    ['bookkeeping', ['sadd workers a', 'zadd taken 1 a', 'set lock a px 1000 nx']],
    ['refused', ['rpush wait f', 'zadd delayed 2 new', 'xadd events * a b', 'set plain a nx']],
  ] as const) {
    it(`counts as ${use}: ${commands.join(', ')}`, async () => {
      for (const command of commands) expect(await run(command), command).to.equal(use);
    });
  }

  it("lets a stream's consumers work it off, and refuses its senders", async () => {
    for (const command of [
      'xgroup create jobs g 0',
      'xreadgroup group g ann streams jobs >',
      'xclaim jobs g bob 0 1',
    ]) {
      expect(await run(command), command).to.equal('move');
    }
    expect([await run('xack jobs g 1'), await run('xdel jobs 1')]).to.deep.equal(['removal', 'removal']);
    expect(await run('xadd jobs 3 f c')).to.equal('refused');
  });

  it('is a bookkeeping write in a small sorted set that has pages', async () => {
    const members = Array.from({ length: 50 }, (_, index) => `1 ${String(index).padEnd(100, '-')}`);
    expect([await run(`zadd beats ${members.join(' ')}`), await run('zadd beats 2 new')]).to.deep.equal([
      'bookkeeping',
      'bookkeeping',
    ]);
  });

  it('is not a bookkeeping write if it adds much', async () => {
    expect(await run(`hset results a ${'x'.repeat(17 * KIB)}`)).to.equal('refused');
  });

  it('is refused if its part of the reserve is used up, unless it only deletes', async () => {
    hasRoom = () => false;
    expect([await run('lpop wait'), await run('del wait')]).to.deep.equal(['refused', undefined]);
  });

  it("counts as a return if it is a worker's push or retry", async () => {
    role = 'worker';
    expect([await run('rpush wait f'), await run('zadd delayed 2 new')]).to.deep.equal(['return', 'return']);
  });

  it("counts as a return if it is a worker's entry for a consumer group", async () => {
    role = 'worker';
    await run('xgroup create jobs g 0');
    expect(await run('xadd jobs 3 f c')).to.equal('return');
  });

  it('may be any write of a declared worker, until only the part for pops is left', async () => {
    role = 'declared';
    expect(await run('set plain a nx', 'rpush wait f', 'xadd events * a b')).to.equal('declared');
    hasRoom = (use) => use !== 'bookkeeping' && use !== 'declared';
    expect([await run('set other a nx'), await run('lpop wait')]).to.deep.equal(['refused', 'removal']);
    expect([await run('rpush wait a'), await run('rpush wait g')]).to.deep.equal(['return', 'refused']);
  });

  it('may store only as many jobs as were taken, once the reserve runs low', async () => {
    role = 'worker';
    hasRoom = (use) => use !== 'bookkeeping';
    await run('lpop wait 2');
    expect([await run('rpush wait a b'), await run('rpush wait c')]).to.deep.equal(['return', 'refused']);
    expect([await run('zadd delayed 2 a 2 b'), await run('zadd delayed 2 c')]).to.deep.equal([
      'return',
      'refused',
    ]);
  });

  it('may put back only as many jobs as were dequeued, if its request names no role', async () => {
    role = undefined;
    expect(await run('rpush wait f')).to.equal('refused');
    await run('lpop wait');
    expect([await run('rpush wait f'), await run('rpush wait g')]).to.deep.equal(['return', 'refused']);
  });

  it('hides no other write behind the pop of another transaction', async () => {
    expect(await run('lpop wait', 'rpush wait f')).to.equal('refused');
    expect(await run('lpop wait', 'sadd workers a-new-worker')).to.equal('refused');
    expect(await run('lpop wait', 'lpop wait')).to.equal('removal');
  });
});
