import { expect } from 'chai';
import { once } from 'node:events';
import { closeSync, fstatSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { SocketOutlet, descriptorOf } from '../../../lib/env/network/socket-outlet.ts';
import { type SocketPair, socketPair } from './socket-pair.ts';

describe('SocketOutlet', () => {
  let pair: SocketPair;

  beforeEach(async () => {
    pair = await socketPair();
  });

  afterEach(() => pair.close());

  for (const hasDescriptor of [true, false]) {
    it(`keeps what the system has not taken yet, whatever becomes of the bytes, ${hasDescriptor ? 'with' : 'without'} a descriptor`, async () => {
      const { near, far } = pair;
      if (!hasDescriptor) {
        Object.defineProperty((near as unknown as { readonly _handle: object })._handle, 'fd', {
          value: undefined,
        });
      }
      far.pause();
      const bytes = Buffer.alloc(200_001);
      let expected = '';
      let drains = 0;
      const outlet = new SocketOutlet(near, () => (drains += 1));
      for (let index = 0, heldBytes = 0; heldBytes < 2_000_000; index += 1) {
        const end = index % 7 === 0 ? 200_000 : 50_000;
        expected += bytes.fill(`${index % 10}`).toString('latin1', 1, end);
        outlet.write(bytes, 1, end);
        if (outlet.isBusy) heldBytes += end;
      }
      expect(drains).to.equal(0);
      near.end();
      expect((await text(far)) === expected, 'the bytes that were written').to.equal(true);
      expect({ hasDrained: drains > 0, isBusy: outlet.isBusy }).to.deep.equal({
        hasDrained: true,
        isBusy: false,
      });
    });
  }

  it('waits no longer for what the system will not take any more', async () => {
    const { near, far } = pair;
    far.pause();
    const outlet = new SocketOutlet(near, () => {});
    while (!outlet.isBusy) outlet.write(Buffer.alloc(1_000_000), 0, 1_000_000);
    near.destroy();
    await once(near, 'close');
    expect(outlet.isBusy).to.equal(false);
  });

  it('lets the socket report a broken connection', async () => {
    const { near, far } = pair;
    const outlet = new SocketOutlet(near, () => {});
    const failure = once(near, 'error');
    far.resetAndDestroy();
    const writing = setInterval(() => outlet.write(Buffer.from('x'), 0, 1), 0);
    await failure.finally(() => clearInterval(writing));
    expect(near.destroyed).to.equal(true);
  });

  it('writes nothing into the file that has its descriptor after it', () => {
    const { near } = pair;
    const outlet = new SocketOutlet(near, () => {});
    const descriptor = descriptorOf(near);
    const directory = mkdtempSync(join(tmpdir(), 'shiplog-outlet-'));
    const files: number[] = [];
    near.destroy();
    try {
      while ((files.at(-1) ?? -1) < descriptor) {
        files.push(openSync(join(directory, String(files.length)), 'w'));
      }
      expect(files.at(-1)).to.equal(descriptor);
      outlet.write(Buffer.from('answer'), 0, 6);
      expect(fstatSync(descriptor).size).to.equal(0);
    } finally {
      for (const file of files) closeSync(file);
      rmSync(directory, { recursive: true });
    }
  });
});
