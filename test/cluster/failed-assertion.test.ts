import { AssertionError } from 'node:assert';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { StoredStream } from '../../lib/cluster/bootstrap/stored-stream.ts';
import { FollowerTable } from '../../lib/cluster/membership/follower-table.ts';
import { StreamDecoder } from '../../lib/cluster/replication/stream-protocol.ts';
import type { Machine } from '../support/memory-cluster.ts';
import { ForkedPair } from './bootstrap/forked-pair.ts';

describe('a failed assertion', () => {
  const bug = new AssertionError({ message: 'a bug' });
  const sandbox = createSandbox();
  let pair: ForkedPair;

  beforeEach(async () => {
    pair = new ForkedPair();
    await pair.writeShared();
  });

  afterEach(() => {
    sandbox.restore();
    for (const machine of pair.cluster.machines) machine.kill();
  });

  async function expectEnded({ node }: Machine): Promise<void> {
    const failures: Error[] = [];
    void node.failed.then((error) => failures.push(error));
    await pair.cluster.clock.advance(15_000);
    expect(failures).to.deep.equal([bug]);
  }

  it('ends a node that receives the log', async () => {
    sandbox.stub(StreamDecoder.prototype, 'push').throws(bug);
    await expectEnded(pair.b);
  });

  it('ends a node that sends the log', async () => {
    sandbox.stub(FollowerTable.prototype, 'noteSent').throws(bug);
    await Promise.allSettled([pair.put(pair.a, 'k', 'v')]);
    await expectEnded(pair.a);
  });

  it('ends a node that fetches a snapshot', async () => {
    sandbox.stub(StoredStream, 'begin').rejects(bug);
    const late = pair.cluster.machine('late', { follow: pair.a.url });
    await late.start();
    await expectEnded(late);
  });

  it('ends a node that rewinds', async () => {
    await pair.writeTail();
    await pair.failOver();
    sandbox.stub(StoredStream, 'begin').rejects(bug);
    pair.cluster.network.heal();
    await expectEnded(pair.a);
    expect(pair.asked).not.to.include('/snapshot');
  });
});
