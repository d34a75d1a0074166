import { expect } from 'chai';
import { type Vote, VoteBook } from '../../../lib/cluster/failover/vote-book.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';

const OWN = '0'.repeat(32);

function voteFor(target: string, number: number): Vote {
  return {
    kind: 'failover',
    epoch: { number, id: String(number).repeat(32) },
    targetNodeId: target,
    targetUrl: 'http://target',
  };
}

describe('the promise book', () => {
  it('keeps earlier promises, also to the same target: an epoch may have begun with each', async () => {
    const disk = new MemoryDisk({ seed: 1 });
    await disk.makeDirectory('/data');
    const book = await VoteBook.load(disk, '/data', OWN);
    const [first, second, third] = [
      voteFor('a'.repeat(32), 2),
      voteFor('b'.repeat(32), 3),
      voteFor('a'.repeat(32), 4),
    ];
    for (const vote of [first, second, third]) await book.cast(vote);
    await book.withdraw(third.epoch.id);
    expect(book.votes).to.deep.equal([first, second]);
    expect((await VoteBook.load(disk, '/data', OWN)).votes).to.deep.equal([first, second]);
  });

  it('ends what the node had promised to itself with its next promise', async () => {
    const disk = new MemoryDisk({ seed: 1 });
    await disk.makeDirectory('/data');
    const book = await VoteBook.load(disk, '/data', OWN);
    const [own, other] = [voteFor(OWN, 2), voteFor('b'.repeat(32), 3)];
    for (const vote of [own, other]) await book.cast(vote);
    expect(book.votes).to.deep.equal([other]);
    expect(book.own).to.equal(undefined);
  });
});
