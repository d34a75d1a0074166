import { expect } from 'chai';
import { readKeyFile } from '../../lib/archive/encryption/key-file.ts';
import { shownValue } from '../../lib/cli/arguments/config-flags.ts';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import type { Variables } from '../../lib/env/variables.ts';
import { openConfiguredArchive } from '../../lib/daemon/archive/configured-archive.ts';
import { composeConfig } from '../../lib/config/load.ts';
import type { Config } from '../../lib/config/schema.ts';
import { rejectionOf } from '../env/rejection.ts';
import { MemoryDisk } from '../support/memory-disk.ts';

type Flags = Readonly<Record<string, unknown>>;

const BUCKET = 's3://bucket/shop?endpoint=http://127.0.0.1';

function configOf(flags: Flags): Config {
  return composeConfig({ environment: {}, flags: { ackDefault: 'step', ...flags } }, undefined).values;
}

/** Opening contacts no store. */
function open(flags: Flags, variables: Variables = {}): ReturnType<typeof openConfiguredArchive> {
  const environment = { ...createRealEnvironment(), disk: new MemoryDisk({ seed: 1 }) };
  return openConfiguredArchive(configOf(flags), environment, variables);
}

describe('the options of the archive', () => {
  it('reach the node', async () => {
    expect(await open({})).to.equal(undefined);
    const usual = await open({ archive: '/backup' });
    expect(usual!.options).to.include({
      intervalMs: 10_000,
      retentionMs: 604_800_000,
      sizeBytesMax: undefined,
    });
    expect(usual!.options.store.url).to.equal('file:///backup');
    const flags = { archiveIntervalMs: '1s', archiveRetention: '2h', archiveMaxBytes: '1GiB' };
    const chosen = await open({ archive: '/backup', ...flags });
    expect(chosen!.options).to.include({ intervalMs: 1_000, retentionMs: 7_200_000, sizeBytesMax: 2 ** 30 });
  });

  it("refuse a key in place of its file's path, and do not print it", async () => {
    const key = 'c0ffee00'.repeat(8);
    const errors = [
      await rejectionOf((async () => configOf({ archive: '/backup', archiveKeyFile: key }))()),
      await rejectionOf(open({ archive: '/backup' }, { SHIPLOG_ARCHIVE_KEY_FILE: `${key}\n` })),
      await rejectionOf(readKeyFile(new MemoryDisk({ seed: 1 }), key)),
    ];
    for (const { message } of errors) expect(message).to.contain('the path of').and.not.contain('c0ffee');
  });

  it('are shown with their units', () => {
    expect(shownValue('archiveRetention', 604_800_000)).to.equal('7d');
    expect(shownValue('archiveMaxBytes', 2 ** 30)).to.equal('1GiB');
  });

  it('do not take a retention of 30 for 30 ms', () => {
    expect(() => configOf({ archiveRetention: '30' })).to.throw('from 1h to 3650d');
  });

  const NORMAL_FORMS = {
    '/backup//my shop/': 'file:///backup/my%20shop',
    'file:///backup/shop/': 'file:///backup/shop',
    's3://bucket?region=eu-west-1': 's3://bucket/?region=eu-west-1',
    's3://bucket/a/b/?endpoint=http://a:9000': 's3://bucket/a/b?endpoint=http://a:9000&region=us-east-1',
  };
  for (const [url, normal] of Object.entries(NORMAL_FORMS)) {
    it(`take ${url} in its normal form`, () => {
      expect(configOf({ archive: url }).archive).to.equal(normal);
      expect(configOf({ archive: normal }).archive).to.equal(normal);
    });
  }

  const REFUSALS = {
    'bucket/shop': 'a URL like',
    'gs://bucket/shop': 'a URL like',
    'file://backup/shop': 'an absolute path',
    '/backup\r': 'without control characters',
    's3://bucket/shop': 'a region',
    's3://id:hunter2@bucket/shop': 'belongs in AWS_ACCESS_KEY_ID',
    's3://bucket/shop?region=a&key=hunter2': 'no parameters but',
  };
  for (const [archive, expected] of Object.entries(REFUSALS)) {
    it(`refuse ${JSON.stringify(archive)}`, () => {
      expect(() => configOf({ archive }))
        .to.throw(expected)
        .with.property('message')
        .that.does.not.include('hunter2');
    });
  }
});

describe('the credentials of an archive', () => {
  const KEYS = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'key' };

  async function refusalOf(flags: Flags, variables: Variables): Promise<string> {
    const error = await rejectionOf(open({ archive: BUCKET, ...flags }, variables));
    expect(error).to.have.property('code', 'bad-config');
    return error.message;
  }

  it('stop the start if they are missing or incomplete', async () => {
    expect(await refusalOf({}, {})).to.include('there are no credentials for S3');
    expect(await refusalOf({}, { AWS_ACCESS_KEY_ID: 'id' })).to.include('has no AWS_SECRET_ACCESS_KEY');
    expect(await refusalOf({}, { ...KEYS, AWS_CA_BUNDLE: '/ca.pem' })).to.include("/ca.pem can't be read");
  });

  it('are those of an arbiter in S3, but not those of another arbiter', async () => {
    const arbiterCredentialsFile = '/keys';
    const arbiter = 's3://bucket/arbiter?endpoint=http://127.0.0.1';
    expect(await refusalOf({ arbiter, arbiterCredentialsFile }, KEYS)).to.include("/keys can't be read");
    const withEtcd = await refusalOf({ arbiter: 'etcd://127.0.0.1/shop', arbiterCredentialsFile }, {});
    expect(withEtcd).to.include('there are no credentials for S3');
  });
});
