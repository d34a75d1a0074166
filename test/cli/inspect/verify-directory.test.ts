import { chown, mkdir, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { RealDisk } from '../../../lib/env/disk/real-disk.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { EpochHistory } from '../../../lib/protocol/epoch-history.ts';
import { DataDirectory } from '../../../lib/storage/directory/data-directory.ts';
import { sqliteStores } from '../../../lib/storage/store-provider.ts';
import {
  NodeUnderTest,
  contentsOf,
  makeRoom,
  tamper,
} from '../../storage/verify/data-directory-under-test.ts';
import { del, put } from '../../storage/wal/wal-under-test.ts';
import { requires } from '../../support/requires.ts';
import { shiplog } from '../shiplog-process.ts';

describe('shiplog verify DIRECTORY', () => {
  let room: Awaited<ReturnType<typeof makeRoom>>;
  let node: NodeUnderTest;

  beforeEach(async () => {
    room = await makeRoom();
    node = await NodeUnderTest.found(`${room.path}/node`);
    await node.write(put('kept', 'secret'), put('gone', 'x'), del('gone'));
  });

  afterEach(async () => {
    await node.stop();
    await room.remove();
  });

  it('reports a sound directory and what was checked', async () => {
    await node.stop();
    const before = await contentsOf(node.path);
    const { code, stdout, stderr } = await shiplog(['verify', node.path]);
    expect(stderr).to.equal(`✓ ${node.path} is sound\n`);
    expect(stdout)
      .to.include('rows\t1\n')
      .and.to.include('… equal to their last write in the log\t1\n')
      .and.to.include('deleted keys that are gone\t1\n');
    expect(code).to.equal(0);
    expect(await contentsOf(node.path)).to.deep.equal(before);
  });

  it("makes no file that the node's user can't use (slow)", async function () {
    requires(this, 'root');
    await node.stop();
    // As where the directory was copied without it.
    await rm(`${node.path}/lock`);
    await chown(node.path, 12_345, 12_346);
    expect((await shiplog(['verify', node.path])).code).to.equal(0);
    expect(await stat(`${node.path}/lock`)).to.include({ uid: 12_345, gid: 12_346 });
  });

  it('says that findings may come from an interrupted rewind (slow)', async () => {
    await node.stop();
    const { databasePath, walDirectory } = node.generation;
    const point = { lsn: 2, chain: 0 };
    await sqliteStores().rewind(databasePath, {
      point,
      history: EpochHistory.EMPTY,
      keys: ['kept'],
      rows: [],
    });
    await new RealDisk().makeDirectory(`${walDirectory}/../rewind`);
    const { code, stderr } = await shiplog(['verify', node.path]);
    expect(code).not.to.equal(0);
    expect(stderr).to.include('start it once, so that it finishes');
  });

  it('accepts the directory of a killed node (slow)', async () => {
    const { code, stdout } = await shiplog(['verify', node.copyKilled(`${room.path}/killed`), '--json']);
    expect(code).to.equal(0);
    expect(JSON.parse(stdout)).to.deep.include({
      isSound: true,
      position: '1.1e1e-4',
      table: { rowCount: 1, checkedCount: 1, olderCount: 0, deletedCount: 1 },
      findings: [],
    });
  });

  describe("if a killed node's log lacks a segment after the last checkpoint", () => {
    let copy: string;

    beforeEach(async () => {
      for (let index = 0; index < 10; index += 1) await node.write(put(`key ${index}`, 'x'.repeat(200)));
      copy = node.copyKilled(`${room.path}/killed`);
      const directory = `${copy}/${node.generation.name}/wal`;
      const segments = (await readdir(directory)).filter((name) => name.endsWith('.wal')).sort();
      await rm(`${directory}/${segments.at(-3)}`);
    });

    /** Makes the copy pass for the directory that its node has used, with this mark of the database file. */
    async function adoptCopy(tableFile: string | undefined): Promise<void> {
      const directory = await DataDirectory.open({
        disk: new RealDisk(),
        logger: SILENT_LOGGER,
        path: copy,
        newNodeId: () => expect.fail('the copy has an id'),
      });
      await directory.own(Date.now());
      await directory.changeIdentity({ kind: 'note', facts: { tableFile } });
      await directory.close();
    }

    async function expectDamage(): Promise<void> {
      const { code, stderr } = await shiplog(['verify', copy]);
      expect(stderr).to.match(/store\.sqlite is of LSN \d+, the log begins after LSN \d+/);
      expect(code).to.equal(5);
    }

    it('reports a copied directory, on which a node would refuse to start (slow)', expectDamage);

    it('reports a database file that was copied into the original directory (slow)', async () => {
      await adoptCopy(sqliteStores().fileMarkOf(node.generation.databasePath));
      await expectDamage();
    });

    it('finds nothing wrong in the original files, on which the node starts (slow)', async () => {
      await adoptCopy(sqliteStores().fileMarkOf(`${copy}/${node.generation.name}/store.sqlite`));
      const { code, stderr } = await shiplog(['verify', copy]);
      expect(stderr).to.include('found nothing wrong');
      expect(code).to.equal(9);
    });
  });

  it('exits with 9, and not with 0, where rows are older than the log (slow)', async () => {
    for (let index = 0; index < 10; index += 1) await node.write(put(`key ${index}`, 'x'.repeat(200)));
    await node.stop();
    const directory = node.generation.walDirectory;
    const [oldest, next] = (await readdir(directory)).filter((name) => name.endsWith('.wal')).sort();
    await rm(`${directory}/${oldest}`);
    const { code, stderr } = await shiplog(['verify', node.path]);
    expect(code).to.equal(9);
    expect(stderr)
      .to.match(
        /found nothing wrong in .*, but its log does not reach back far enough to check \d+ older rows/,
      )
      .and.not.to.include('✓');

    await tamper(node.path, (database) =>
      database.exec(`DELETE FROM kv WHERE lsn < ${Number.parseInt(next!, 10)}`),
    );
    const without = await shiplog(['verify', node.path]);
    expect(without.stderr, 'nor where none of them is left').to.match(
      /does not reach back far enough to check whether older rows are missing/,
    );
    expect(without.code).to.equal(9);
  });

  it('names a row that is not what the log says, but not its value', async () => {
    await node.stop();
    await tamper(node.path, (database) => database.exec("UPDATE kv SET value = 'public'"));
    const { code, stdout, stderr } = await shiplog(['verify', node.path]);
    expect(code).to.equal(5);
    expect(stderr)
      .to.include('shiplog: key "kept": its row has another value than the log wrote at LSN 2\n')
      .and.to.include('is damaged: keep a copy');
    expect(stdout + stderr).not.to.match(/secret|public/);
    expect(
      (JSON.parse((await shiplog(['verify', node.path, '--json'])).stdout) as { findings: unknown }).findings,
    ).to.deep.equal([
      { about: 'row', key: 'kept', message: 'its row has another value than the log wrote at LSN 2' },
    ]);
  });

  it('refuses other damaged files that would prevent a start (slow)', async () => {
    await node.stop();
    const said = async (): Promise<string> => {
      const { code, stderr } = await shiplog(['verify', node.path]);
      expect(code).to.equal(70);
      return stderr;
    };
    await writeFile(`${node.path}/members.json`, '{}\n');
    expect(await said()).to.contain(`${node.path}/members.json is damaged`);
    await rm(`${node.path}/members.json`);
    await rm(`${node.path}/node.json`);
    expect(await said()).to.contain('its node.json file is missing: put back a copy of the file');
    await rm(`${node.path}/CURRENT`);
    expect(await said()).to.contain('its CURRENT file is missing');
  });

  it('refuses while a node uses the directory (slow)', async () => {
    const { code, stdout, stderr } = await shiplog(['verify', node.path]);
    expect(code).to.equal(68);
    expect(stdout).to.equal('');
    expect(stderr).to.match(/^shiplog: another process holds .*\/node\/lock/);
  });

  it('refuses what is no data directory, and leaves nothing in it (slow)', async () => {
    await mkdir(`${room.path}/other`);
    const { code, stderr } = await shiplog(['verify', `${room.path}/other`]);
    expect(code).to.equal(70);
    expect(stderr).to.include('is not the data directory of a node');
    expect(await readdir(`${room.path}/other`)).to.deep.equal([]);
  });
});
