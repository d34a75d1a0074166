import { expect } from 'chai';
import {
  type FolderPage,
  type ListKeys,
  type TypedKeys,
  parentOf,
  readFolderPage,
} from '../../lib/console/folders.ts';
import { queryOf } from '../../lib/client/calls/calls.ts';
import { type Client, connect } from '../../lib/client/index.ts';
import { TestCluster } from '../support/cluster.ts';

describe('folders in the console', () => {
  let cluster: TestCluster;
  let db: Client;
  let url: string;
  before(async () => {
    cluster = await TestCluster.create();
    ({ url } = await cluster.start('primary'));
    db = connect(url);
  });
  after(() => cluster.dispose());

  const list: ListKeys = async (range) => {
    const headers = { accept: 'application/json' };
    const response = await fetch(`${url}/keys${queryOf({ ...range, types: true })}`, { headers });
    return (await response.json()) as TypedKeys;
  };
  const store = (keys: readonly string[]): Promise<unknown> =>
    db.batch(keys.map((set) => ({ set, value: '' })));
  const numbered = (prefix: string, count: number): readonly string[] =>
    Array.from({ length: count }, (_, index) => `${prefix}${1_000 + index}`);
  const namesOf = ({ folders, keys }: FolderPage): readonly string[] => [
    ...folders,
    ...keys.map(({ key }) => key),
  ];

  it('end at the first slash or colon after the prefix', async () => {
    await store(['a:', 'a:b', 'a:b/c:d', 'a:b:c/d', 'a:b:e', 'a::']);
    const page = await readFolderPage(list, { prefix: 'a:', after: undefined });
    expect(namesOf(page)).to.deep.equal(['a::', 'a:b/', 'a:b:', 'a:', 'a:b']);
    expect(['a:b/', 'a:b', 'a:', ''].map(parentOf)).to.deep.equal(['a:', 'a:', '', '']);
  });

  it('are skipped by the node, however large they are', async () => {
    await store(['b/1:', 'b/2:', 'b/3/', 'b/4:'].flatMap((folder) => numbered(folder, 1_000)));
    let requestCount = 0;
    const counting: ListKeys = (range) => {
      requestCount += 1;
      return list(range);
    };
    const found = await readFolderPage(counting, { prefix: 'b/', after: undefined });
    expect(namesOf(found)).to.deep.equal(['b/1:', 'b/2:', 'b/3/', 'b/4:']);
    expect(requestCount).to.be.at.most(4);
  });

  it('appear on exactly one page, and the last page is not empty (slow)', async () => {
    const names = numbered('c/', 200).map((name, index) => name + [':', ':', '/', ''][(index + 1) % 4]);
    await store(names.flatMap((name) => (/[:/]$/.test(name) ? numbered(name, 3) : [name])));
    const first = await readFolderPage(list, { prefix: 'c/', after: undefined });
    const second = await readFolderPage(list, { prefix: 'c/', after: first.next });
    expect(namesOf(first)).to.have.members(names.slice(0, 100));
    expect(namesOf(second)).to.have.members(names.slice(100));
    expect(second.next).to.equal(undefined);
  });
});
