/** A site whose prefix lies within a database of another keeps its keys when that one flushes. */
import { writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { isEvictable } from '../../lib/protocol/eviction-bound.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { spawnGateway } from './gateway-process.ts';
import { GatewayRig, type RigOptions } from './gateway-rig.ts';
import { Wire } from './wire.ts';

const [ADMIN, NARROW] = ['admin', 'narrow'].map((name) => name.padEnd(32, '0')) as [string, string];
/** More than a flush lists at once, so that it also deletes in the order of rows. */
const PAIRS = Array.from({ length: 4_500 }, (_, index) => [`page/${index}/body`, 'x']).flat();

describe('a site within a database of another', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let resources: AsyncDisposableStack;

  before(async () => {
    cluster = await TestCluster.create();
    const tokens = `admin ${ADMIN}\nclient-write prefix=narrow/0/ prefix=narrow/42/ ${NARROW}\n`;
    await writeFile(`${cluster.directory}/tokens`, tokens);
    await writeFile(`${cluster.directory}/token`, ADMIN);
    node = await cluster.start('node', { 'token-file': `${cluster.directory}/tokens` });
    node.accessToken = ADMIN;
  });
  after(() => cluster.dispose());
  beforeEach(() => void (resources = new AsyncDisposableStack()));
  afterEach(() => resources.disposeAsync());

  async function start(prefix: string, options: RigOptions = {}): Promise<GatewayRig> {
    const rig = resources.use(await GatewayRig.start(node, { prefix, access: { token: ADMIN }, ...options }));
    await rig.local.gateway.markSite();
    return rig;
  }

  it('keeps its keys although its gateway has stopped and the node has restarted', async () => {
    {
      await using inner = await spawnGateway(
        [node],
        '--prefix',
        'sites/42/',
        '--token-file',
        `${cluster.directory}/token`,
        '--no-password',
      );
      using wire = new Wire(inner.port);
      await wire.call('set', 'order', 'paid');
    }
    await node.stop();
    await node.restart();
    const outer = await start('sites/');
    await outer.wire.call('set', 'page', 'cached');
    expect(await outer.wire.call('flushall')).to.equal('+OK');
    expect([await outer.stored('page'), await node.get('sites/42/0/order')]).to.deep.equal([
      undefined,
      'paid',
    ]);
    expect(outer.local.log.join('\n')).to.include('spared the keys under sites/42/,');
  });

  for (const [outerPrefix, innerPrefix, index] of [
    ['a/', 'a/1/', '1'],
    ['b/', 'b/0/shop/', '0'],
    ['c/', 'c/4', '40'],
    ['d', 'd7/', '7'],
    ['e/', 'e/cursors/', '0'],
  ] as const) {
    it(`under ${innerPrefix} keeps all its keys, while the site under ${outerPrefix} loses its own`, async () => {
      const [outer, inner] = [await start(outerPrefix), await start(innerPrefix)];
      await inner.wire.call('mset', ...PAIRS);
      await outer.wire.call('select', index);
      for (const flush of ['flushdb', 'flushall', 'flushall']) {
        // Database 40 of `c/` is exactly database 0 of `c/4`.
        if (innerPrefix !== 'c/4') await outer.wire.call('mset', ...PAIRS);
        expect(await outer.wire.call(flush)).to.equal('+OK');
        expect(await inner.wire.call('dbsize')).to.equal(':4500');
        if (innerPrefix !== 'c/4') expect(await outer.wire.call('exists', ...PAIRS)).to.equal(':0');
      }
      expect([await inner.wire.call('flushall'), await inner.wire.call('dbsize')]).to.deep.equal([
        '+OK',
        ':0',
      ]);
    });
  }

  it('stores its mark again after an operator has deleted it, and after an outage', async () => {
    const inner = await start('f/1/');
    await node.request('DELETE', '/keys?prefix=f/');
    expect(await node.get('f/1/~shiplog-site')).to.equal(undefined);
    inner.link.answers = (request) =>
      request.startsWith('POST /set') ? { status: 400, body: '' } : undefined;
    inner.clock.advanceSync(10_000);
    await eventually(async () => inner.countRequests(/^POST \/set/) === 2);
    inner.link.answers = () => undefined;
    await inner.clock.stepUntil(eventually(async () => (await node.get('f/1/~shiplog-site')) !== undefined));
  });

  it('stores no mark if no site can have it within a database', async () => {
    const rig = await start('shop/v2x/');
    expect(rig.countRequests(/shiplog-site/)).to.equal(0);
  });

  it('logs that it is unprotected if its token does not cover the mark', async () => {
    const inner = await start('outside/1/', { access: { token: NARROW } });
    expect(inner.local.log.join('\n')).to.include("nothing keeps another site's flush");
  });

  it('does not keep a gateway whose token covers single databases from flushing', async () => {
    const { wire } = await start('narrow/', { access: { token: NARROW } });
    const replies = await wire.pipeline([['select', '42'], ['set', 'a/1/b', 'x'], ['flushdb'], ['dbsize']]);
    expect(replies).to.deep.equal(['+OK\r\n', '+OK\r\n', '+OK\r\n', ':0\r\n']);
  });

  it('keeps its mark under an eviction bound', () => {
    const keys = ['sites/1/~shiplog-site', 'sites/1/0/page'];
    expect(keys.map((key) => isEvictable({ evictsAll: true }, key, undefined))).to.deep.equal([false, true]);
  });
});
