import {
  closeSync,
  copyFileSync,
  openSync,
  readFileSync,
  readdirSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { expect } from 'chai';
import type { CommandContext } from '../../../lib/cli/command-context.ts';
import { type Lacks, exportDirectory } from '../../../lib/cli/inspect/directory-export.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import type { DataOperation } from '../../../lib/protocol/operation.ts';
import { hashOfValue } from '../../../lib/protocol/renewal.ts';
import { type RowContent, type RowDocument, documentOf } from '../../../lib/protocol/row.ts';
import { rejectionOf } from '../../env/rejection.ts';
import {
  DISK,
  NodeUnderTest,
  contentsOf,
  makeRoom,
  tamper,
} from '../../storage/verify/data-directory-under-test.ts';
import { del, frame, put } from '../../storage/wal/wal-under-test.ts';
import { TestCluster } from '../../support/cluster.ts';
import { flipBit, flipKey, offsetsOf } from '../../support/damage-row.ts';
import { collectionOf } from '../../support/paged-collection.ts';
import { shiplog } from '../shiplog-process.ts';

const PAGE_BYTES = 4096;
const CONTEXT = { environment: { disk: DISK, clock: new RealClock() } } as unknown as CommandContext;
const NOTHING: Lacks = { keys: [], keyRanges: [], writes: [], collections: { count: 0, keys: [] } };
const LATER_MS = 9e12;
const OLD_TABLE = new URL('../../fixtures/damaged-collection/gen-000001/store.sqlite', import.meta.url);

const keyOf = (index: number): string => `key/${String(index).padStart(4, '0')}`;
const valueOf = (key: string): string => `value of ${key}`.padEnd(100, '.');
const KEYS = Array.from({ length: 1_200 }, (_, index) => keyOf(index));
const renewalOf = (key: string, value = valueOf(key)): DataOperation =>
  ({
    kind: 'renew',
    key,
    valueBytes: value.length,
    valueHash: hashOfValue(value),
    expiresAtMs: LATER_MS,
  }) as never;

describe('shiplog export --data-dir', () => {
  let room: Awaited<ReturnType<typeof makeRoom>>;
  let node: NodeUnderTest;
  let table: string;

  beforeEach(async () => {
    room = await makeRoom();
    node = await NodeUnderTest.found(`${room.path}/node`);
    table = node.generation.databasePath;
    await node.write(...KEYS.map((key) => put(key, valueOf(key))));
  });
  afterEach(async () => {
    await node.stop();
    await room.remove();
  });

  const segments = (): string[] =>
    readdirSync(node.generation.walDirectory)
      .filter((name) => name.endsWith('.wal'))
      .map((name) => `${node.generation.walDirectory}/${name}`);
  const logOnly = (...operations: DataOperation[]): Promise<unknown> =>
    node.log(frame(operations, node.wal.history.current));
  /** Its value fills a segment, so the next write begins another. */
  const endSegment = (): Promise<void> => node.write(put('filler', 'x'.repeat(600)), del('filler'));

  /** Leaves the rows so far only in the table, as the log's retention does. */
  async function dropLog(): Promise<void> {
    await endSegment();
    await endSegment();
    for (const path of segments().slice(0, -1)) rmSync(path);
  }

  function wipePage(offset: number): void {
    const file = openSync(table, 'r+');
    writeSync(file, Buffer.alloc(PAGE_BYTES), 0, PAGE_BYTES, offset - (offset % PAGE_BYTES));
    closeSync(file);
  }

  function wipeLeafOf(key: string, tree: 'table' | 'index'): void {
    for (const offset of offsetsOf(table, tree === 'table' ? valueOf(key) : key, tree)) wipePage(offset);
  }

  async function exported({ path = node.path, prefix = '' } = {}) {
    let text = '';
    const { lacks, position } = await exportDirectory(CONTEXT, {
      path,
      prefix,
      sortPath: `${room.path}/sort`,
      write: async (chunks) => {
        for await (const chunk of chunks) text += chunk.toString();
      },
    });
    const rows = text
      .split('\n')
      .slice(1, -2)
      .map((line) => JSON.parse(line) as RowDocument);
    return { rows, keys: rows.map(({ key }) => key), lacks, position };
  }

  it("has all rows of a killed node, also those in SQLite's WAL and those that only the log has", async () => {
    const odd: RowContent[] = [
      { key: 'a/binary', value: Buffer.from([0xff, 0]) },
      { key: 'a/large', value: 'é'.repeat(9_000), expiresAtMs: LATER_MS },
    ];
    await node.write(...odd.map((row) => ({ kind: 'put', ...row }) as DataOperation), del(KEYS[0]!));
    await node.write({ kind: 'put', key: 'a/expired', value: 'x', expiresAtMs: 5 });
    await dropLog();
    await logOnly(put('a/logged', 'new'), del(KEYS[1]!), renewalOf(KEYS[2]!), put(KEYS[3]!, 'changed'));
    const { rows, lacks, position } = await exported({ path: node.copyKilled(`${room.path}/killed`) });
    const expected = [
      ...odd,
      { key: 'a/logged', value: 'new' },
      { key: KEYS[2]!, value: valueOf(KEYS[2]!), expiresAtMs: LATER_MS },
      { key: KEYS[3]!, value: 'changed' },
      ...KEYS.slice(4).map((key) => ({ key, value: valueOf(key) })),
    ];
    expect(rows).to.deep.equal(expected.map(documentOf));
    expect(lacks).to.equal(undefined);
    expect(position).to.match(new RegExp(`^1\\.\\w{4}-${node.wal.end.lsn}$`));
  });

  it("ignores the frames of SQLite's WAL from a torn one on", async () => {
    await dropLog();
    await node.write(put('torn', 'in the log too'));
    const path = node.copyKilled(`${room.path}/killed`);
    const wal = `${table.replace(node.path, path)}-wal`;
    flipBit(wal, readFileSync(wal).lastIndexOf(valueOf(KEYS.at(-1)!)));
    expect(await exported({ path })).to.deep.include({ keys: [...KEYS, 'torn'], lacks: undefined });
  });

  it('names the keys of a corrupt page and of a flipped row, and changes no file', async () => {
    await dropLog();
    await node.stop();
    wipeLeafOf(KEYS[600]!, 'table');
    for (const offset of offsetsOf(table, valueOf(KEYS[900]!), 'table')) flipBit(table, offset);
    const before = await contentsOf(node.path);
    const { keys, lacks } = await exported();
    expect(lacks!.keys).to.include.members([KEYS[600], KEYS[900]]).and.have.length.below(40);
    expect([...keys, ...lacks!.keys].toSorted()).to.deep.equal(KEYS);
    expect(lacks!.keyRanges).to.deep.equal([]);
    expect(await contentsOf(node.path)).to.deep.equal(before);
  });

  it('names the keys that a damaged count of cells hides from SQLite too', async () => {
    await dropLog();
    await node.stop();
    const offset = offsetsOf(table, valueOf(KEYS[600]!), 'table').at(-1)!;
    const countAt = offset - (offset % PAGE_BYTES) + 4;
    const content = readFileSync(table);
    content[countAt]! -= 1;
    writeFileSync(table, content);
    const { keys, lacks } = await exported();
    expect([...keys, ...lacks!.keys].toSorted()).to.deep.equal(KEYS);
  });

  it('names a key whose place in its page points to another row', async () => {
    await dropLog();
    await node.stop();
    const offset = offsetsOf(table, valueOf(KEYS[600]!), 'table').at(-1)!;
    const pointersAt = offset - (offset % PAGE_BYTES) + 8;
    const content = readFileSync(table);
    content.copy(content, pointersAt, pointersAt + 2, pointersAt + 4);
    writeFileSync(table, content);
    expect((await exported()).lacks!.keys).to.have.length(1);
  });

  it('does not vouch for the names of the lost keys if the index lacks a sound row', async () => {
    await dropLog();
    await node.stop();
    wipeLeafOf(KEYS[600]!, 'table');
    flipKey(table, KEYS[100]!, 'index');
    expect((await exported()).lacks!.keyRanges).to.deep.equal([{ after: null, before: null }]);
  });

  it('takes lost rows from the log, but gives a renewal no other value than its own', async () => {
    await dropLog();
    await node.write(put(KEYS[600]!, valueOf(KEYS[600]!)));
    await logOnly(renewalOf(KEYS[600]!), renewalOf(KEYS[5]!, 'another value'));
    await node.stop();
    wipeLeafOf(KEYS[600]!, 'table');
    const { keys, lacks } = await exported();
    expect(keys).to.include(KEYS[600]);
    expect(lacks!.keys).to.include(KEYS[5]);
  });

  it('names the range in which the index is corrupt too, unless the prefix lies outside it', async () => {
    await dropLog();
    await node.stop();
    wipeLeafOf(KEYS[600]!, 'index');
    expect(await exported(), 'all rows are sound').to.deep.include({ keys: KEYS, lacks: undefined });
    for (const index of [100, 600, 1_100]) wipeLeafOf(KEYS[index]!, 'table');
    const { keys, lacks } = await exported();
    expect(lacks!.keys).to.include.members([KEYS[100], KEYS[1_100]]);
    expect(lacks!.keyRanges).to.have.length(1);
    const { after, before } = lacks!.keyRanges[0]!;
    const unknown = KEYS.filter((key) => key > after! && key < before!);
    expect(unknown).to.include(KEYS[600]).and.have.length.below(300);
    expect(new Set([...keys, ...lacks!.keys, ...unknown]).size).to.equal(KEYS.length);
    for (const prefix of ['key/000', 'key/119']) {
      expect((await exported({ prefix })).lacks).to.equal(undefined);
    }
    expect((await exported({ prefix: 'key/06' })).lacks!.keyRanges).to.have.length(1);
  });

  it('finds all rows of a table that SQLite can not open, and vouches for them only with the whole log', async () => {
    await endSegment();
    await node.stop();
    wipePage(0);
    expect(await exported()).to.deep.include({ keys: KEYS, lacks: undefined });
    for (const path of segments().slice(0, -1)) rmSync(path);
    const keyRanges = [{ after: null, before: null }];
    expect(await exported()).to.deep.include({ keys: KEYS, lacks: { ...NOTHING, keyRanges } });
  });

  it('brings back no deleted row from a free page', async () => {
    await dropLog();
    await node.stop();
    await tamper(node.path, (database) => {
      database.pragma('auto_vacuum = INCREMENTAL');
      database.prepare('DELETE FROM kv WHERE key >= ?').run(KEYS[100]);
    });
    expect(await exported()).to.deep.include({ keys: KEYS.slice(0, 100), lacks: undefined });
  });

  it('brings back no key whose delete is in a damaged part of the log', async () => {
    await node.write(del(KEYS[0]!));
    await endSegment();
    await endSegment();
    await node.stop();
    const [deleting, last] = segments().slice(-2);
    flipBit(deleting!, 0);
    expect(await exported()).to.deep.include({ keys: KEYS.slice(1), lacks: undefined });
    rmSync(last!);
    const writes = [{ afterLsn: node.wal.end.lsn, throughLsn: null }];
    expect(await exported()).to.deep.include({ keys: KEYS.slice(1), lacks: { ...NOTHING, writes } });
  });

  it('says which writes neither the log nor the table has', async () => {
    const { lsn } = node.wal.end;
    for (const key of ['lost', 'saved', 'lost too']) await logOnly(put(key, 'x'.repeat(600)));
    await node.stop();
    const [first, , last] = segments().slice(-3);
    for (const path of [first!, last!]) flipBit(path, 400);
    const writes = [
      { afterLsn: lsn, throughLsn: lsn + 1 },
      { afterLsn: lsn + 2, throughLsn: null },
    ];
    expect(await exported()).to.deep.include({ keys: [...KEYS, 'saved'], lacks: { ...NOTHING, writes } });
  });

  it('refuses a directory in use, one in a rewind, and a table without checksums', async () => {
    expect(await rejectionOf(exported())).to.include({ code: 'data-directory-in-use' });
    await node.stop();
    const rewind = `${node.generation.walDirectory}/../rewind`;
    await DISK.makeDirectory(rewind);
    expect((await rejectionOf(exported())).message).to.include('rewound');
    rmSync(rewind, { recursive: true });
    copyFileSync(OLD_TABLE, table);
    expect((await rejectionOf(exported())).message).to.include('no checksums');
  });

  it('exits with 5, says what it lacks, and leaves a file that an import takes (slow)', async () => {
    const { root, pages } = collectionOf('set', ['first member', 'second member']);
    await node.write(root, ...pages);
    await dropLog();
    await node.stop();
    const file = `${room.path}/rescued.ndjson`;
    const whole = await shiplog(['export', '--data-dir', node.path]);
    expect([whole.code, whole.stdout.includes(valueOf(KEYS[7]!))]).to.deep.equal([0, true]);
    for (const text of [valueOf(KEYS[7]!), 'second member']) {
      for (const offset of offsetsOf(table, text, 'table')) flipBit(table, offset);
    }
    const { code, stdout, stderr } = await shiplog(['export', file, '--data-dir', node.path, '--json']);
    expect(code).to.equal(5);
    expect(JSON.parse(stdout)).to.deep.include({
      keys: KEYS.length,
      lacks: { ...NOTHING, keys: [KEYS[7]], collections: { count: 1, keys: ['set'] } },
    });
    expect(stderr).to.include(`lacks 1 key: "${KEYS[7]}"`).and.include('an import skips: "set"');
    const cluster = await TestCluster.create();
    try {
      const other = await cluster.start('other');
      expect((await shiplog(['import', file, '--url', other.url])).stderr).to.include('skipped 1 damaged');
      expect([await other.get(KEYS[8]!), await other.get('set')]).to.deep.equal([
        valueOf(KEYS[8]!),
        undefined,
      ]);
    } finally {
      await cluster.dispose();
    }
  });
});
