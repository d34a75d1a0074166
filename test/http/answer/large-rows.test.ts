import { once } from 'node:events';
import { connect } from 'node:net';
import { expect } from 'chai';
import { KIB, MIB } from '../../../lib/base/limits.ts';
import { TestServer } from '../test-server.ts';

const VALUE = 'a'.repeat(900 * KIB);
/** More than the system takes for a client that reads nothing. */
const REQUESTS = 12;

describe('a large row in memory', () => {
  it('arrives as it was, though other rows take its place while it is on its way', async () => {
    const server = await TestServer.start({ node: { cacheBytes: 16 * MIB } });
    await server.memory.put('k', VALUE);
    await server.memory.keys();
    await (await server.fetch('/get/k')).text();
    const { rows } = server.node.reads.hotReads()!;
    const { bytes } = rows.find(Buffer.from('k'), 0, 1)!;
    const socket = connect(server.port, '127.0.0.1');
    await once(socket, 'connect');
    socket.pause();
    socket.write(
      'GET /get/k HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(REQUESTS - 1) +
        'GET /get/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n',
    );
    await new Promise((resolve) => setTimeout(resolve, 300));
    bytes.fill('b');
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
