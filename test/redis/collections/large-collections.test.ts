import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import { type Client, connect } from '../../../lib/client/index.ts';
import { PAGE_MARK, isPageKey } from '../../../lib/protocol/pages.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { damageRow } from '../../support/damage-row.ts';
import { GatewayRig, WRITES } from '../gateway-rig.ts';
import { itemsOf } from '../wire.ts';
import { describeOnBothPaths } from '../write-paths.ts';

const LEAF_BYTES = 100;
const NAMES = Array.from({ length: 100 }, (_, index) => `member${index}`);
const PAGE_READS = /^(GET|POST \/mget).*-page-/;

describeOnBothPaths('large collections in the gateway', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let db: Client;
  let rig: GatewayRig;
  /** A second gateway, whose cache has no pages at first. */
  let other: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
    db = connect(node.url);
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rig = await GatewayRig.start(node, { path, leafBytes: LEAF_BYTES });
    other = await GatewayRig.start(node, { path, leafBytes: LEAF_BYTES, prefix: rig.prefix });
    await rig.wire.call('sadd', 'k', ...NAMES);
  });
  afterEach(() => Promise.all([rig[Symbol.asyncDispose](), other[Symbol.asyncDispose]()]));

  /** Returns the stored keys of the test with their values, pages included. */
  async function storedRows(): Promise<Map<string, string>> {
    const lines = (await (await fetch(`${node.url}/export?prefix=${rig.prefix}`)).text()).trim().split('\n');
    const rows = lines.map((line) => JSON.parse(line) as { key?: string; value: string });
    return new Map(rows.flatMap(({ key, value }) => (key === undefined ? [] : [[key, value] as const])));
  }

  async function leafWith(name: string): Promise<string> {
    return [...(await storedRows())].find(([, value]) => value.includes(`"${name}"`))![0];
  }

  async function membersOf(key: string, { wire }: GatewayRig = other): Promise<string[]> {
    const [reply] = await wire.pipeline([['smembers', key]]);
    return itemsOf(reply!).map((item) => item.split('\r\n')[1]!);
  }

  it('fetches a page once, and shows the writes of another gateway all the same', async () => {
    expect(await other.wire.call('sismember', 'k', 'member7')).to.equal(':1');
    const readCount = other.countRequests(PAGE_READS);
    expect(await other.wire.call('sismember', 'k', 'member7')).to.equal(':1');
    expect(other.countRequests(PAGE_READS)).to.equal(readCount);
    await rig.wire.call('srem', 'k', 'member7');
    expect(await other.wire.call('sismember', 'k', 'member7')).to.equal(':0');
  });

  it('deletes the pages that a write replaces, and gives only the root a deadline', async () => {
    const leaf = await leafWith('member7');
    await rig.wire.pipeline([
      ['srem', 'k', 'member7'],
      ['expire', 'k', '100'],
    ]);
    expect(await db.get(leaf)).to.equal(undefined);
    const keys = [...(await storedRows()).keys()];
    const expiring = (await db.versions(keys)).flatMap((row, index) => (row!.expires ? keys[index]! : []));
    expect(expiring).to.deep.equal([`${rig.prefix}0/k`]);
  });

  it('starts over if a page is replaced between the reads of the root and of the page', async () => {
    other.link.holds = PAGE_READS;
    const members = membersOf('k');
    await other.link.untilHolding();
    await rig.wire.call('srem', 'k', ...NAMES.slice(50));
    await other.link.deliver();
    expect(await other.clock.stepUntil(members, 1)).to.have.members(NAMES.slice(0, 50));
  });

  for (const [damage, value] of [
    ['missing', undefined],
    ['altered', '{"~shiplog-c7f3e19a/set":[\n"forged"\n]}'],
  ] as const) {
    it(`reports a page that is ${damage}, and writes nothing on top of it (slow)`, async () => {
      await damageRow(node, await leafWith('member7'), value);
      const before = await storedRows();
      for (const command of ['smembers k', 'sismember k member7', 'sadd k member7', 'rename k new']) {
        expect(await other.wire.call(...command.split(' '))).to.match(/^-ERR the set 'k' is damaged/);
      }
      expect(await storedRows()).to.deep.equal(before);
    });
  }

  it('takes pages from a node that is not in sync, but does not believe that one is missing', async () => {
    const rows = await storedRows();
    const answerAs = (isLacking: boolean, request: string) => {
      const { keys } = JSON.parse(request.slice(request.indexOf('{'))) as { keys: string[] };
      const values = keys.map((key) => ({ value: isLacking ? null : rows.get(key), position: db.position }));
      return { status: 200, headers: { 'shiplog-step': 'behind' }, body: JSON.stringify({ values }) };
    };
    let count = 0;
    // The first answer lacks its pages, the second is the node's own, and all others come from behind.
    other.link.answers = (request) =>
      /^POST \/mget.*-page-/.test(request) && ++count !== 2 ? answerAs(count === 1, request) : undefined;
    expect(await membersOf('k')).to.have.members(NAMES);
    expect(count).to.be.above(2);
  });

  for (const [script, count] of [
    ["while redis.call('scard', KEYS[1]) > 90 do redis.call('spop', KEYS[1]) end", 90],
    ["while redis.call('scard', KEYS[1]) > 90 do pcall(redis.pcall, 'spop', KEYS[1]) end", 90],
    ["local n = 0 repeat n = n + 1 until redis.call('sadd', KEYS[1], 'member' .. n) == 1", 101],
  ] as const) {
    it(`shows no empty page to: ${script}`, async () => {
      expect(await other.wire.call('eval', script, '1', 'k')).to.equal('$-1');
      expect(await other.wire.call('scard', 'k')).to.equal(`:${count}`);
    });
  }

  it('runs whole reads one at a time, beside other commands, and in the protocol of each client (slow)', async () => {
    const many = Array.from({ length: 600 }, (_, index) => `member${index}`.padEnd(40, '.'));
    await rig.wire.call('sadd', 'many', ...many);
    const modern = other.connect();
    await modern.call('hello', '3');
    // A whole read asks for 64 pages at a time.
    const pattern = /^POST \/mget([^,]*,){60}/;
    other.link.holds = pattern;
    const first = membersOf('many');
    await other.link.untilHolding();
    const second = modern.call('smembers', 'many');
    expect(await other.connect().call('sismember', 'k', 'member7')).to.equal(':1');
    await other.link.deliver();
    expect(await first).to.have.members(many);
    expect(await second).to.match(/^~600 /);
    const readCount = other.countRequests(pattern);
    await using cold = await GatewayRig.start(node, {
      path: 'optimistic',
      leafBytes: LEAF_BYTES,
      prefix: rig.prefix,
    });
    expect(await cold.wire.call('rename', 'many', 'moved')).to.equal('+OK');
    expect(readCount, 'the second reader finds the pages of the first').to.equal(cold.countRequests(pattern));
    expect(await membersOf('moved')).to.have.members(many);
  });

  it('gives a renamed or copied collection pages of its own', async () => {
    await rig.wire.pipeline([
      ['sadd', 'k', 'last'],
      ['rename', 'k', 'moved'],
      ['copy', 'moved', 'copy'],
    ]);
    for (const key of (await storedRows()).keys()) {
      if (key.includes(`/k${PAGE_MARK}`) || key.includes('/moved')) await db.del(key);
    }
    expect(await membersOf('copy')).to.have.members([...NAMES, 'last']);
  });

  it("does not take a client's key for a page", async () => {
    const lookalike = `k${PAGE_MARK}${'a'.repeat(32)}`;
    await rig.wire.call('set', lookalike, 'v');
    expect(await other.wire.call('keys', '*')).to.equal(`*2 $1 k $${lookalike.length} ${lookalike}`);
  });

  it('keeps one value under a key that is binary, or too long for pages', async () => {
    for (const key of ['\xff', 'k'.repeat(1_000)]) {
      expect(await rig.wire.call('sadd', key, ...NAMES)).to.equal(':100');
      expect(await membersOf(key)).to.deep.equal(NAMES);
    }
    expect(await rig.wire.call('sadd', '\xff', 'x'.repeat(1_100_000))).to.include('a shorter key in UTF-8');
  });

  it('refuses a write beyond the limit whole, and counts one from half of it on', async () => {
    await using small = await GatewayRig.start(node, {
      path,
      leafBytes: LEAF_BYTES,
      prefix: rig.prefix,
      collectionBytesMax: 2_000,
    });
    expect(await small.wire.call('sadd', 'k', 'fits')).to.equal(':1');
    const before = await storedRows();
    expect(await small.wire.call('sadd', 'k', 'x'.repeat(1_000))).to.include(
      'would exceed the limit of 2000 bytes',
    );
    expect(await storedRows()).to.deep.equal(before);
    expect(small.local.gateway.figures()).to.include({
      largeCollectionWrites: 1,
      refusedCollectionWrites: 1,
    });
  });

  it('writes pages ahead of a batch that has no room for them, and starts over if one has vanished', async () => {
    const long = ['a', 'b', 'c'].map((letter) => letter.repeat(2_000_000));
    rig.link.holds = /"check":"[^"]*-page-(?!0{32})/;
    const reply = rig.wire.call('sadd', 'large', ...long);
    await rig.link.untilHolding();
    await db.del(await leafWith(long[0]!));
    await rig.link.deliver();
    expect(await rig.clock.stepUntil(reply, 1)).to.equal(':3');
    expect(await other.wire.call('sismember', 'large', long[0]!)).to.equal(':1');
  });

  it('asks for a key reservation if a page is replaced while an optimistic run reads it', async () => {
    await using slow = await GatewayRig.start(node, {
      path: 'optimistic',
      leafBytes: LEAF_BYTES,
      prefix: rig.prefix,
    });
    slow.link.holds = PAGE_READS;
    const reply = slow.wire.call('sadd', 'k', 'member99');
    await slow.link.untilHolding();
    await rig.wire.call('srem', 'k', ...NAMES.slice(50));
    await slow.link.deliver();
    expect(await reply).to.equal(':1');
    const [question, write] = slow.link.requests.filter((request) => WRITES.test(request));
    expect(question).to.match(/"operations":\[\{"check":[^}]*\}\]/);
    expect(write).to.include('"set"');
  });

  describe('of format 2', () => {
    const COMMANDS = {
      hash: {
        write: ['hset', 'hash', ...NAMES.slice(0, 40), 'token', '\xff\0'],
        read: ['hget', 'hash', 'token'],
        reply: '$2 \xff\0',
      },
      set: {
        write: ['sadd', 'set', ...NAMES.slice(0, 40), 'Zo\xc3\xab'],
        read: ['sismember', 'set', 'Zo\xc3\xab'],
        reply: ':1',
      },
      zset: {
        write: [
          'zadd',
          'zset',
          ...NAMES.slice(0, 40).flatMap((name, index) => [`${index}.5`, name]),
          'inf',
          'late',
        ],
        read: ['zrangebyscore', 'zset', '39', 'inf'],
        reply: '*2 $8 member39 $4 late',
      },
    };

    for (const [type, { write, read, reply }] of Object.entries(COMMANDS)) {
      it(`reads and writes a ${type} as the fixture has it`, async () => {
        const url = new URL(`../../fixtures/collections-2/${type}.json`, import.meta.url);
        const prefix = `${rig.prefix}0/`;
        const fixture = Object.entries(JSON.parse(readFileSync(url, 'utf8')) as Record<string, string>);
        expect(fixture.filter(([key]) => isPageKey(key))).to.have.length.above(4);
        await db.batch(fixture.map(([key, value]) => ({ set: prefix + key, value })));
        expect(await other.wire.call(...read)).to.equal(reply);

        await rig.wire.pipeline([['select', '1'], write]);
        const written = await storedRows();
        expect(fixture.map(([key]) => [key, written.get(`${rig.prefix}1/${key}`)])).to.deep.equal(fixture);
      });
    }
  });
});
