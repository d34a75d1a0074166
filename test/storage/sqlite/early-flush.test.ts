import { readdirSync, readlinkSync, renameSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import { EarlyFlush } from '../../../lib/storage/sqlite/early-flush.ts';
import { makeTemporaryDirectory } from '../../env/temporary-directory.ts';
import { until } from '../../support/until.ts';

function openFiles(): readonly string[] {
  return readdirSync('/proc/self/fd').flatMap((descriptor) => {
    try {
      return [readlinkSync(`/proc/self/fd/${descriptor}`)];
    } catch {
      return [];
    }
  });
}

describe('the early flush', () => {
  it('keeps the database file open until it is replaced, since closing drops the locks of SQLite', async () => {
    const { path: directory, remove } = await makeTemporaryDirectory();
    const path = `${directory}/table.sqlite`;
    writeFileSync(path, 'old');
    const flush = new EarlyFlush(path, new RealClock());
    await flush.during(until(() => openFiles().includes(path)));
    await flush.closeIfReplaced();
    expect(openFiles()).to.include(path);

    writeFileSync(`${path}.new`, 'new');
    renameSync(`${path}.new`, path);
    await flush.closeIfReplaced();
    expect(openFiles().filter((file) => file.startsWith(path))).to.deep.equal([]);
    await remove();
  });
});
