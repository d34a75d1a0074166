import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { readBearerToken, readEtcdUser } from '../../lib/arbiter/arbiter-credentials.ts';
import { TokenSource } from '../../lib/client/routing/token-source.ts';
import { CredentialFile } from '../../lib/env/disk/credential-file.ts';
import { RealDisk } from '../../lib/env/disk/real-disk.ts';
import { formatSetting } from '../../lib/s3/aws-profile.ts';
import { findS3Credentials } from '../../lib/s3/s3-credentials.ts';
import { parseOptions } from '../../lib/config/parse-options.ts';
import { readTokens } from '../../lib/config/token-file.ts';
import { rejectionOf } from '../env/rejection.ts';

const TOKEN = 'dummy'.repeat(8);

describe('a file that a person has typed', () => {
  const disk = new RealDisk();
  let directory: string;
  let path: string;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-typed-'));
    path = join(directory, 'file');
  });
  after(() => rm(directory, { recursive: true }));

  const readKey = async () => (await findS3Credentials(disk, {}, path))();
  const readUser = () => readEtcdUser(new CredentialFile(disk, path), {});
  const tokenReaders = [
    async () => (await readTokens(disk, path))[0]?.secret,
    () => readBearerToken(new CredentialFile(disk, path)),
    async () => {
      const source = new TokenSource(undefined, path);
      await source.reload();
      return source.current();
    },
  ];

  for (const text of [
    `[default]\naws_access_key_id = "id"\naws_secret_access_key = 'a#b' # from May`,
    '[default] # ours\naws_access_key_id = id ; old\naws_secret_access_key = a#b # from May',
    '[profile default]\raws_access_key_id: id\raws_secret_access_key: a#b',
    '\uFEFFexport AWS_ACCESS_KEY_ID="id"\r\nexport AWS_SECRET_ACCESS_KEY="a#b"\r\n',
  ]) {
    it(`gives the key for S3 in ${JSON.stringify(text)}`, async () => {
      await writeFile(path, text);
      expect(await readKey()).to.include({ accessKeyId: 'id', secretAccessKey: 'a#b' });
    });
  }

  it('keeps an odd secret that `shiplog init` has copied', async () => {
    for (const secretAccessKey of ['a #b', '"a"', '#a']) {
      await writeFile(
        path,
        `aws_access_key_id = id\naws_secret_access_key = ${formatSetting(secretAccessKey)}`,
      );
      expect(await readKey()).to.include({ secretAccessKey });
    }
  });

  for (const [text, cause] of [
    ['[default]\naws_access_key_id = “id”\naws_secret_access_key = “hidden”', 'quotation marks'],
    ['Access key ID,Secret access key\nid,hidden', 'expected the lines [default], aws_access_key_id ='],
  ] as const) {
    it(`is refused as a key for S3 with "${cause}"`, async () => {
      await writeFile(path, text);
      expect((await rejectionOf(readKey())).message)
        .to.include(cause)
        .and.not.include('hidden');
    });
  }

  for (const text of [`admin ${TOKEN} # from May`, `\uFEFF# ours\r\n\r\nadmin\tname=ann "${TOKEN}"\r\n`]) {
    it(`gives nodes, arbiters and clients the token in ${JSON.stringify(text)}`, async () => {
      await writeFile(path, text);
      for (const read of tokenReaders) expect(await read()).to.equal(TOKEN);
    });
  }

  for (const text of ['\uFEFFann:a #b\r\n', '# ours\n\n  "ann:a #b"\n']) {
    it(`gives the user of etcd in ${JSON.stringify(text)}`, async () => {
      await writeFile(path, text);
      expect(await readUser()).to.deep.equal({ name: 'ann', password: 'a #b' });
    });
  }

  it('is refused with the cause if it is UTF-16', async () => {
    await writeFile(path, '\uFEFFann:secret', 'utf16le');
    for (const read of [readKey, readUser, ...tokenReaders]) {
      expect((await rejectionOf(read())).message).to.include('UTF-16 text: save it as UTF-8');
    }
  });

  for (const [text, cause] of [
    ['{ "port": 1 // ours\n}', 'no comments'],
    ['{ "name": "a #1", }', 'no comma after the last entry'],
    ["{ 'port': 1 }", 'straight double quotation marks'],
  ] as const) {
    it(`is refused as a configuration with "${cause}"`, () => {
      expect(parseOptions('node.json', text).problems.join()).to.include(cause);
    });
  }
});
