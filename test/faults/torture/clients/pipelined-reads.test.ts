import { expect } from 'chai';
import { once } from 'node:events';
import { type AddressInfo, type Server, createServer } from 'node:net';

import { at } from '../../histories/small-records.ts';
import { readKeys } from './pipelined-reads.ts';

const FOUND = 'HTTP/1.1 200 OK\r\nETag: "1.c04d-42"\r\nContent-Length: 3\r\n\r\nä!';
const MISSING = 'HTTP/1.1 404 Not Found\r\nContent-Length: 4\r\n\r\nnone';

describe('readKeys', () => {
  let server: Server | undefined;

  afterEach(async () => {
    if (server !== undefined) await new Promise((resolve) => server!.close(resolve));
  });

  it('gives every answer to its key, wherever the bytes are divided', async () => {
    const url = await answering((requests) =>
      requests.flatMap((path) =>
        [...Buffer.from(path === '/get/there' ? FOUND : MISSING)].map((byte) => Buffer.of(byte)),
      ),
    );
    expect(await readKeys(url, ['there', 'gone', 'there'])).to.deep.equal([
      { key: 'there', value: 'ä!', position: at('1.c04d-42') },
      { key: 'gone', value: null, position: null },
      { key: 'there', value: 'ä!', position: at('1.c04d-42') },
    ]);
  });

  it('asks on until it has all, and never for more than a node takes at once', async () => {
    let most = 0;
    const url = await answering((requests) => {
      most = Math.max(most, requests.length);
      return requests.map(() => Buffer.from(FOUND));
    });
    expect(
      await readKeys(
        url,
        Array.from({ length: 1_000 }, (_, index) => `key-${index}`),
      ),
    ).to.have.length(1_000);
    expect(most).to.be.within(2, 256);
  });

  it('refuses an answer that does not say what the node has, and an end before the last one', async () => {
    const busy = await answering(() => [
      Buffer.from('HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n'),
    ]);
    expect(await errorOf(readKeys(busy, ['key']))).to.include('answered 503');
    await new Promise((resolve) => server!.close(resolve));
    const short = await answering(() => [Buffer.from(FOUND), null]);
    expect(await errorOf(readKeys(short, ['key', 'other']))).to.include('after 1 of 2 answers');
  });

  /** @param answer what is sent for the paths of each chunk; null ends the connection. */
  async function answering(
    answer: (paths: readonly string[]) => readonly (Buffer | null)[],
  ): Promise<string> {
    server = createServer((socket) => {
      socket.setNoDelay(true);
      socket.on('error', () => {});
      socket.on('data', (chunk) => {
        const paths = [...chunk.toString('latin1').matchAll(/GET (\S+)/g)].map(([, path]) => path!);
        for (const piece of answer(paths)) {
          if (piece === null) socket.end();
          else socket.write(piece);
        }
      });
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }
});

async function errorOf(reading: Promise<unknown>): Promise<string> {
  return reading.then(
    () => 'no error',
    (error: Error) => error.message,
  );
}
