import { expect } from 'chai';
import { type SinonSpiedMember, spy } from 'sinon';
import { executeBatch } from '../../../lib/services/write-api.ts';
import { typeMarkOf } from '../../../lib/protocol/collection-mark.ts';
import type { DataOperation } from '../../../lib/protocol/operation.ts';
import { del, put } from '../../support/log-writer.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import type { KeyPageRequest } from '../../../lib/storage/table/read/scans.ts';
import { MemoryStore } from '../../support/memory-store.ts';
import { RedisSupport } from '../../../lib/redis/primary/redis-support.ts';

describe('the census of queues', () => {
  let cluster: MemoryCluster;
  let primary: Machine;
  let replica: Machine;
  let pages: SinonSpiedMember<MemoryStore['scan']>;

  beforeEach(async () => {
    ({ cluster, primary, replica } = await MemoryCluster.pair());
    pages = spy(MemoryStore.prototype, 'scan');
  });
  afterEach(async () => {
    pages.restore();
    await cluster.stopAll();
  });

  const valueOf = (type: 'list' | 'set', length: number): string =>
    `${typeMarkOf(type)}[\n${Array.from({ length }, (_, index) => `"${index}"`).join(',\n')}\n]}`;
  const write = async (...operations: readonly DataOperation[]): Promise<void> => {
    const batch = operations.map((operation) => ({ operation, condition: {} }));
    await cluster.clock.until(executeBatch(primary.node.writes, batch));
    await cluster.clock.advance(100);
  };
  async function lengths(prefix: string, { node } = primary): Promise<readonly string[]> {
    while ((await RedisSupport.of(node).queues.measure(prefix)).isSearching) await cluster.clock.advance(10);
    return (await RedisSupport.of(node).queues.measure(prefix)).queues.map(
      ({ key, length }) => `${key} ${length}`,
    );
  }
  /** None of these keys is a queue under `a/`. */
  const others = (name: string): readonly DataOperation[] => [
    put(`a/${name}-set`, valueOf('set', 9)),
    put(`a/${name}-text`, `${typeMarkOf('string')}${valueOf('list', 9)}`),
    put(`a/${name}-cached`, valueOf('list', 9), cluster.clock.wallMs() + 3_600_000),
    put(`b/${name}`, valueOf('list', 9)),
  ];

  it('searches the keys once, and then learns of new queues from the writes, also on a replica', async () => {
    await write(...Array.from({ length: 1_000 }, (_, index) => put(`a/${index}`, '')));
    await write(put('a/old', valueOf('list', 2)), ...others('early'));
    for (const machine of [primary, replica]) expect(await lengths('a/', machine)).to.deep.equal(['a/old 2']);
    pages.resetHistory();
    await write(put('a/new', valueOf('list', 3)), put('a/old', valueOf('list', 1)), ...others('late'));
    for (const machine of [primary, replica]) {
      expect(await lengths('a/', machine)).to.deep.equal(['a/new 3', 'a/old 1']);
    }
    expect(
      pages.args.filter(([, request]) => (request as KeyPageRequest | undefined)?.detail === 'type'),
    ).to.deep.equal([]);
  });

  it('shows a queue that was emptied between two questions, and forgets it after five minutes', async () => {
    expect(await lengths('a/')).to.deep.equal([]);
    await write(put('a/jobs', valueOf('list', 1)));
    await write(del('a/jobs'));
    expect(await lengths('a/')).to.deep.equal(['a/jobs 0']);
    await cluster.clock.advance(300_000);
    expect(await lengths('a/')).to.deep.equal([]);
  });

  it('keeps the longest lists of each prefix', async () => {
    await write(...Array.from({ length: 50 }, (_, index) => put(`a/${index}`, valueOf('list', index + 2))));
    await write(put('b/short', valueOf('list', 1)));
    const longest = await lengths('a/');
    expect([longest.length, longest[0], longest.at(-1)]).to.deep.equal([30, 'a/49 51', 'a/20 22']);
    expect(await lengths('b/')).to.deep.equal(['b/short 1']);
  });

  it('knows at the first question for how long a short queue has stalled behind longer lists', async () => {
    await write(...Array.from({ length: 50 }, (_, user) => put(`a/0/seen:${user}`, valueOf('list', 9))));
    await write(put('a/0/queue:mail', valueOf('list', 1)));
    RedisSupport.of(primary.node).queues.noteSite('a/');
    await cluster.clock.advance(7_000);
    const { queues, isSearching } = await cluster.clock.until(
      RedisSupport.of(primary.node).queues.measureSites(500),
    );
    expect([isSearching, queues[0]!.key, queues[0]!.stall!.isStuck]).to.deep.equal([
      false,
      'a/0/queue:mail',
      false,
    ]);
    expect(queues[0]!.stall!.durationMs).to.be.within(7_000, 7_500);
  });

  it('lets a damaged stream commit while it times the stalls', async () => {
    RedisSupport.of(primary.node).queues.noteSite('a/');
    for (const rest of ['', ',"groups":7}', ',"groups":[null]}']) {
      await write(put('a/0/orders', `${typeMarkOf('stream')}[\n1\n],"groupLines":0${rest}`));
    }
    expect(await lengths('a/')).to.deep.equal(['a/0/orders 1']);
  });

  it('ends its work ten minutes after the last question, and then starts over (slow)', async () => {
    await lengths('a/');
    await cluster.clock.advance(600_000);
    await write(put('a/jobs', valueOf('list', 1)));
    expect(await RedisSupport.of(primary.node).queues.measure('a/')).to.deep.equal({
      queues: [],
      isSearching: true,
    });
    expect(await lengths('a/')).to.deep.equal(['a/jobs 1']);
  });
});
