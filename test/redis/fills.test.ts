/** Fills, as two gateways and plain HTTP show them. test/write/fills/fills.test.ts has the primary's rules. */
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { GatewayRig } from './gateway-rig.ts';
import { describeOnBothPaths } from './write-paths.ts';

describeOnBothPaths('a cache under an async bound', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let replica: NodeProcess;
  let rig: GatewayRig;
  let other: GatewayRig;
  /** This gateway only reaches the replica, as the reads behind a proxy do. */
  let distant: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    [node, replica] = await cluster.startPair({ evict: 'fills/0/=1GiB,all,async' });
    rig = await GatewayRig.start(node, { path, prefix: 'fills/' });
    other = await GatewayRig.start(node, { path, prefix: 'fills/' });
    distant = await GatewayRig.start(replica, { path, prefix: 'fills/' });
  });
  after(async () => {
    await Promise.all([rig, other, distant].map((each) => each[Symbol.asyncDispose]()));
    await cluster.dispose();
  });

  async function fillCount(): Promise<number> {
    const metrics = await (await fetch(`${node.url}/metrics`)).text();
    return Number(/^shiplog_fills_total\S* (\d+)/m.exec(metrics)![1]);
  }

  const COLD_WRITES: Readonly<Record<string, readonly (readonly string[])[]>> = {
    SET: [['set', 'a', 'v']],
    'SET with a lifetime': [['set', 'b', 'v', 'ex', '3600']],
    'SET NX': [['set', 'c', 'v', 'nx']],
    MSET: [['mset', 'd', 'v', 'e', 'v']],
    'MULTI, HMSET, EXPIRE': [['multi'], ['hmset', 'f', 'data', 'v'], ['expire', 'f', '3600'], ['exec']],
  };
  for (const [name, commands] of Object.entries(COLD_WRITES)) {
    it(`takes ${name} for a fill, which its gateway reads at once`, async () => {
      const key = commands.find((argv) => argv.length > 1)![1]!;
      const countBefore = await fillCount();
      await rig.wire.pipeline(commands);
      expect(await rig.wire.call('exists', key)).to.equal(':1');
      expect(await fillCount()).to.equal(countBefore + 1);
    });
  }

  const COUNTS: Readonly<Record<string, (key: string) => readonly (readonly string[])[]>> = {
    'INCRBY and EXPIRE in a pipeline': (key) => [
      ['incrby', key, '1'],
      ['expire', key, '3600', 'nx'],
    ],
    'HINCRBY in MULTI': (key) => [['multi'], ['hincrby', key, 'n', '1'], ['expire', key, '3600'], ['exec']],
    'a sliding window': (key) => [['multi'], ['zadd', key, '1', 'hit'], ['zcard', key], ['exec']],
    'a script that adds by itself': (key) => [
      ['eval', "redis.call('SET', KEYS[1], 1 + (redis.call('GET', KEYS[1]) or 0))", '1', key],
    ],
    'a SET after WATCH': (key) => [['watch', key], ['multi'], ['set', key, '1'], ['exec']],
  };
  for (const [name, commandsOn] of Object.entries(COUNTS)) {
    it(`takes ${name} for no fill`, async () => {
      const countBefore = await fillCount();
      await rig.wire.pipeline(commandsOn(name));
      expect([await rig.wire.call('exists', name), await fillCount()]).to.deep.equal([':1', countBefore]);
    });
  }

  const IF_PRESENT = "if redis.call('EXISTS', KEYS[1]) == 1 then return redis.call('INCR', KEYS[1]) end";
  const READS: Readonly<Record<string, (key: string) => readonly [readonly string[], string]>> = {
    GET: (key) => [['get', key], '$1 7'],
    MGET: (key) => [['mget', 'missing', key], '$1 7'],
    EXISTS: (key) => [['exists', key], ':1'],
    KEYS: (key) => [['keys', `${key}*`], key],
    SCAN: (key) => [['scan', '0', 'match', `${key}*`], key],
    'a script that looks first': (key) => [['eval', IF_PRESENT, '1', key], ':8'],
  };
  for (const place of ['primary', 'replica'] as const) {
    for (const [name, readOf] of Object.entries(READS)) {
      it(`shows a fill to ${name} through another gateway at the ${place}`, async () => {
        const key = `${place}:${name}`;
        const [argv, reply] = readOf(key);
        const { wire } = place === 'primary' ? other : distant;
        // The first call starts threads and connections, which would outlast the time that a fill stays
        // queued.
        await wire.call(...argv);
        await rig.wire.call('set', key, '7');
        expect(await wire.call(...argv)).to.include(reply);
      });
    }
  }

  it('shows a fill to the first non-blocking attempt of a blocked command', async () => {
    // The first waiters open the gateway's session, which would outlast the time that a fill stays queued.
    using idle = await other.send('blpop idle 0\r\n');
    for (const key of ['first', 'second', 'third']) {
      using waiter = other.connect();
      let reply = '';
      await rig.wire.call('set', key, 'no list');
      void waiter.call('blpop', key, '0').then(
        (text) => (reply = text),
        () => {},
      );
      await eventually(() => reply.includes('WRONGTYPE'));
    }
    expect(idle.socket.bytesRead).to.equal(0);
  });

  it('shows a fill to the gateway that has sent it through the replica', async () => {
    const countBefore = await fillCount();
    await distant.wire.call('set', 'forwarded', 'v');
    expect([await distant.wire.call('get', 'forwarded'), await fillCount()]).to.deep.equal([
      '$1 v',
      countBefore + 1,
    ]);
  });

  it('counts a fill in DBSIZE', async () => {
    const size = Number((await distant.wire.call('dbsize')).slice(1));
    await rig.wire.call('set', 'counted', 'v');
    expect(await distant.wire.call('dbsize')).to.equal(`:${size + 1}`);
  });

  it('replicates a fill before WAIT replies', async () => {
    await rig.wire.call('set', 'awaited', 'v');
    expect(await rig.wire.call('wait', '1', '0')).to.equal(':1');
    expect(await replica.get('fills/0/awaited')).to.equal('v');
  });

  for (const argv of [['del', 'gone'], ['hdel', 'gone', 'field'], ['flushdb'], ['flushall']]) {
    it(`lets ${argv[0]} at another gateway remove a fill`, async () => {
      await other.wire.call('ttl', 'gone');
      await rig.wire.call('hset', 'gone', 'field', 'v');
      await other.wire.call(...argv);
      expect(await rig.wire.call('exists', 'gone')).to.equal(':0');
    });
  }

  for (const target of ['/get/KEY', '/keys?prefix=KEY', '/export?prefix=KEY', '/history/KEY']) {
    for (const place of ['primary', 'replica with read=step'] as const) {
      it(`shows a fill to ${target} at the ${place}`, async () => {
        const name = `${target.replaceAll(/\W/g, '')}-${place.split(' ')[0]}`;
        const url = new URL(
          target.replace('KEY', `fills/0/${name}`),
          place === 'primary' ? node.url : replica.url,
        );
        if (place !== 'primary') url.searchParams.set('read', 'step');
        await (await fetch(url)).text();
        await rig.wire.call('set', name, 'new-entry');
        expect(await (await fetch(url)).text()).to.include(target.startsWith('/keys') ? name : 'new-entry');
      });
    }
  }

  it('answers a write over HTTP early only if it asks for that, and names no ack', async () => {
    const ackOf = async (target: string, headers: Record<string, string>): Promise<unknown> => {
      const response = await fetch(`${node.url}/set/fills/0/${target}`, {
        method: 'POST',
        body: 'v',
        headers,
      });
      return response.ok ? response.headers.get('shiplog-ack') : await response.text();
    };
    expect(await ackOf('asking', { 'shiplog-fill': 'true' })).to.equal('memory');
    expect(await ackOf('silent', {})).to.equal('1');
    expect(await ackOf('naming?ack=step', { 'shiplog-fill': 'true' })).to.equal('1');
    expect(await ackOf('mistyped', { 'shiplog-fill': 'yes' })).to.include('Shiplog-Fill');
  });
});
