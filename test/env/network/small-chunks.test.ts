import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'chai';
import { ChunkOutlet } from '../../../lib/env/network/chunk-outlet.ts';
import { PulledBody } from '../../../lib/env/network/pulled-body.ts';

describe('ChunkOutlet', () => {
  it('keeps the order of chunks when the socket fills up, and when some go through node:http', async () => {
    const chunks = Array.from({ length: 1_000 }, (_, index) => Buffer.alloc(index * 37, index));
    let directCount = 0;
    await using server = createServer((_request, response) => {
      response.flushHeaders();
      const outlet = new ChunkOutlet(response);
      for (const chunk of chunks) {
        if (outlet.trySend(chunk)) directCount += 1;
        else response.write(chunk);
      }
      response.end();
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    expect(Buffer.concat(chunks).equals(Buffer.from(await response.arrayBuffer()))).to.equal(true);
    expect(directCount).to.be.within(2, chunks.length - 1);
  });
});

describe('PulledBody', () => {
  it('pauses the stream while the reader is busy, and loses nothing', async () => {
    const stream = new PassThrough();
    const body = new PulledBody(stream);
    stream.write('a');
    expect(String((await body.next()).value)).to.equal('a');
    stream.write('b');
    stream.end('c');
    await nextTurn();
    expect(stream.isPaused()).to.equal(true);
    expect(await text(body)).to.equal('bc');
  });

  it('fails if the body breaks off', async () => {
    const stream = new PassThrough();
    const reading = new PulledBody(stream).next().catch((error: unknown) => error);
    stream.destroy();
    expect(await reading).to.include({ code: 'ERR_STREAM_PREMATURE_CLOSE' });
  });
});
