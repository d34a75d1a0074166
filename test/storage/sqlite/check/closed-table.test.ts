import { copyFileSync, readFileSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { createRealEnvironment } from '../../../../lib/env/real-environment.ts';
import { readCurrent } from '../../../../lib/storage/directory/data-directory.ts';
import { restoreDirectory } from '../../../../lib/storage/directory/restore.ts';
import { SILENT_LOGGER } from '../../../../lib/env/observe/logger.ts';
import { appendTrailer } from '../../../../lib/storage/sqlite/copy/snapshot-trailer.ts';
import { createSqliteDatabase } from '../../../../lib/storage/sqlite/sqlite-store.ts';
import { isAsClosed, markOfClosedTable } from '../../../../lib/storage/sqlite/check/closed-table.ts';
import { makeTemporaryDirectory } from '../../../env/temporary-directory.ts';

describe('the mark of a closed table', () => {
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let path: string;
  beforeEach(async () => {
    directory = await makeTemporaryDirectory();
    path = join(directory.path, 'store.sqlite');
    writeFileSync(path, 'all rows');
  });
  afterEach(() => directory.remove());

  it('fits a copy that keeps the time of the last change, also without its smallest digits', () => {
    const mark = markOfClosedTable(path)!;
    const copy = `${path}.copy`;
    copyFileSync(path, copy);
    expect(isAsClosed(copy, mark), 'another time').to.equal(false);
    const seconds = Math.floor(statSync(path).mtimeMs / 1_000);
    utimesSync(copy, seconds, seconds);
    expect(isAsClosed(copy, mark)).to.equal(true);
    expect(isAsClosed(path, mark)).to.equal(true);
  });

  it('is noted of a restored table, which may be copied to another machine before it is used', async () => {
    const [backup, restored] = [join(directory.path, 'backup'), join(directory.path, 'restored')];
    createSqliteDatabase(backup, { clusterId: 'c'.repeat(32) });
    appendTrailer(backup);
    const environment = createRealEnvironment();
    await restoreDirectory(backup, restored, { environment, logger: SILENT_LOGGER });
    const { generation } = (await readCurrent(environment.disk, restored))!;
    const { closedTable } = JSON.parse(
      readFileSync(join(restored, 'node.json'), 'utf8').replace(/crc32:.*/, ''),
    ) as { closedTable: string };
    expect(isAsClosed(generation.databasePath, closedTable)).to.equal(true);
    await environment.transport.close();
  });

  it('fits no file that was written since, and none beside which transactions wait', () => {
    const mark = markOfClosedTable(path)!;
    writeFileSync(`${path}-wal`, 'a transaction');
    expect(markOfClosedTable(path)).to.equal(undefined);
    expect(isAsClosed(path, mark)).to.equal(false);
    writeFileSync(`${path}-wal`, '');
    expect(isAsClosed(path, mark)).to.equal(true);
    writeFileSync(path, 'more rows');
    expect(isAsClosed(path, mark)).to.equal(false);
    expect(isAsClosed(path, 'no mark')).to.equal(false);
  });
});
