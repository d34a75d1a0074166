/** A lone SET takes the node's route for one key. rules.test.ts checks its order among other writes. */
import { writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { LIMITS, MIB } from '../../lib/base/limits.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { GatewayRig, WRITES } from './gateway-rig.ts';

const [ADMIN, WRITER, TENANT] = ['admin', 'writer', 'tenant'].map((name) => name.padEnd(32, '0'));
const TOKENS = `admin ${ADMIN}
client-write prefix=shop/0/ ${WRITER}
client-write name=tenant prefix=tenant/ quota=1KiB ${TENANT}
`;
const SETS = /^POST \/set\//;

describe('a lone SET', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    await writeFile(`${cluster.directory}/tokens`, TOKENS);
    node = await cluster.start('node', { 'token-file': `${cluster.directory}/tokens` });
    node.accessToken = ADMIN;
  });
  after(() => cluster.dispose());

  function start(token = ADMIN, prefix?: string): Promise<GatewayRig> {
    return GatewayRig.start(node, { access: { token }, ...(prefix !== undefined && { prefix }) });
  }

  it('is sent as a plain set, with its lifetime', async () => {
    await using rig = await start();
    for (const [command, ttl] of [
      ['set k v ex 1000', /^:(1000|9\d\d)$/],
      ['set k v', /^:-1$/],
      ['setex k 2000 v', /^:(2000|19\d\d)$/],
      ['set k v px 3000000', /^:(3000|29\d\d)$/],
    ] as const) {
      expect(await rig.wire.call(...command.split(' '))).to.equal('+OK');
      expect(await rig.wire.call('ttl', 'k')).to.match(ttl);
    }
    expect([rig.countRequests(SETS), rig.countRequests(WRITES)]).to.deep.equal([4, 4]);
  });

  it('stores keys and values of any bytes as a batch does', async () => {
    await using rig = await start();
    const allBytes = String.fromCharCode(...Array.from({ length: 256 }, (_, byte) => byte));
    const texts = ['', '..', 'a/../b//', '?x=%41#+ \\', '\0\r\n', '"q"', '\xef\xbb\xbf\xc3\xa4', allBytes];
    texts.push('%'.repeat(LIMITS.keyBytesMax - `${rig.prefix}0/`.length), 'k'.repeat(2_000));
    for (const text of texts) await rig.wire.call('set', text, text);
    expect(rig.countRequests(SETS)).to.equal(texts.length);
    const stored = await rig.wire.call('mget', ...texts);
    expect(await rig.wire.call('del', ...texts)).to.equal(`:${texts.length}`);
    await rig.wire.call('mset', ...texts.flatMap((text) => [text, text]));
    expect(await rig.wire.call('mget', ...texts)).to.equal(stored);
  });

  it('is written once if its answer is lost', async () => {
    await using rig = await start();
    const sender = await rig.sendAndHold('set k old\r\n', SETS);
    rig.link.cut();
    await rig.halfClose(sender);
    expect(await rig.clock.stepUntil(sender.closed, 1)).to.equal('+OK\r\n');
    await node.set(`${rig.prefix}0/k`, 'new');
    await rig.link.deliver();
    expect(await rig.stored('k')).to.equal('new');
  });

  it('is resolved if it was given up, but has reached the node', async () => {
    await using rig = await start();
    expect(await rig.giveUp(await rig.sendAndHold('set k old\r\n', SETS))).to.match(/^-ERR outcome-unknown/);
    rig.link.cut();
    await rig.link.deliver();
    expect(await rig.wire.call('append', 'k', '!')).to.equal(':4');
    expect(rig.countRequests(/"del"/)).to.equal(1);
  });

  it('is refused outside the prefixes of the token, also with a large value', async () => {
    await using rig = await start(WRITER, 'shop/');
    expect(await rig.wire.call('set', 'k', 'v')).to.equal('+OK');
    await rig.wire.call('select', '1');
    for (const value of ['v', 'v'.repeat(2 * MIB)]) {
      expect(await rig.wire.call('set', 'k', value)).to.match(/^-ERR prefix-required/);
    }
  });

  it('is refused above the quota of the token', async () => {
    await using rig = await start(TENANT, 'tenant/');
    let count = 0;
    await eventually(async () => {
      count += 1;
      return (await rig.wire.call('set', `k${count}`, 'v'.repeat(2_000))).startsWith('-ERR quota-exceeded');
    });
  });

  it('stores the largest value, and refuses one that a long key makes too large (slow)', async () => {
    await using rig = await start();
    const value = '\xff'.repeat(LIMITS.valueBytesMax);
    expect(await rig.wire.call('set', 'k', value)).to.equal('+OK');
    expect(await rig.wire.call('strlen', 'k')).to.equal(`:${value.length}`);
    expect(await rig.wire.call('set', 'k'.repeat(2_000), value)).to.match(/^-ERR nothing was written/);
  });
});
