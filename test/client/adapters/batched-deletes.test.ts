import { expect } from 'chai';
import { BatchedDeletes } from '../../../lib/client/adapters/batched-deletes.ts';
import { eventually, pause } from '../../support/cluster.ts';

describe('BatchedDeletes', () => {
  let deleted: string[];
  let deletes: BatchedDeletes;

  beforeEach(() => {
    deleted = [];
    deletes = new BatchedDeletes(async (key) => deleted.push(key) > 0, undefined);
    deletes.expect(['a', 'b', 'c']);
  });

  it('sends all expected deletions with the last one, and any other deletion at once', async () => {
    for (const key of ['a', 'other', 'b']) await deletes.delete(key);
    expect(deleted).to.deep.equal(['other']);
    await deletes.delete('c');
    expect(deleted).to.deep.equal(['other', 'a', 'b', 'c']);
  });

  it('deletes only the requested keys if the caller stops early', async () => {
    await deletes.delete('a');
    await eventually(() => deleted.length > 0);
    expect(deleted).to.deep.equal(['a']);
  });

  it('forgets an announcement that the caller does not follow at once', async () => {
    await pause(5);
    await deletes.delete('a');
    expect(deleted).to.deep.equal(['a']);
  });
});
