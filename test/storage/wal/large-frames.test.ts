import { cp, readFile, truncate } from 'node:fs/promises';
import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { RealDisk } from '../../../lib/env/disk/real-disk.ts';
import type { Wal } from '../../../lib/storage/wal/wal.ts';
import { SEGMENT_HEADER_BYTES } from '../../../lib/storage/wal/segment-header.ts';
import { makeTemporaryDirectory } from '../../env/temporary-directory.ts';
import { FIRST_EPOCH, frame, openWal, put } from './wal-under-test.ts';

describe('a large frame in the log', () => {
  const large = frame(['a', 'b'].map((key) => put(key, 'x'.repeat(9 * MIB))));
  const small = frame([put('c', 'x'.repeat(4096))]);
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let wal: Wal;

  beforeEach(async () => {
    directory = await makeTemporaryDirectory();
    wal = await openWal(new RealDisk(), { directory: directory.path });
    await wal.append([FIRST_EPOCH]);
  });

  afterEach(async () => {
    await wal.close();
    await directory.remove();
  });

  /** @param cutAt the size to which a crash has cut the last segment. */
  async function reopen(cutAt?: number): Promise<void> {
    await wal.close();
    if (cutAt !== undefined) await truncate(wal.segments.at(-1)!.path, cutAt);
    wal = await openWal(new RealDisk(), { directory: directory.path });
  }

  const versions = (): Promise<number[]> =>
    Promise.all(wal.segments.map(async ({ path }) => (await readFile(path)).readUInt32LE(8)));

  it('begins a segment of version 2, and raises the write level for good', async () => {
    expect(wal.writeLevel).to.equal(1);
    await wal.append([small, large]);
    expect(wal.writeLevel).to.equal(6);
    await reopen();
    expect([wal.writeLevel, wal.end.lsn]).to.deep.equal([6, 4]);
    await wal.append([small]);
    expect(await versions()).to.deep.equal([1, 2, 2]);
  });

  it('replaces a last segment that has no frame', async () => {
    await wal.append([small]);
    await wal.append([small]);
    await reopen(SEGMENT_HEADER_BYTES);
    expect(await versions()).to.deep.equal([1, 1]);
    await wal.append([large]);
    expect(await versions()).to.deep.equal([1, 2]);
    await reopen();
    expect(wal.end.lsn).to.equal(4);
  });

  it('keeps its write level in a log of 0.26, where it was torn and a small put followed', async () => {
    await wal.close();
    await cp(new URL('../../fixtures/format-2', import.meta.url), directory.path, { recursive: true });
    await reopen();
    expect([wal.writeLevel, wal.end.lsn]).to.deep.equal([6, 2]);
  });

  it('is dropped whole if it is torn', async () => {
    await wal.append([large]);
    await reopen(18 * MIB);
    expect(wal.end.lsn).to.equal(1);
  });
});
