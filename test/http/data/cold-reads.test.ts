import { expect } from 'chai';
import { EpochHistory } from '../../../lib/protocol/epoch-history.ts';
import type { HotReads } from '../../../lib/storage/hot-reads.ts';
import { RowCache } from '../../../lib/storage/table/row-cache.ts';
import { until } from '../../support/until.ts';
import { FakeNode } from '../fake-node.ts';
import { TestServer } from '../test-server.ts';

/** The disk of this node takes as long as the test says for the key `cold`. */
class NodeWithColdRow extends FakeNode {
  readonly disk = Promise.withResolvers<void>();
  waitingCount = 0;

  override hotReads(): HotReads {
    return {
      rows: new RowCache(0, () => 0),
      history: EpochHistory.EMPTY,
      visibleLsn: this.lsn,
      timeOfDay: { shownDeadline: (ms) => ms },
      noteRead: () => {},
      prefetchFromDisk: (keys) => {
        if (!keys.includes('cold')) return undefined;
        this.waitingCount += 1;
        return this.disk.promise;
      },
    };
  }
}

describe('a read that waits for the disk', () => {
  it('holds up no other call, and shows what was written meanwhile', async () => {
    const node = new NodeWithColdRow();
    const server = await TestServer.start({ node });
    const get = server.fetch('/get/cold');
    const mget = server.post('/mget', '{"keys":["cold"]}', { 'content-type': 'application/json' });
    await until(() => node.waitingCount === 2);
    await server.expectAlive();
    await server.post('/set/cold', 'new');
    node.disk.resolve();
    expect(await (await get).text()).to.equal('new');
    expect(await (await mget).text()).to.contain('"value":"new"');
    await server.stop();
  });
});
