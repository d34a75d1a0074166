import { expect } from 'chai';
import { restore, spy } from 'sinon';
import { WaitingRoom } from '../../lib/redis/gateway/blocking/waiting-room.ts';
import { TransactionQueue } from '../../lib/redis/gateway/transactions/transaction-queue.ts';
import { TestCluster } from '../support/cluster.ts';
import { type LocalGateway, startLocalGateway } from './local-gateway.ts';
import { Wire } from './wire.ts';

const namesOf = (count: number): string[] => Array.from({ length: count }, (_, index) => `k${index}`);

describe('a command with far too many names', () => {
  const keys = namesOf(50_000);
  const tooMany = namesOf(250_001);
  const pairs = keys.flatMap((key) => [key, '1']);
  let cluster: TestCluster;
  let local: LocalGateway;
  let wire: Wire;

  before(async () => {
    cluster = await TestCluster.create();
    local = await startLocalGateway([await cluster.start('node')]);
    wire = new Wire(local.port);
  });
  afterEach(() => restore());
  after(async () => {
    wire.socket.destroy();
    await local[Symbol.asyncDispose]();
    await cluster.dispose();
  });

  const refused: Readonly<Record<string, readonly [commands: string[][], error: string]>> = {
    MSET: [[['mset', ...pairs]], 'expected at most 16384'],
    SUNIONSTORE: [[['sunionstore', ...tooMany]], 'expected at most 250000'],
    EVAL: [[['eval', 'return 1', String(keys.length), ...keys]], 'expected at most 16384'],
    'MULTI with MSET': [
      [['multi'], ['mset', ...pairs.slice(0, 50_000)], ['mset', ...pairs.slice(50_000)], ['exec']],
      'at most 16384',
    ],
    'MULTI with DEL': [
      [['multi'], ['del', ...tooMany.slice(0, 125_000)], ['del', ...tooMany.slice(125_000)], ['exec']],
      'at most 250000',
    ],
    ...Object.fromEntries(
      ['SUNION', 'MGET', 'EXISTS', 'DEL', 'UNLINK'].map((name) => [
        name,
        [[[name, ...tooMany]], 'expected at most 250000'],
      ]),
    ),
    BLPOP: [[['blpop', ...keys, '0']], 'at most 10000 keys'],
    XREAD: [[['xread', 'block', '0', 'streams', ...keys, ...keys.map(() => '$')]], 'at most 10000 keys'],
    SUBSCRIBE: [[['subscribe', ...namesOf(100_001)]], 'at most 100000: send several'],
    PSUBSCRIBE: [[['psubscribe', ...namesOf(10_001)]], 'at most 10000: send several'],
    UNSUBSCRIBE: [[['unsubscribe', ...namesOf(100_001)]], 'at most 100000: send several'],
    'PUBSUB NUMSUB': [[['pubsub', 'numsub', ...namesOf(100_001)]], 'at most 100000: send several'],
  };
  for (const [name, [commands, error]] of Object.entries(refused)) {
    it(`is refused before it is queued: ${name}`, async () => {
      const queues = [spy(TransactionQueue.prototype, 'start'), spy(WaitingRoom.prototype, 'wait')];
      expect((await wire.pipeline(commands)).at(-1)!.slice(0, 200)).to.include(error);
      expect(queues.map(({ callCount }) => callCount)).to.deep.equal([0, 0]);
    });
  }

  it('is logged if it is a script', async () => {
    await wire.pipeline([['eval', 'return 2', String(keys.length), ...keys]]);
    expect(local.log.join('\n')).to.match(/the script 7f923f79\w+ has met a limit/);
  });

  it('does not fail its neighbours in a pipeline', async () => {
    const replies = await wire.pipeline([
      ['set', 'a', '1'],
      ['mset', ...pairs],
      ['get', 'a'],
    ]);
    expect(replies.map((reply) => reply.slice(0, 4))).to.deep.equal(['+OK\r', '-ERR', '$1\r\n']);
  });

  it('is served if the names repeat', async () => {
    const same = keys.map(() => 'same');
    expect(await wire.pipeline([['mset', ...same, ...same]])).to.deep.equal(['+OK\r\n']);
    await wire.call('rpush', 'jobs', 'job');
    const [popped] = await wire.pipeline([['blpop', ...same.slice(0, 10_001).fill('jobs'), '0']]);
    expect(popped).to.include('job\r\n');
  });
});
