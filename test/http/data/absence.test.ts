import { expect } from 'chai';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';

interface Answer {
  readonly status: number;
  readonly position: string;
  readonly detail: string;
  readonly values: readonly { readonly absentSince?: string }[];
}

describe('a condition on how long a key has been missing', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());

  async function post(target: string, body: object): Promise<Answer> {
    const response = await fetch(node.url + target, { method: 'POST', body: JSON.stringify(body) });
    return { ...((await response.json()) as Answer), status: response.status };
  }
  const batch = (...operations: readonly object[]): Promise<Answer> => post('/batch', { operations });
  const read = (key: string): Promise<Answer> => post('/mget?absence=true', { keys: [key] });

  it('holds from the last delete on, which a read reports', async () => {
    const before = await read('k');
    const { position } = await batch({ set: 'k', value: 'x' }, { del: 'k' });
    expect((await read('k')).values).to.deep.equal([{ key: 'k', value: null, absentSince: position }]);
    const late = await batch({ set: 'k', value: 'late', ifAbsentSince: before.position });
    expect(late).to.include({ status: 412 });
    expect(late.detail).to.include('may have been written since');
    expect(await batch({ set: 'k', value: 'new', ifAbsentSince: position })).to.include({ status: 200 });
    expect(await batch({ check: 'k', ifAbsentSince: position })).to.include({ status: 412 });
  });

  it('counts a delete of a missing key only if it is forced', async () => {
    const check = { check: 'never', ifAbsentSince: (await read('never')).position };
    await batch({ del: 'never' });
    expect(await batch(check)).to.include({ status: 200 });
    await batch({ del: 'never', force: true });
    expect(await batch(check)).to.include({ status: 412 });
  });

  it('fails for a position from before a restart that the node can not vouch for', async () => {
    const check = { check: 'gone', ifAbsentSince: (await read('gone')).position };
    await batch({ set: 'gone', value: 'x' }, { del: 'gone' });
    await node.stop();
    node = await cluster.start('node');
    expect(await batch(check)).to.include({ status: 412 });
  });

  for (const fields of [
    { ifAbsentSince: 'yesterday' },
    { ifAbsentSince: '1.c04d-1', ifMatch: '*' },
    { force: 1 },
  ]) {
    it(`refuses ${JSON.stringify(fields)}`, async () => {
      const answer = await batch({ del: 'k', ...fields });
      expect(answer).to.include({ status: 400 });
      expect(answer.detail).to.include(`operations[0].${Object.keys(fields)[0]}`);
    });
  }
});
