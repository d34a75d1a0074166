import { X509Certificate } from 'node:crypto';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { stub } from 'sinon';
import { rejectionOf } from '../../env/rejection.ts';
import { TestCluster, eventually } from '../../support/cluster.ts';
import { MinioServer } from '../../support/minio-server.ts';
import { requires } from '../../support/requires.ts';
import { InitFolder } from './init-folder.ts';

describe('shiplog init restore', () => {
  let cluster: TestCluster | undefined;
  let archive: string;
  let folder: InitFolder;
  const positions: string[] = [];

  before(async () => {
    // `init` refuses an archive in /tmp, which the systemd unit hides.
    archive = mkdtempSync('/dev/shm/shiplog-archive-');
    cluster = await TestCluster.create();
    const node = await cluster.start('primary', { archive, 'archive-interval-ms': 100 });
    for (const key of ['one', 'two']) {
      await node.set(key, 'x');
      positions.push((await node.status()).positions.durable);
      await eventually(async () => (await node.status()).archive?.position === positions.at(-1));
    }
  });
  beforeEach(() => void (folder = new InitFolder()));
  afterEach(() => folder.remove());
  after(async () => {
    if (cluster === undefined) return;
    await cluster.dispose();
    rmSync(archive, { recursive: true });
  });

  it('orders the last write or a moment, and says how many keys that has', async () => {
    const latest = await folder.init('restore', '10.0.0.1', '--archive', archive);
    expect(latest.stderr).to.include(`(position ${positions[1]}), with 2 keys`);
    expect((await folder.init('restore', '--at', positions[0]!)).stderr).to.include('with 1 key.');
    expect(folder.configuration('node1')['restore']).to.include({ position: positions[0] });
    await folder.init('renew');
    expect(folder.configuration('node1')).not.to.have.property('restore');
  });

  it('encrypts from now on what it restores from a plain archive, and does not go back', async () => {
    await folder.init('restore', '10.0.0.1', '--archive', archive);
    expect(folder.read('node1/archive-keys')).to.match(/^[0-9a-f]{64}\nplain\n$/);
    const refusal = await rejectionOf(folder.init('restore', '--plain-archive'));
    expect(refusal.message).to.include('does not go with the keys');
  });

  it('makes a pair without an arbiter of a single node only when told to', async () => {
    await folder.init('restore', '10.0.0.1', '--archive', archive);
    const refusal = await rejectionOf(folder.init('restore', '10.0.0.1', '10.0.0.2'));
    expect(refusal.message).to.include('--manual-failover');
  });

  it("moves the machines of an existing folder, and keeps the CA, tokens and the operator's options", async () => {
    await folder.init(
      '10.0.0.1',
      '10.0.0.2',
      '--witness',
      '10.0.0.3',
      '--archive',
      archive,
      '--plain-archive',
    );
    writeFileSync(
      folder.path('node1/node1.json'),
      JSON.stringify({ ...folder.configuration('node1'), cacheBytes: 0 }),
    );
    const secrets = (): string[] =>
      ['client/ca.pem', 'node1/tokens', 'witness/tokens'].map((name) => folder.read(name));
    const former = secrets();
    await folder.init('restore', '10.0.1.1', '10.0.1.2', '--witness', '10.0.1.3');

    expect(secrets()).to.deep.equal(former);
    expect(folder.configuration('node1')).not.to.have.property('archiveKeyFile');
    expect(folder.configuration('node1')).to.include({
      host: '10.0.1.1',
      firstPrimary: 'https://10.0.1.1:4455',
      arbiter: 'https://10.0.1.3:4455/shiplog',
      cacheBytes: 0,
    });
    expect(folder.configuration('witness')).to.include({ host: '10.0.1.3' }).and.not.have.property('restore');
    expect(new X509Certificate(folder.read('node2/node2.pem')).checkIP('10.0.1.2')).to.equal('10.0.1.2');
    expect(folder.read('client/urls')).to.equal('https://10.0.1.1:4455\nhttps://10.0.1.2:4455\n');
    expect((await rejectionOf(folder.init('restore', '--archive', '/other'))).message).to.include(
      'another arbiter or archive',
    );
  });

  it('reads a bucket with the named key, and leaves the nodes their role', async function () {
    requires(this, 'minio');
    const minio = await MinioServer.start();
    const variables = stub(process, 'env').value({ ...process.env, ...minio.variables });
    try {
      const node = await cluster!.start('lost', {
        archive: minio.urlOf('shop/archive'),
        'archive-interval-ms': 100,
      });
      await node.set('one', 'x');
      const { durable } = (await node.status()).positions;
      await eventually(async () => (await node.status()).archive?.position === durable);
      node.signal('SIGKILL');

      folder.variables = { AWS_EC2_METADATA_DISABLED: 'true' };
      const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } = minio.variables;
      const key = `[default]\naws_access_key_id = ${id}\naws_secret_access_key = ${secret}\n`;
      const keyFlag = ['--bucket-credentials-file', folder.userFile('key', key)];
      const pair = ['10.0.0.1', '10.0.0.2', '--bucket', `${minio.urlOf('shop')}&credentials=role`];
      expect(await rejectionOf(folder.init(...pair, ...keyFlag))).to.include({ code: 'bad-flag' });
      // The second run finds the folder of the first.
      for (const flags of [pair, []]) {
        expect((await folder.init('restore', ...flags, ...keyFlag)).stderr).to.include('with 1 key.');
        expect(folder.configuration('node1')['arbiter']).to.include('credentials=role');
        expect(folder.configuration('node1')['archive']).to.include('credentials=role');
        expect(Object.values(folder.files()).join()).not.to.include(secret);
      }
    } finally {
      variables.restore();
      await minio.close();
    }
  });

  it('writes nothing if it has nothing to restore', async () => {
    const refusal = async (...flags: string[]): Promise<string> =>
      (await rejectionOf(folder.init('restore', '10.0.0.1', ...flags))).message;
    expect(await refusal()).to.include('--bucket or --archive');
    expect(await refusal('--archive', archive, '--at', '1d ago')).to.include('does not reach back');
    expect(existsSync(folder.path())).to.equal(false);
  });
});
