import { mkdir, mkdtemp, readdir, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { hasEnded } from '../../lib/tools/leftovers.ts';
import { withScratchFolder } from '../../lib/tools/installer/private-files.ts';

const LONG_AGO = new Date('2020-01-01');

describe('the leftovers of a killed command', () => {
  let directory: string;
  beforeEach(async () => void (directory = await mkdtemp(join(tmpdir(), 'shiplog-leftovers-'))));
  afterEach(() => rm(directory, { recursive: true }));

  async function createOldFolder(name: string, contentWritten: Date): Promise<void> {
    const folder = join(directory, name);
    await mkdir(folder);
    await writeFile(join(folder, 'content'), 'half');
    await utimes(join(folder, 'content'), contentWritten, contentWritten);
    await utimes(folder, LONG_AGO, LONG_AGO);
  }

  it('go with the next run, unless a file in their folder is still being written', async () => {
    await createOldFolder('shop.part-killed', LONG_AGO);
    await createOldFolder('shop.part-active', new Date());
    await createOldFolder('shop.part-of-the-user', LONG_AGO);
    await withScratchFolder(join(directory, 'shop'), async () => {});
    expect(await readdir(directory)).to.have.members(['shop.part-active', 'shop.part-of-the-user']);
  });

  it('may have the pid of the next run, as in a container', () => {
    expect(hasEnded(String(process.pid), process.pid)).to.equal(true);
    expect(hasEnded(String(process.ppid), process.pid)).to.equal(false);
  });
});
