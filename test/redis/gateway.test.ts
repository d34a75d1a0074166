import { expect } from 'chai';
import { connect } from '../../lib/client/index.ts';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { problem } from './faulty-link.ts';
import { GatewayRig, WRITES } from './gateway-rig.ts';
import { describeOnBothPaths } from './write-paths.ts';

describeOnBothPaths('the gateway', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => (rig = await GatewayRig.start(node, { path })));
  afterEach(() => rig[Symbol.asyncDispose]());

  function storedKeyCount(): Promise<number> {
    return connect(node.url).count({ prefix: rig.prefix });
  }

  it('lists its keys although another program has stored a row among the hashed ones', async () => {
    await rig.wire.call('set', 'k', 'v');
    await connect(node.url).set(`${rig.prefix}0/~shiplog-long/text`, 'y');
    await connect(node.url).set(`${rig.prefix}0/~shiplog-long/number`, '1');
    expect(await rig.wire.call('keys', '*')).to.equal('*1 $1 k');
    expect(await rig.wire.call('scan', '0')).to.equal('*2 $1 0 *1 $1 k');
  });

  it('names no client in a transaction that a watched key has spoiled', async () => {
    const naming = [
      ['multi'],
      ['client', 'setname', 'ann'],
      ['client', 'getname'],
      ['set', 'k', '1'],
      ['exec'],
    ];
    await rig.wire.call('watch', 'k');
    await rig.connect().call('set', 'k', 'theirs');
    expect((await rig.wire.pipeline(naming)).at(-1)).to.equal('*-1\r\n');
    expect(await rig.wire.call('client', 'getname')).to.equal('$-1');
    await rig.wire.call('watch', 'k');
    expect((await rig.wire.pipeline(naming)).at(-1)).to.equal('*3\r\n+OK\r\n$3\r\nann\r\n+OK\r\n');
  });

  describe('with many databases', () => {
    beforeEach(async () => {
      for (const index of ['0', '17', '1023']) {
        await rig.wire.pipeline([
          ['select', index],
          ['set', 'k', index],
        ]);
      }
    });

    it('keeps them apart, and counts those that have keys', async () => {
      expect(await rig.stored('k')).to.equal('0');
      const info = await rig.wire.call('info', 'keyspace');
      expect(info.match(/db\d+:keys=\d+/g)).to.deep.equal(['db0:keys=1', 'db17:keys=1', 'db1023:keys=1']);
    });

    it('flushes those that another gateway has filled, and asks for no unused one', async () => {
      await using other = await GatewayRig.start(node, { path, prefix: rig.prefix });
      expect(await other.wire.call('flushall')).to.equal('+OK');
      expect(await storedKeyCount()).to.equal(0);
      expect(other.link.requests).to.have.length.below(12);
    });

    it("flushes keys that begin with a database's number, in each database", async () => {
      const sets = ['0/login', 'cursors/1'].map((key) => ['set', key, 'v']);
      await rig.wire.pipeline([['select', '17'], ...sets, ['select', '0'], ...sets, ['flushall']]);
      expect(await storedKeyCount()).to.equal(0);
    });

    it('flushes the ones that it knows if its token may not list them all', async () => {
      rig.link.answers = (request) =>
        /delimiter|cursors/.test(request) ? problem(403, 'prefix-required') : undefined;
      expect(await rig.wire.call('flushall')).to.equal('+OK');
      expect(await storedKeyCount()).to.equal(0);
    });

    it('logs a number beyond the last, because phpredis hides the error', async () => {
      expect(await rig.wire.call('select', '1024')).to.equal('-ERR DB index is out of range');
      expect(rig.local.log.join()).to.include('outside 0 to 1023');
    });
  });

  describe('in a FLUSHDB of several pages', () => {
    const KEY_COUNT = 13_000;
    const names = Array.from({ length: KEY_COUNT }, (_, index) => `k${String(index).padStart(5, '0')}`);

    beforeEach(async () => {
      for (let start = 0; start < KEY_COUNT; start += 1_000) {
        await rig.wire.call('mset', ...names.slice(start, start + 1_000).flatMap((name) => [name, 'v']));
      }
      // `GET /usage` waits until SQLite has all rows.
      await (await fetch(`${node.url}/usage`)).text();
    });

    async function flushAndListOrders(): Promise<string[]> {
      expect(await rig.wire.call('flushdb')).to.equal('+OK');
      expect(await storedKeyCount()).to.equal(0);
      const listings = rig.link.requests.filter((request) => /^GET \/keys.*limit=4000/.test(request));
      return listings.map((request) => (request.includes('rows=') ? 'rows' : 'keys'));
    }

    it('takes the keys in the order of their rows, after the first page', async () => {
      expect((await flushAndListOrders()).join()).to.match(/^keys(,rows){3,4},keys$/);
    });
  });

  describe('in a SCAN of several pages', () => {
    const KEY_COUNT = 2_500;

    beforeEach(async () => {
      const pairs = Array.from({ length: KEY_COUNT }, (_, index) => [
        `k${String(index).padStart(4, '0')}`,
        'v',
      ]);
      await rig.wire.call('mset', ...pairs.flat());
    });

    async function scan({ wire }: GatewayRig, from: string): Promise<{ cursor: string; firstKey: string }> {
      const [, , cursor, , , firstKey] = (await wire.call('scan', from)).split(' ');
      return { cursor: cursor!, firstKey: firstKey! };
    }

    it('lets another gateway continue, and leaves no cursor behind a FLUSHALL', async () => {
      await using other = await GatewayRig.start(node, { path, prefix: rig.prefix });
      const { cursor } = await scan(rig, '0');
      expect(await scan(other, cursor)).to.include({ firstKey: 'k1000' });
      await rig.wire.call('flushall');
      expect(await storedKeyCount()).to.equal(0);
    });

    it('starts over at a cursor that is no longer stored', async () => {
      expect(await scan(rig, '12345')).to.include({ firstKey: 'k0000' });
    });

    it('waits only once while writes get no answer, and then refuses an unknown cursor', async () => {
      rig.link.holds = WRITES;
      const firstPage = scan(rig, '0');
      await rig.link.untilHolding();
      rig.clock.advanceSync(250);
      expect(await scan(rig, (await firstPage).cursor)).to.include({ firstKey: 'k1000' });
      expect(rig.local.log).to.deep.equal([]);
      expect(await rig.wire.call('scan', '12345')).to.equal('-ERR invalid cursor');
    });
  });

  describe('that refuses a whole transaction', () => {
    const COMMANDS = [['multi'], ['set', 'k', 'v'], ['expire', 'k', '60']];

    beforeEach(() => {
      rig.link.answers = (request) => (WRITES.test(request) ? problem(507, 'disk-full') : undefined);
    });

    async function execute(): Promise<string> {
      for (const argv of COMMANDS) await rig.wire.call(...argv);
      return rig.wire.call('exec');
    }

    it('gives one error to a client that sends the transaction as a pipeline', async () => {
      expect((await rig.wire.pipeline([...COMMANDS, ['exec']])).at(-1)).to.match(/^-ERR disk-full/);
    });

    it('gives one error to a client like phpredis, and closes its connection if it stays silent', async () => {
      expect(await execute()).to.match(/^-ERR disk-full/);
      rig.clock.advanceSync(2_000);
      await rig.wire.closed;
      expect(rig.local.log.join()).to.match(/silent after its EXEC was refused.*disk-full/);
    });

    it('keeps the connection of a client that goes on after the error', async () => {
      await execute();
      await rig.wire.call('echo', 'next');
      rig.clock.advanceSync(2_000);
      expect(await rig.wire.call('echo', 'later')).to.equal('$5 later');
    });

    for (const introduction of ['hello 2', 'client setinfo lib-name ioredis']) {
      it(`gives one error to a client that has sent ${introduction}`, async () => {
        await rig.wire.call(...introduction.split(' '));
        expect(await execute()).to.match(/^-ERR disk-full/);
        rig.clock.advanceSync(2_000);
        expect(await rig.wire.call('echo', 'later')).to.equal('$5 later');
      });
    }
  });
});
