import { expect } from 'chai';

import { TestServer } from '../test-server.ts';

const BYTES_PER_SECOND = 2_400_000;

describe('clients that read slowly, but steadily', () => {
  it('get all of a large answer, in front of Koa and behind it', async () => {
    // The system tells late of what was taken: in steps that are larger than what is read within
    // `bodyIdleMs`.
    const server = await TestServer.start({ app: { bodyIdleMs: 250 } });
    const value = 'v'.repeat(12_000_000);
    await server.post('/set/large', value);
    for (const bytes of await Promise.all(
      ['/get/large', '/get/large?wait=1s'].map((path) => readSlowly(server, path)),
    )) {
      expect(bytes).to.be.above(value.length);
    }
    await server.stop();
  });
});

/** @returns how many bytes there were, the head included. */
async function readSlowly(server: TestServer, path: string): Promise<number> {
  const { socket } = await server.open();
  socket.removeAllListeners('data');
  let bytes = 0;
  const ended = new Promise((resolve) => socket.once('close', resolve).once('end', resolve));
  socket.on('data', (chunk) => {
    bytes += chunk.length;
    socket.pause();
    setTimeout(() => socket.resume(), (1_000 * chunk.length) / BYTES_PER_SECOND);
    if (bytes > 12_000_000) socket.destroy();
  });
  socket.write(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
  await ended;
  return bytes;
}
