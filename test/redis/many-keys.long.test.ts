/** Commands whose keys take several requests are atomic. Each test writes between two of those requests. */
import { writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { LIMITS, MIB } from '../../lib/base/limits.ts';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { FaultyLink } from './faulty-link.ts';
import { startLocalGateway } from './local-gateway.ts';
import { Wire, itemsOf } from './wire.ts';

const [ADMIN, READER] = ['admin', 'reader'].map((name) => name.padEnd(32, '0')) as [string, string];
const keysOf = (count: number): string[] => [
  'first',
  ...Array.from({ length: count - 2 }, (_, index) => `k${index}`),
  'last',
];
const READ_KEYS = keysOf(LIMITS.readKeysMax + 1);
const WRITE_KEYS = keysOf(LIMITS.batchOperationsMax + 1);
const READ_OF_LAST = /^POST \/mget.*\/last"/;
const COMMIT = /"step":"commit"/;
const endsOf = (reply: string): string[] => [itemsOf(reply)[0]!.trim(), itemsOf(reply).at(-1)!.trim()];

describe('a command with more keys than one request takes', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let resources: AsyncDisposableStack;
  let link: FaultyLink;
  let wire: Wire;
  /** A client of another gateway, whose requests are never held. */
  let other: Wire;
  let siteCount = 0;

  before(async () => {
    cluster = await TestCluster.create();
    await writeFile(`${cluster.directory}/tokens`, `admin ${ADMIN}\nclient-read ${READER}\n`);
    node = await cluster.start('node', { 'token-file': `${cluster.directory}/tokens` });
    node.accessToken = ADMIN;
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    siteCount += 1;
    resources = new AsyncDisposableStack();
    link = resources.use(await FaultyLink.to(node));
    [wire, other] = [await connect(link), await connect(node)];
  });
  afterEach(() => resources.disposeAsync());

  async function connect(target: { readonly url: string }, token = ADMIN): Promise<Wire> {
    const options = { prefix: `site${siteCount}/`, access: { token }, hasNearCache: false };
    return resources.use(new Wire(resources.use(await startLocalGateway([target], options)).port));
  }

  /** Returns the last reply of `commands`. It runs `meanwhile` before a request that matches reaches the node. */
  async function interrupted(
    commands: readonly string[][],
    request: RegExp,
    meanwhile: () => Promise<unknown>,
  ): Promise<string> {
    link.holds = request;
    const replies = wire.pipeline(commands);
    await link.untilHolding(20_000);
    await meanwhile();
    await link.deliver();
    return (await replies).at(-1)!;
  }

  /** Runs `work` while another gateway repeats a transaction as fast as it can. */
  async function besideWriter<Result>(
    write: (round: string) => string[][],
    work: () => Promise<Result>,
  ): Promise<Result> {
    const stop = new AbortController();
    await other.pipeline(write('0'));
    const writing = (async () => {
      for (let round = 1; !stop.signal.aborted; round += 1) {
        await other.pipeline([['multi'], ...write(String(round)), ['exec']]);
      }
    })();
    try {
      return await work();
    } finally {
      stop.abort();
      await writing;
    }
  }

  const setBoth = (value: string): Promise<string> => other.call('mset', 'first', value, 'last', value);
  const NEW_ENDS = ['$3\r\nnew', '$3\r\nnew'];

  it('shows all of an MSET in an MGET, also with a token that only reads', async () => {
    await setBoth('old');
    wire = await connect(link, READER);
    const reply = await interrupted([['mget', ...READ_KEYS]], READ_OF_LAST, () => setBoth('new'));
    expect(endsOf(reply)).to.deep.equal(NEW_ENDS);
  });

  it('shows all of an MSET in an MGET whose values exceed one response', async () => {
    await setBoth('old');
    for (const key of ['a', 'b']) await other.call('set', key, 'x'.repeat(9 * MIB));
    const secondPart = /^POST \/mget[^[]*\["site\d+\/0\/b"/;
    const reply = await interrupted([['mget', 'first', 'a', 'b', 'last']], secondPart, () => setBoth('new'));
    expect(endsOf(reply)).to.deep.equal(NEW_ENDS);
  });

  it('shows all of an MSET in a transaction that reads two databases, and sends no write', async () => {
    const setInTwo = (value: string): Promise<unknown> =>
      other.pipeline([
        ['multi'],
        ['set', 'first', value],
        ['select', '1'],
        ['set', 'last', value],
        ['select', '0'],
        ['exec'],
      ]);
    await setInTwo('old');
    const commands = [
      ['multi'],
      ['mget', ...READ_KEYS.slice(0, -1)],
      ['select', '1'],
      ['get', 'last'],
      ['exec'],
    ];
    const [values, , last] = itemsOf(await interrupted(commands, READ_OF_LAST, () => setInTwo('new')));
    expect([endsOf(values!)[0], last!.trim()]).to.deep.equal(NEW_ENDS);
    expect(link.requests.filter((request) => request.startsWith('POST /batch'))).to.deep.equal([]);
  });

  it('counts none of the keys of a DEL in an EXISTS', async () => {
    await setBoth('old');
    const reply = await interrupted([['exists', ...READ_KEYS]], READ_OF_LAST, () =>
      other.call('del', 'first', 'last'),
    );
    expect(reply).to.equal(':0\r\n');
  });

  it('counts none of the keys that expire together', async () => {
    await other.pipeline([
      ['multi'],
      ['set', 'first', 'x', 'px', '2000'],
      ['set', 'last', 'x', 'px', '2000'],
      ['exec'],
    ]);
    // The log's deletes would hide the early key too.
    link.answers = (request) =>
      request.startsWith('GET /watch') ? { status: 200, body: '{"position":"99.0000-1"}\n' } : undefined;
    expect(await interrupted([['exists', ...READ_KEYS]], READ_OF_LAST, () => sleep(2_100))).to.equal(
      ':0\r\n',
    );
  });

  it('ends although the writes beside it were to other keys', async () => {
    await setBoth('new');
    const reply = await interrupted([['mget', ...READ_KEYS]], READ_OF_LAST, () => node.set('elsewhere', 'x'));
    expect(endsOf(reply)).to.deep.equal(NEW_ENDS);
  });

  it('finds a member in a SUNION while it moves to a set that has been read', async () => {
    await other.call('sadd', 'last', 'member');
    const reply = await interrupted([['sunion', ...WRITE_KEYS]], READ_OF_LAST, () =>
      other.call('smove', 'last', 'first', 'member'),
    );
    expect(reply).to.equal('*1\r\n$6\r\nmember\r\n');
  });

  it('deletes nothing before the commit of a DEL, and counts the keys that existed', async () => {
    await setBoth('old');
    let writing: Promise<string> | undefined;
    const reply = await interrupted([['del', ...WRITE_KEYS, 'first']], COMMIT, async () => {
      expect(await other.call('exists', 'first', 'last')).to.equal(':2');
      writing = other.call('mset', 'first', 'new', 'k1', 'new');
    });
    expect([reply, await writing]).to.deep.equal([':2\r\n', '+OK']);
    expect(link.requests.filter((request) => request.includes('"attempt":2'))).to.have.length(0);
    expect(await other.call('mget', 'first', 'k1', 'last')).to.equal('*3 $3 new $3 new $-1');
  });

  it('locks the keys of an UNLINK again after a restart of the primary', async () => {
    await setBoth('old');
    const reply = await interrupted([['unlink', ...WRITE_KEYS]], COMMIT, async () => {
      await node.stop();
      await node.restart();
      await other.call('set', 'k1', 'new');
    });
    expect([reply, await other.call('dbsize')]).to.deep.equal([':3\r\n', ':0']);
  });

  it('deletes both keys of a busy writer, or neither, with a DEL in a transaction', async () => {
    const commands = [
      ['multi'],
      ['mget', 'first', 'last'],
      ['del', ...WRITE_KEYS],
      ['set', 'done', '1'],
      ['exec'],
    ];
    const replies = await besideWriter(
      (round) => [['mset', 'first', round, 'last', round]],
      () => wire.pipeline(commands),
    );
    const [values, count] = itemsOf(replies.at(-1)!);
    expect([endsOf(values!)[0], count]).to.deep.equal([endsOf(values!)[1], ':2\r\n']);
  });

  it('commits a transaction that reads the keys of a busy writer', async () => {
    const commands = [['multi'], ['mget', ...READ_KEYS], ['incr', 'reports'], ['exec']];
    const replies = await besideWriter(
      (round) => [['mset', 'first', round, 'last', round]],
      () => wire.pipeline(commands),
    );
    const [values, count] = itemsOf(replies.at(-1)!);
    expect([endsOf(values!)[0], count]).to.deep.equal([endsOf(values!)[1], ':1\r\n']);
  });

  for (const command of ['sunion', 'sunionstore']) {
    it(`finds every member with a ${command.toUpperCase()} of sets with pages, beside a busy writer`, async () => {
      const members = Array.from({ length: 4_000 }, (_, index) => `member-with-a-long-name-${index}`);
      await other.call('sadd', 'first', ...members);
      await other.call('sadd', 'last', ...members);
      const move = (round: string): string[][] => {
        const [to, from] = Number(round) % 2 === 0 ? ['first', 'last'] : ['last', 'first'];
        return [
          ['srem', from, `moving${Number(round) - 1}`],
          ['sadd', to, `moving${round}`],
        ];
      };
      const argv = command === 'sunion' ? [command, ...WRITE_KEYS] : [command, 'union', ...WRITE_KEYS];
      const [reply] = await besideWriter(move, () => wire.pipeline([argv]));
      expect(reply!.split('\r\n', 1)[0]).to.equal(command === 'sunion' ? '*4001' : ':4001');
    });
  }
});
