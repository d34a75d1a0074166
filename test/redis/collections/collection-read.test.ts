import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { asOneValue, readWholeCollection } from '../../../lib/redis/client/collection-call.ts';
import type { CollectionResult } from '../../../lib/redis/collections/collection-read.ts';
import { type CollectionRows, readCollection } from '../../../lib/redis/collections/collection-read.ts';
import { evaluate } from '../../../lib/redis/evaluator/run/evaluate.ts';
import { KeyLayout } from '../../../lib/redis/evaluator/stored/key-layout.ts';
import type { CollectionRequest, Member } from '../../../lib/redis/protocol/collection-document.ts';
import { typeMarkOf } from '../../../lib/protocol/collection-mark.ts';
import { pageIdOf } from '../../../lib/protocol/page-walk.ts';
import { formatPageIndex, pageKeyOf } from '../../../lib/protocol/pages.ts';
import { POSITION_ZERO } from '../../../lib/protocol/position.ts';
import { type Value, valueOf } from '../../../lib/protocol/value.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { NO_ROOM_PREFIX } from '../evaluator/stored/paged-store.ts';

const LAYOUT = new KeyLayout('site/redis/3/');
const numbers = (count: number): number[] => [...Array(count).keys()];

describe('a page of members', () => {
  const table = new Map<string, Value>();
  let readCount = 0;
  const rows: CollectionRows = {
    read(key) {
      readCount += 1;
      return table.has(key) ? { value: table.get(key)!, position: POSITION_ZERO } : undefined;
    },
    prefetch: () => undefined,
  };
  beforeEach(() => table.clear());

  /** Makes a new collection with commands that lack their key, and returns its stored key. */
  function store(
    commands: readonly (readonly string[])[],
    { name = 'k', isPaged = true, leafBytes = 256 } = {},
  ): string {
    const paging = { leafBytes, prefix: isPaged ? LAYOUT.prefix : NO_ROOM_PREFIX };
    const transaction = { commands: commands.map((argv) => argv.toSpliced(1, 0, name)) };
    const { writes } = evaluate([transaction], { items: new Map([[name, undefined]]), nowMs: 0, paging });
    const { value, pages } = writes.get(name)!;
    table.set(LAYOUT.storedKey(name), valueOf(Buffer.from(LAYOUT.storedValue(name, value))));
    pages?.forEach((page, id) => table.set(LAYOUT.pageKey(name, id), valueOf(Buffer.from(page, 'latin1'))));
    return LAYOUT.storedKey(name);
  }

  const read = async (
    key: string,
    request: Partial<CollectionRequest> = {},
    from = rows,
  ): Promise<CollectionResult> =>
    (await readCollection(from, key, { order: 'stored', limit: 7, ...request }))!;

  async function walk(key: string, request: Partial<CollectionRequest> = {}): Promise<Member[]> {
    const { members, next } = await read(key, request);
    return [...members, ...(next === undefined ? [] : await walk(key, { ...request, cursor: next }))];
  }

  const TYPES: Record<
    string,
    readonly [command: (number: number) => string[], member: (number: number) => Member]
  > = {
    hash: [(number) => ['hset', `f${number}`, `v${number}`], (number) => [`f${number}`, `v${number}`]],
    set: [(number) => ['sadd', `m${number}`], (number) => `m${number}`],
    zset: [(number) => ['zadd', `${number}.5`, `m${number}`], (number) => [`m${number}`, number + 0.5]],
    list: [(number) => ['rpush', `e${number}`], (number) => `e${number}`],
    stream: [(number) => ['xadd', `${number}-1`, 'a', 'b'], (number) => [`${number}-1`, 'a', 'b']],
  };

  for (const [type, [commandOf, memberOf]] of Object.entries(TYPES)) {
    it(`has each member of a ${type} once, in each order, with and without pages`, async () => {
      const all = numbers(150).map(memberOf);
      for (const isPaged of [false, true]) {
        const key = store(numbers(150).map(commandOf), { isPaged });
        expect(await read(key)).to.include({ type, count: 150 });
        expect(await walk(key)).to.have.deep.members(all);
        expect(await walk(key, { match: '77' })).to.deep.equal([memberOf(77)]);
        if (type === 'hash' || type === 'set') continue;
        expect(await walk(key, { order: 'rising' })).to.deep.equal(all);
        expect(await walk(key, { order: 'falling' })).to.deep.equal(all.toReversed());
      }
    });

    it(`reads few of the pages of a large ${type}`, async () => {
      const key = store(numbers(3_000).map(commandOf));
      readCount = 0;
      expect((await read(key, { order: 'falling', limit: 2 })).members).to.have.length(2);
      expect(readCount).to.be.below(table.size / 8);
    });

    it(`adds up to the value that a ${type} has without pages`, async () => {
      const commands = numbers(150).map(commandOf);
      const key = store(commands);
      const whole = await readWholeCollection(async ({ cursor }) => ({
        ...(await read(key, { cursor })),
        position: '',
      }));
      const linesOf = (value: string): string[] => value.split(/,?\n/);
      const expected = linesOf(table.get(store(commands, { isPaged: false })) as string);
      if (type === 'hash' || type === 'set') expect(linesOf(asOneValue(whole))).to.have.members(expected);
      else expect(linesOf(asOneValue(whole))).to.deep.equal(expected);
    });
  }

  it('gives up sorting a large set of equal scores, before it has read the leaves', async () => {
    const key = store([['zadd', ...numbers(6_000).flatMap((number) => ['0', `member-${number}`])]]);
    readCount = 0;
    expect(await read(key, { order: 'rising' })).to.include({ order: 'stored', count: 6_000 });
    expect(readCount).to.be.below(table.size / 2);
  });

  it('sorts only the ends of a set with many members, and searches it unsorted (slow)', async () => {
    const key = store(numbers(110_000).map(TYPES['zset']![0]), { leafBytes: 16_384 });
    expect(table.size).to.be.below(320);
    const requests = [{}, { cursor: '1000' }];
    const pages = await Promise.all(requests.map((request) => read(key, { order: 'rising', ...request })));
    expect(pages.map(({ order }) => order)).to.deep.equal(['rising', 'stored']);
    const smaller = store(numbers(21_000).map(TYPES['zset']![0]), { leafBytes: 16_384 });
    expect(await read(smaller, { order: 'rising', match: 'm' })).to.include({ order: 'stored' });
  });

  it('counts the indexes of a list from its head in both orders, and ignores case in a search', async () => {
    const key = store([['rpush', 'Ab', 'c', 'aB', 'd']]);
    expect(await read(key, { order: 'falling', match: 'AB' })).to.deep.include({
      members: ['aB', 'Ab'],
      indexes: [2, 0],
    });
  });

  it('keeps members with equal checksums together', async () => {
    const twins = ['plumless', 'buckeroo'];
    const key = store([['sadd', ...twins, ...numbers(100).map((number) => `member-${number}`)]]);
    expect(await walk(key, { limit: 1 }))
      .to.have.length(102)
      .and.include.members(twins);
  });

  it('ends early after large members, also if they do not match', async () => {
    const key = store([['rpush', ...numbers(3).map((number) => String(number).repeat(0.6 * MIB))]]);
    expect((await read(key)).members).to.have.length(2);
    expect(await read(key, { match: '2' })).to.deep.include({ members: [], next: '2' });
  });

  it('has bytes in base64, and names a key that is stored under its hash', async () => {
    const key = store([['zadd', '-inf', '\xff\0', '1', '\xc3\xa4']], { name: '\xfe' });
    expect(await read(key)).to.deep.include({
      members: [
        [{ base64: '/wA=' }, '-inf'],
        ['ä', 1],
      ],
      redisKey: { prefix: LAYOUT.prefix, name: '\xfe' },
    });
  });

  it('waits for pages that are on the disk', async () => {
    const key = store(numbers(150).map(TYPES['set']![0]));
    const fetched = new Set<string>();
    const cold: CollectionRows = {
      read: (rowKey) => (fetched.has(rowKey) ? rows.read(rowKey) : expect.fail('a read would block')),
      prefetch: (keys) => Promise.resolve().then(() => keys.forEach((each) => fetched.add(each))),
    };
    expect(await read(key, { limit: 1 }, cold)).to.deep.equal(await read(key, { limit: 1 }));
  });

  it('does not exist for a missing key, a string or a page', async () => {
    store(numbers(150).map(TYPES['set']![0]));
    table.set('text', 'hello');
    for (const key of ['none', 'text', [...table.keys()][1]!]) expect(await read(key)).to.equal(undefined);
  });

  it('is refused for a wrong cursor', async () => {
    for (const [commandOf] of Object.values(TYPES)) {
      expect(await rejectionOf(read(store([commandOf(1)]), { cursor: '-1' }))).to.include({
        code: 'bad-request',
      });
    }
  });

  it('is refused for a malformed value, a missing page, and a tree that repeats one page (slow)', async () => {
    const lacking = store(numbers(150).map(TYPES['set']![0]));
    table.delete([...table.keys()][1]!);
    table.set('malformed', `${typeMarkOf('hash')}[\n["visits",8]\n]}`);
    let page = `${typeMarkOf('set')}[\n"a"\n]}`;
    for (let height = 1; height <= 30; height += 1) {
      const entry = [pageIdOf(page), 1, 1, 1] as const;
      table.set(pageKeyOf('endless', entry[0]), page);
      page = formatPageIndex({ height, entries: [entry, entry] });
    }
    table.set('endless', `${typeMarkOf('set')}\n${page}\n}`);
    for (const key of [lacking, 'malformed', 'endless']) {
      expect(await rejectionOf(walk(key)), key).to.include({ code: 'damages-collection' });
    }
  });
});
