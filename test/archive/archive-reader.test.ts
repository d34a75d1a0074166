import { expect } from 'chai';
import { boundsOf } from '../../lib/protocol/key-range.ts';
import { operationsOf } from '../../lib/protocol/operation-codec.ts';
import { ArchivedLog, collect, failureOf, put } from './archived-log.ts';

describe('ArchiveReader', () => {
  let log: ArchivedLog;
  beforeEach(() => {
    log = new ArchivedLog();
    log.writeThrough(30);
  });

  const ALL = { afterLsn: 0, chain: 0, throughLsn: 30 };

  it('fetches only the parts that overlap the bounds', async () => {
    const names = await log.putSnapshot(30);
    const [reader, { snapshots }] = [await log.reader(), await log.catalog()];
    log.store.requests.length = 0;
    const parts = await collect(reader.rows(snapshots[0]!, boundsOf({ from: 'key-3', before: 'key-6' })));
    expect(parts.flat().map(({ key }) => String(key))).to.eql(['key-3', 'key-4', 'key-5']);
    expect(log.store.requests.map(({ name }) => name)).to.eql(names.slice(1, 3));
  });

  it('yields each batch once from objects that overlap or outlast their epoch', async () => {
    log.putLog(1, 12);
    log.putLog(8, 30);
    log.beginEpoch(2, 20);
    log.writeThrough(30);
    log.putLog(21, 30);
    expect(await collect((await log.reader()).batches(ALL))).to.eql(log.batches);
  });

  it('cuts the last batch at an LSN inside its frame, with the chain of the shorter frame', async () => {
    log.write([put('a', '1'), put('b', '2'), put('c', '3')]);
    log.putLog(1, 33);
    const batches = await collect((await log.reader()).batches({ afterLsn: 30, throughLsn: 32 }));
    log.write(operationsOf(log.batches.pop()!).slice(0, 2));
    expect(batches).to.eql([log.batches.at(-1)]);
  });

  it('goes on when small objects are joined under it', async () => {
    const small = Array.from({ length: 30 }, (_, index) => log.putLog(index + 1, index + 1));
    const batches = (await log.reader()).batches(ALL);
    const first = await batches.next();
    log.putLog(1, 30);
    for (const name of small) log.store.objects.delete(name);
    expect([first.value, ...(await collect(batches))]).to.eql(log.batches);
    expect(log.store.requestCount('list')).to.equal(2);
  });

  it('takes other objects in place of a damaged one', async () => {
    log.damage(log.putLog(1, 30));
    log.putLog(1, 15);
    log.putLog(16, 30);
    expect(await collect((await log.reader()).batches(ALL))).to.eql(log.batches);
  });

  it('names an object that is damaged or gone, and the position before a hole', async () => {
    const names = [log.putLog(1, 10), log.putLog(11, 20)];
    const reader = await log.reader();
    const read = (): Promise<string> => failureOf(collect(reader.batches(ALL)));
    expect(await read()).to.equal('not-archived: the archive lacks the log right after 1.0001-20');
    log.damage(names[1]!);
    expect(await read()).to.contain(`${names[1]} is damaged`);
    log.store.objects.delete(names[0]!);
    expect(await read()).to.contain(`${names[0]} is missing`);
  });

  it('refuses an object with the right LSNs from another log', async () => {
    log.putLog(1, 15);
    const other = new ArchivedLog(log.store);
    other.writeThrough(30, 'other');
    const name = other.putLog(16, 30);
    const failure = await failureOf(collect((await log.reader()).batches(ALL)));
    expect(failure).to.contain(`${name} is damaged: it continues another log`);
  });

  it("passes a store's failure on, and does not take it for damage", async () => {
    log.putLog(1, 15);
    log.putLog(16, 30);
    const reader = await log.reader();
    log.store.fault = 'refusing';
    expect(await failureOf(collect(reader.batches(ALL)))).to.contain('can not get');
  });
});
