import { once } from 'node:events';
import type { Socket } from 'node:net';
import { expect } from 'chai';

import { KIB, MIB } from '../../../lib/base/limits.ts';
import { InputBuffer } from '../../../lib/http/connection/node-insides.ts';
import { type SocketPair, socketPair } from './socket-pair.ts';

describe('InputBuffer', () => {
  let pairs: SocketPair[];
  let input: InputBuffer;

  beforeEach(async () => {
    pairs = await Promise.all([socketPair(), socketPair()]);
    input = new InputBuffer();
  });

  afterEach(() => {
    for (const { close } of pairs) close();
  });

  it('is where all sockets receive, one after another', async () => {
    const memories = new Set<ArrayBufferLike>();
    const texts = pairs.map(() => '');
    for (const [index, { near }] of pairs.entries()) {
      const close = input.open(near, (bytes) => {
        memories.add(bytes.buffer);
        texts[index] += bytes.toString();
      });
      expect(close).to.be.a('function');
    }
    const sent = pairs.map((_, index) => `${index}`.repeat(200 * KIB));
    for (const [index, { far }] of pairs.entries()) far.write(sent[index]!);
    await until(() => texts.every((text, index) => text.length === sent[index]!.length));
    expect(texts).to.deep.equal(sent);
    expect(memories.size).to.equal(1);
  });

  it('still reports an end and a broken connection', async () => {
    const [ended, broken] = pairs as [SocketPair, SocketPair];
    for (const { near } of pairs) input.open(near, () => {});
    ended.far.end('last words');
    await once(ended.near, 'end');
    const failure = once(broken.near, 'error');
    broken.far.resetAndDestroy();
    expect(((await failure)[0] as NodeJS.ErrnoException).code).to.equal('ECONNRESET');
  });

  describe('gives back a socket', () => {
    let near: Socket;
    let far: Socket;

    beforeEach(() => {
      ({ near, far } = pairs[0]!);
      input.open(near, () => expect.fail('it was given back'))();
    });

    it('that keeps what it receives', async () => {
      far.write('first');
      const [first] = (await once(near, 'data')) as [Buffer];
      far.write('second');
      await once(near, 'data');
      expect(first.toString()).to.equal('first');
    });

    it('that stops reading where its reader is slow, and loses nothing', async () => {
      const sent = Buffer.from(Uint32Array.from({ length: 8 * MIB }, (_, index) => index).buffer);
      far.end(sent);
      near.read(0);
      await until(() => near.readableLength > 0);
      await pause(100);
      expect(near.bytesRead, 'nobody reads').to.be.within(1, near.readableHighWaterMark + 64 * KIB);

      const chunks: Buffer[] = [];
      let mostWaiting = 0;
      for await (const chunk of near) {
        chunks.push(chunk as Buffer);
        mostWaiting = Math.max(mostWaiting, near.readableLength);
        if (chunks.length % 50 === 0) await pause(2);
      }
      expect(Buffer.concat(chunks).equals(sent)).to.equal(true);
      expect(mostWaiting).to.be.at.most(near.readableHighWaterMark + 64 * KIB);
    });

    it('that can be paused and resumed', async () => {
      let received = 0;
      near.on('data', (chunk: Buffer) => (received += chunk.length));
      far.write(Buffer.alloc(1_000));
      await until(() => received === 1_000);
      near.pause();
      far.write(Buffer.alloc(4 * MIB));
      await pause(50);
      expect(received).to.equal(1_000);
      expect(near.bytesRead).to.be.below(1 * MIB);
      near.resume();
      await until(() => received === 1_000 + 4 * MIB);
    });
  });

  it('leaves a socket as it is where Node has nothing of the kind', async () => {
    const { near, far } = pairs[0]!;
    const { _handle: handle } = near as unknown as { readonly _handle: object };
    Object.defineProperty(handle, 'useUserBuffer', { value: undefined });
    input.open(near, () => expect.fail('it is a stream'));
    far.write('as ever');
    expect(String((await once(near, 'data'))[0])).to.equal('as ever');
  });
});

async function pause(ms: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, ms));
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await pause(2);
}
