import { expect } from 'chai';
import { BodyBudget } from '../../lib/base/body-budget.ts';
import type { ShiplogError } from '../../lib/base/errors.ts';
import { LIMITS, MIB } from '../../lib/base/limits.ts';
import { typeMarkOf } from '../../lib/protocol/collection-mark.ts';
import { InputPages, OPEN_ROOTS_MAX } from '../../lib/services/import/input-pages.ts';
import { executeBatch } from '../../lib/services/write-api.ts';
import { sleep } from '../../lib/env/time/clock.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';
import { changeOf, collectionOf } from '../support/paged-collection.ts';

describe('an import of a large collection', () => {
  const { root, pages } = collectionOf('k', ['a', 'b']);
  const [first, last] = [
    { key: 'a', value: '1' },
    { key: 'z', value: '2' },
  ];
  let cluster: MemoryCluster;
  let primary: Machine;

  beforeEach(async () => {
    ({ cluster, primary } = await MemoryCluster.pair());
  });
  afterEach(() => cluster.stopAll());

  async function load(
    rows: readonly { key: string; value: string }[],
    beforeEnd = (): Promise<unknown> => Promise.resolve(),
  ): Promise<{ lines: number; error: ShiplogError | undefined }> {
    const chunks = rows.map(({ key, value }) => Buffer.from(`${JSON.stringify({ key, value })}\n`));
    const run = primary.node.imports.begin({
      id: undefined,
      durability: {},
      skip: 0,
      body: { next: async () => chunks.shift() ?? void (await beforeEnd()), stop: () => {} },
      budget: new BodyBudget(64 * MIB),
      checkKey: () => {},
      onProgress: () => {},
    });
    const error = await cluster.clock.until(run.ended);
    return { lines: run.durableLines, error };
  }

  const lsnOf = ({ key }: { key: string }): number => primary.node.reads.read(key)!.position.lsn;

  it('writes each root after its pages, also with another root between them', async () => {
    const between = collectionOf('k\0', ['c']);
    const rows = [first, root, between.root, ...between.pages, ...pages, last];
    expect(await load(rows)).to.deep.equal({ lines: rows.length, error: undefined });
    expect(lsnOf(root)).to.be.above(Math.max(...pages.map(lsnOf)));
    expect(lsnOf(between.root)).to.be.above(Math.max(...between.pages.map(lsnOf)));
  });

  it('takes pages that come before their root', async () => {
    expect(await load([...pages, root])).to.deep.equal({ lines: 4, error: undefined });
    expect(primary.get('k')).to.equal(root.value);
  });

  it('takes a key twice, with the pages after the first root and before the second', async () => {
    const second = collectionOf('k', ['b', 'c']);
    expect((await load([root, ...pages, ...second.pages, second.root])).error).to.equal(undefined);
    expect(primary.get('k')).to.equal(second.root.value);
  });

  it('keeps its pages until their root follows, however the collection changes meanwhile', async () => {
    await load([root, ...pages]);
    const changeAndWait = async (): Promise<void> => {
      await sleep(cluster.clock, 1_000);
      const writes = changeOf({ root, pages }, collectionOf('k', ['c'])).map((operation) => ({
        operation,
        condition: {},
      }));
      await executeBatch(primary.node.writes, writes, {});
      await sleep(cluster.clock, 40_000);
    };
    expect(await load([root, ...pages], changeAndWait)).to.deep.equal({ lines: 4, error: undefined });
    for (const { key, value } of [root, ...pages]) expect(primary.get(key)).to.equal(value);
  });

  for (const [what, damaged] of Object.entries({
    missing: pages.slice(0, -1),
    altered: [...pages.slice(0, -1), { ...pages.at(-1)!, value: 'altered' }],
  })) {
    it(`skips a root whose page is ${what}, goes on, and names it`, async () => {
      const rows = [first, root, ...damaged, last];
      const { lines, error } = await load(rows);
      expect(error?.message).to.include('line 2: skipped 1 damaged collection ("k")');
      expect(error?.extra).to.deep.include({ damaged: ['k'], lines: rows.length });
      expect(lines).to.equal(rows.length);
      expect(['a', 'k', 'z'].map((key) => primary.get(key))).to.deep.equal(['1', undefined, '2']);
    });

    it(`does not take an earlier copy for a page that is ${what}`, async () => {
      await load([root, ...pages]);
      const lsn = lsnOf(root);
      for (const rows of [
        [root, ...damaged, last],
        [...damaged, root, last],
      ]) {
        const { lines, error } = await load(rows);
        expect(error?.message).to.include('pages are missing from the input, or were edited there');
        expect(error?.extra).to.deep.include({ damaged: ['k'] });
        expect([lines, lsnOf(root)]).to.deep.equal([rows.length, lsn]);
      }
    });
  }

  it('remembers the pages of a collection until it is told to forget them, and of few collections at a time', () => {
    const input = new InputPages();
    for (const { key, value } of pages) input.add(key, value);
    expect(input.bytes).to.be.above(0);
    expect(input.hasAll('k', root.value)).to.equal(true);
    input.forget('k');
    expect(input.bytes).to.equal(0);
    for (const { key, value } of pages) input.add(key, value);
    for (let index = 0; index < OPEN_ROOTS_MAX; index += 1) input.add(index + pages[1]!.key, pages[1]!.value);
    expect(input.hasAll('k', root.value)).to.equal(false);
  });

  it('refuses a collection that is too large once it has a line for each member (slow)', async () => {
    const element = JSON.stringify('x'.repeat(1_020));
    const elements = Array.from({ length: Math.floor(LIMITS.valueBytesMax / 1_023) - 1 }, () => element);
    const { error } = await load([{ key: 'k', value: `${typeMarkOf('list')}[${elements.join()}]}` }]);
    expect(error?.message).to.match(/^line 1: the value has \d+ bytes in its stored form/);
  });

  it('skips a small collection that is nested too deeply to be one', async () => {
    const value = `${typeMarkOf('set')}${'['.repeat(100_000)}${']'.repeat(100_000)}}`;
    expect((await load([{ key: 'k', value }])).error?.message).to.include('no longer a valid set');
  });
});
