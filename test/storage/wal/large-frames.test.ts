import { cp, truncate } from 'node:fs/promises';
import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { RealDisk } from '../../../lib/env/disk/real-disk.ts';
import type { Wal } from '../../../lib/storage/wal/wal.ts';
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

  it('shares a segment with small ones, and is there after a restart', async () => {
    await wal.append([small, large]);
    await reopen();
    expect(wal.end.lsn).to.equal(4);
  });

  it('is gone from a log of 0.26, where it was torn and a small put followed', async () => {
    await wal.close();
    await cp(new URL('../../fixtures/format-2', import.meta.url), directory.path, { recursive: true });
    await reopen();
    expect(wal.end.lsn).to.equal(2);
  });

  it('is dropped whole if it is torn', async () => {
    await wal.append([large]);
    await reopen(18 * MIB);
    expect(wal.end.lsn).to.equal(1);
  });
});
