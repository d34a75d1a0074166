import { spawnSync } from 'node:child_process';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { readCurrent } from '../../../lib/storage/directory/data-directory.ts';
import { sqliteStores } from '../../../lib/storage/store-provider.ts';
import { DISK, NodeUnderTest, makeRoom } from '../../storage/verify/data-directory-under-test.ts';

describe('a table that was copied file by file', () => {
  let room: Awaited<ReturnType<typeof makeRoom>>;
  let node: NodeUnderTest;

  beforeEach(async () => {
    room = await makeRoom();
    node = await NodeUnderTest.found(join(room.path, 'node'));
    await node.write(...Array.from({ length: 200 }, (_, index) => put(index, 'old')));
    await node.store.checkpoint();
  });
  afterEach(async () => {
    await node.stop();
    await room.remove();
  });

  it('is accepted if nothing was written during the copy, even with transactions after the last checkpoint', async () => {
    await node.write(put(1, 'new'));
    expect(await findDamage(node.copyKilled(join(room.path, 'copy')))).to.equal(undefined);
  });

  it('is detected as damaged although it looks sound and the log no longer covers its stale rows', async () => {
    const older = join(room.path, 'older');
    expect(spawnSync('cp', [node.generation.databasePath, older]).status).to.equal(0);
    await node.write(put(1, 'new'));
    for (let round = 0; round < 10; round += 1) await node.write(put(199, 'new'));
    await node.store.checkpoint();
    // SQLite begins its own log anew: what it says now is about another page.
    await node.write(put(199, 'new'));
    const copy = node.copyKilled(join(room.path, 'copy'));
    const { generation } = (await readCurrent(DISK, copy))!;
    expect(spawnSync('cp', [older, generation.databasePath]).status).to.equal(0);
    expect(await findDamage(copy)).to.contain('its row claims LSN');

    const segments = (await readdir(generation.walDirectory)).filter((name) => name.endsWith('.wal')).sort();
    for (const name of segments.slice(0, -1)) await rm(join(generation.walDirectory, name));
    expect(await findDamage(copy)).to.match(/^store\.sqlite is of LSN 201, the log begins after LSN 2\d\d$/);
    expect((await readdir(generation.directory)).filter((name) => name.includes('alone'))).to.deep.equal([]);
  });
});

const put = (index: number, value: string) =>
  ({ kind: 'put', key: `key${String(index).padStart(3, '0')}`, value: value.padEnd(100, '.') }) as const;

async function findDamage(path: string): Promise<string | undefined> {
  return sqliteStores().findDamage(DISK, (await readCurrent(DISK, path))!);
}
