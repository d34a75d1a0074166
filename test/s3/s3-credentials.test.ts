import { expect } from 'chai';
import type { Variables } from '../../lib/env/variables.ts';
import { type S3Credentials, findS3Credentials } from '../../lib/s3/s3-credentials.ts';
import { rejectionOf } from '../env/rejection.ts';
import { MemoryDisk } from '../support/memory-disk.ts';

describe('the credentials for S3', () => {
  let disk: MemoryDisk;

  function place(path: string, id: string): void {
    disk.place(path, Buffer.from(`[default]\naws_access_key_id = ${id}\naws_secret_access_key = secret\n`));
  }

  async function find(variables: Variables, path?: string): Promise<S3Credentials> {
    return (await findS3Credentials(disk, variables, path))();
  }

  beforeEach(() => (disk = new MemoryDisk({ seed: 1 })));

  it('come from the named file, the variables, the shared file or the home directory, in that order', async () => {
    place('/named', 'named');
    place('/shared', 'shared');
    place('/home/.aws/credentials', 'home');
    const home = { HOME: '/home', AWS_ACCESS_KEY_ID: '' };
    const shared = { ...home, AWS_SHARED_CREDENTIALS_FILE: '/shared' };
    const all = { ...shared, AWS_ACCESS_KEY_ID: 'variable', AWS_SECRET_ACCESS_KEY: 'secret' };
    const found = await Promise.all([find(all, '/named'), find(all), find(shared), find(home)]);
    expect(found.map(({ accessKeyId }) => accessKeyId)).to.deep.equal([
      'named',
      'variable',
      'shared',
      'home',
    ]);
  });

  it('are those of the profile, with a session token', async () => {
    const lines = ['[shop]', '# a comment', 'aws_access_key_id=id', 'aws_secret_access_key = a/b+c'];
    const more = ['aws_session_token = token==', '[default]', 'aws_access_key_id = other'];
    disk.place('/file', Buffer.from([...lines, ...more].join('\r\n')));
    expect(await find({ AWS_PROFILE: 'shop' }, '/file')).to.deep.equal({
      accessKeyId: 'id',
      secretAccessKey: 'a/b+c',
      sessionToken: 'token==',
    });
  });

  it('follow a file that is renewed', async () => {
    place('/file', 'old');
    const source = await findS3Credentials(disk, {}, '/file');
    expect(await source()).to.include({ accessKeyId: 'old' });
    place('/file', 'new');
    expect(await source()).to.include({ accessKeyId: 'new' });
  });

  it('are refused if a part is missing', async () => {
    place('/file', 'id');
    expect((await rejectionOf(find({ AWS_PROFILE: 'shop' }, '/file'))).message).to.equal(
      '/file: the section [shop] has no AWS_ACCESS_KEY_ID; the file has [default], and AWS_PROFILE chooses the section',
    );
    expect((await rejectionOf(find({ AWS_ACCESS_KEY_ID: 'id' }))).message).to.equal(
      'the environment has no AWS_SECRET_ACCESS_KEY',
    );
  });
});
