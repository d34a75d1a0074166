import { once } from 'node:events';
import { connect } from 'node:net';
import { expect } from 'chai';
import { EpochHistory } from '../../../lib/protocol/epoch-history.ts';
import { KIB, MIB } from '../../../lib/base/limits.ts';
import type { HotReads } from '../../../lib/storage/hot-reads.ts';
import { hashOfKey } from '../../../lib/storage/table/key-hash.ts';
import { RowCache } from '../../../lib/storage/table/row-cache.ts';
import { FakeNode } from '../fake-node.ts';
import { TestServer } from '../test-server.ts';

const HISTORY = EpochHistory.EMPTY.opened({ number: 1, id: 'c04d'.repeat(8) }, { lsn: 0, chain: 0 });
const VALUE = 'a'.repeat(900 * KIB);
/** More than the system takes for a client that reads nothing. */
const REQUESTS = 12;

class NodeWithLargeRow extends FakeNode {
  readonly cache = new RowCache(16 * MIB, () => 0);

  constructor() {
    super();
    const key = Buffer.from('k');
    this.cache.keep(key, 0, key.length, hashOfKey(key, 0, key.length), {
      value: VALUE,
      lsn: 1,
      expiresAtMs: null,
    });
  }

  override hotReads(): HotReads {
    return {
      rows: this.cache,
      history: HISTORY,
      visibleLsn: this.lsn,
      timeOfDay: { shownDeadline: (ms) => ms },
      noteRead: () => {},
      prefetchFromDisk: () => undefined,
    };
  }
}

describe('a large row in memory', () => {
  it('arrives as it was, though other rows take its place while it is on its way', async () => {
    const node = new NodeWithLargeRow();
    const server = await TestServer.start({ node });
    const socket = connect(server.port, '127.0.0.1');
    await once(socket, 'connect');
    socket.pause();
    socket.write(
      'GET /get/k HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(REQUESTS - 1) +
        'GET /get/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n',
    );
    await new Promise((resolve) => setTimeout(resolve, 300));
    node.cache.bytes.fill('b');
    const chunks: Buffer[] = [];
    for await (const chunk of socket) chunks.push(chunk as Buffer);
    const bodies = Buffer.concat(chunks)
      .toString('latin1')
      .split(/HTTP\/1\.1 200 OK\r\n[^]*?\r\n\r\n/)
      .slice(1);
    expect(bodies.length).to.be.greaterThan(0);
    // Behind the last one stand answers to requests that were read later, when there was no such row any
    // more.
    expect(bodies.map((body) => body.startsWith(VALUE))).to.deep.equal(bodies.map(() => true));
    await server.stop();
  });
});
