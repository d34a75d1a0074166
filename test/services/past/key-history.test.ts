import { expect } from 'chai';
import type { HistoryEntry } from '../../../lib/protocol/history-document.ts';
import { parsePosition } from '../../../lib/protocol/position.ts';
import { UndoPair, at, del, put } from './undo-pair.ts';

function summaryOf(entry: HistoryEntry): string {
  if (entry.type !== 'set') return entry.type;
  return entry.time === null ? `${entry.value}, without a time` : entry.value!;
}

describe('the history of a key', () => {
  let cluster: UndoPair;
  afterEach(() => cluster.stopAll());

  const namesWith = (part: string): string[] =>
    cluster.objectStore.names().filter((name) => name.includes(part));

  it('is empty for a key that was never written', async () => {
    cluster = await UndoPair.start();
    await cluster.write(put('key', 'v'), put('k\0', 'v'));
    const { since, earliest, ...rest } = await cluster.history({ key: 'k' });
    expect(rest).to.deep.equal({ entries: [], count: 0, next: null });
    expect(parsePosition(earliest!)).to.include({ lsn: 1 });
    expect(cluster.clock.wallMs() - Date.parse(since!)).to.be.within(2_000, 10_000);
  });

  it('has the present value if the node has no archive and has removed its log', async () => {
    cluster = await UndoPair.start({ archive: null });
    await cluster.write(put('k', 'first'), put('k', 'second'));
    await cluster.outgrowLog();
    const { entries, earliest } = await cluster.history({ key: 'k' });
    expect(entries.map(summaryOf)).to.deep.equal(['second, without a time']);
    expect(earliest).to.equal(null);
  });

  it('shows a gap in the archive, and the value that a snapshot has kept from it', async () => {
    cluster = await UndoPair.start({ archive: { retentionMs: 140_000 } });
    await cluster.write(put('k', 'before'));
    await cluster.clock.advance(2_000);
    const earlier = namesWith('/log/');
    await cluster.write(put('k', 'unknown'), put('k', 'in the snapshot'));
    await cluster.clock.untilTrue(() => namesWith('/manifest').length === 2);
    const lost = namesWith('/log/').filter((name) => !earlier.includes(name));
    await cluster.write(del('k'));
    await cluster.outgrowLog();
    for (const name of lost) cluster.objectStore.objects.delete(name);
    const { entries, earliest } = await cluster.history({ key: 'k' });
    expect(entries.map(summaryOf)).to.deep.equal([
      'delete',
      'in the snapshot, without a time',
      'gap',
      'before',
    ]);
    await cluster.undo({ to: at(parsePosition(earliest!)!) });
    expect(cluster.primary.get('k')).to.equal('in the snapshot');
  });

  it('skips the log after the last write of a key that exists', async () => {
    cluster = await UndoPair.start();
    await cluster.write(put('k', 'v'));
    await cluster.clock.advance(2_000);
    const earlier = namesWith('/log/');
    await cluster.outgrowLog();
    const { requests } = cluster.objectStore;
    requests.length = 0;
    expect((await cluster.history({ key: 'k' })).entries.map(summaryOf)).to.deep.equal(['v']);
    const fetched = requests.filter(({ method, name }) => method === 'get' && name.includes('/log/'));
    expect(earlier).to.include.members(fetched.map(({ name }) => name));
  });
});
