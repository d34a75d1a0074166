import { execFileSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { CredentialFile } from '../../../lib/env/disk/credential-file.ts';
import { RealDisk } from '../../../lib/env/disk/real-disk.ts';
import { rejectionOf } from '../rejection.ts';
import { makeTemporaryDirectory } from '../temporary-directory.ts';

describe('CredentialFile', () => {
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let file: CredentialFile;

  beforeEach(async () => {
    directory = await makeTemporaryDirectory();
    file = new CredentialFile(new RealDisk(), `${directory.path}/token`);
  });
  afterEach(() => directory.remove());

  it('reads a file again after it was missing', async () => {
    expect((await rejectionOf(file.read())).message).to.equal(
      `${file.path} can't be read: there is no such file or directory (ENOENT)`,
    );
    await writeFile(file.path, 'secret');
    expect(await file.read()).to.equal('secret');
  });

  it('reads a pipe only once', async () => {
    execFileSync('mkfifo', [file.path]);
    const [first] = await Promise.all([file.read(), writeFile(file.path, 'secret')]);
    expect([first, await file.read()]).to.deep.equal(['secret', 'secret']);
  });

  it('refuses a file that is too large', async () => {
    await writeFile(file.path, Buffer.alloc(2 ** 20 + 1));
    expect((await rejectionOf(file.read())).message).to.include('longer than 1 MiB');
  });
});
