import { expect } from 'chai';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';

describe('an idempotency key in quotes', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair();
  });
  after(() => cluster.dispose());

  async function increment(node: NodeProcess, counter: string, key: string): Promise<string> {
    const headers = { 'idempotency-key': key };
    return (await fetch(`${node.url}/incr/${counter}`, { method: 'POST', headers })).text();
  }

  it('is the same key as without them, whichever comes first', async () => {
    const pairs = [
      ['"a"', 'a'],
      ['b', '"b"'],
      ['c"\\', '"c\\"\\\\"'],
      ['"d e"', '"d e"'],
    ] as const;
    for (const [index, [first, repeat]] of pairs.entries()) {
      expect(await increment(primary, `pair${index}`, first), first).to.equal('1');
      expect(await increment(replica, `pair${index}`, repeat), repeat).to.equal('1');
    }
  });

  it('counts once if both spellings come at the same time', async () => {
    const keys = Array.from({ length: 20 }, (_, index) => [`race${index}`, `"race${index}"`]).flat();
    await Promise.all(keys.map((key) => increment(replica, 'race', key)));
    expect(await (await fetch(`${primary.url}/get/race`)).text()).to.equal('20');
  });

  it('is another key if the quotes are part of it', async () => {
    const counts = [];
    for (const key of ['"f"', '"\\"f\\""', '"f', '""']) counts.push(await increment(primary, 'odd', key));
    expect(counts).to.deep.equal(['1', '2', '3', '4']);
  });
});
