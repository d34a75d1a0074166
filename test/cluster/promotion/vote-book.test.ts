import { expect } from 'chai';
import { type Vote, VoteBook } from '../../../lib/cluster/votes/vote-book.ts';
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

describe('VoteBook', () => {
  it('keeps earlier votes, even for the same target, because each may have opened an epoch', async () => {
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

  it('removes the vote of a node for itself when the node casts another vote', async () => {
    const disk = new MemoryDisk({ seed: 1 });
    await disk.makeDirectory('/data');
    const book = await VoteBook.load(disk, '/data', OWN);
    const [own, other] = [voteFor(OWN, 2), voteFor('b'.repeat(32), 3)];
    for (const vote of [own, other]) await book.cast(vote);
    expect(book.votes).to.deep.equal([other]);
    expect(book.own).to.equal(undefined);
  });
});
