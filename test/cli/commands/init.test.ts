import { execFileSync } from 'node:child_process';
import { X509Certificate, createPrivateKey } from 'node:crypto';
import { mkdirSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Command } from 'commander';
import { addConfigCommand } from '../../../lib/cli/commands/config.ts';
import { PRIVATE_NETWORKS } from '../../../lib/tools/installer/allowed-networks.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { requires } from '../../support/requires.ts';
import { TestCa } from '../../support/test-ca.ts';
import { fakePackage } from '../init/fake-package.ts';
import { InitFolder, PROJECT } from '../init/init-folder.ts';
import { createTestContext } from '../test-context.ts';

const PAIR = ['10.0.0.1', '10.0.0.2'];
const MANUAL = '--manual-failover';
const BUCKET = 's3://backups/shop?endpoint=https://10.0.0.9:9000';
const BUCKET_KEY = { AWS_ACCESS_KEY_ID: 'dummy-id', AWS_SECRET_ACCESS_KEY: 'dummy-secret' };

describe('shiplog init', () => {
  let folder: InitFolder;

  beforeEach(() => {
    folder = new InitFolder();
  });
  afterEach(() => folder.remove());

  const refusalOf = async (...args: string[]): Promise<string> =>
    (await rejectionOf(folder.init(...args))).message;
  const certificateOf = (name: string): X509Certificate =>
    new X509Certificate(folder.read(`${name}/${name}.pem`));
  const daysLeftOf = (name: string): number =>
    Math.round((certificateOf(name).validToDate.getTime() - Date.now()) / 86_400_000);
  const settingsOf = (name: string): readonly string[] =>
    folder.read(`${name}/init.conf`).trim().split('\n').slice(2);

  function changedSince(before: Readonly<Record<string, string>>): readonly string[] {
    const now = folder.files();
    return Object.keys(before).filter((name) => now[name] !== before[name]);
  }

  /** `config check` reads all files of the node, and tries its certificate in a handshake. */
  async function expectValid(name: string): Promise<void> {
    const context = createTestContext();
    const program = new Command('shiplog').exitOverride();
    addConfigCommand(program, context);
    await program.parseAsync(['config', 'check', folder.runnableConfiguration(name)], { from: 'user' });
    expect(context.said.stderr).to.include('is right');
  }

  describe('for a new cluster', () => {
    it('writes a valid configuration for addresses, names and IPv6', async () => {
      const { stdout, stderr } = await folder.init(
        '10.0.0.1',
        'DB2.internal',
        'far=[FD00:0::3]:5000',
        MANUAL,
      );
      const peers = ['https://10.0.0.1:4455', 'https://db2.internal:4455', 'https://[fd00::3]:5000'];
      for (const [index, [name, host]] of [
        ['node1', '10.0.0.1'],
        ['db2', '0.0.0.0'],
        ['far', 'fd00::3'],
      ].entries()) {
        expect(folder.configuration(name!)).to.deep.include({
          host,
          advertise: peers[index],
          peers,
          firstPrimary: peers[0],
          ackDefault: 'step',
        });
        await expectValid(name!);
      }
      expect(folder.read('client/urls')).to.equal(`${peers.join('\n')}\n`);
      expect(stdout).to.include(
        `scp -r ${folder.path('far')} 'root@[fd00::3]:'\nssh root@fd00::3 sh far/install.sh\n`,
      );
      expect(stderr).to.include('If status shows pending checks, run it again');
    });

    it('lets a single node found its cluster, on the address that --listen names', async () => {
      await folder.init('db.internal', '--listen', '::');
      expect(folder.configuration('db'))
        .to.include({ host: '::' })
        .and.not.have.any.keys('peers', 'firstPrimary');
      await expectValid('db');
    });

    it('keeps every file from other users, and every secret out of its output', async () => {
      folder.variables = BUCKET_KEY;
      const { stdout, stderr } = await folder.init(...PAIR, '--bucket', BUCKET);
      for (const name of ['', ...readdirSync(folder.path(), { recursive: true, encoding: 'utf8' })]) {
        expect(statSync(folder.path(name)).mode & 0o077, name).to.equal(0);
      }
      const files = ['shared/tokens', 'shared/archive-keys', 'client/redis.password'];
      const tokens = files.flatMap((name) => folder.read(name).match(/\S+$/gm)!);
      for (const secret of [...tokens, ...Object.values(BUCKET_KEY), 'PRIVATE KEY']) {
        expect(stdout + stderr + folder.read('cluster.json')).not.to.include(secret);
      }
    });

    it("gives nobody the CA's key, each machine only its own, and clients only their tokens", async () => {
      await folder.init(...PAIR, MANUAL);
      const files = Object.entries(folder.files());
      const keys = files.filter(([, text]) => text.includes('PRIVATE KEY'));
      expect(keys.map(([name]) => name)).to.have.members(['ca.key', 'node1/node1.key', 'node2/node2.key']);
      expect(new Set(keys.map(([, text]) => text)).size).to.equal(3);
      expect(readdirSync(folder.path('client'))).to.have.members([
        'ca.pem',
        'install-gateway.sh',
        'program.sh',
        'durable.sh',
        'removal.sh',
        'read.token',
        'redis.env',
        'redis.password',
        'shiplog-redis.service',
        'shiplog-redis.socket',
        'trial.sh',
        'urls',
        'write.token',
      ]);
      for (const [scope, file] of Object.entries({
        admin: 'admin.token',
        monitor: 'monitor.token',
        'client-write': 'client/write.token',
        'client-read': 'client/read.token',
      })) {
        expect(folder.read('node2/tokens')).to.include(`${scope} ${folder.read(file)}`);
      }
    });

    it('makes certificates for aliases, which a clock that is hours behind accepts (slow)', async () => {
      await folder.init(...PAIR, MANUAL, '--alias', 'kv.internal', '--alias', '10.0.0.100', '--days', '30');
      expect(certificateOf('node2').subjectAltName).to.include(
        'IP Address:10.0.0.2, DNS:node2, DNS:kv.internal, IP Address:10.0.0.100',
      );
      expect(folder.configuration('node2')['allowedHosts']).to.include.members(['kv.internal', '10.0.0.100']);
      expect(daysLeftOf('node2')).to.equal(30);
      expect(certificateOf('node2').validFromDate.getTime()).to.be.below(Date.now() - 12 * 3_600_000);
    });

    it('uses one bucket as arbiter and archive, and copies only the chosen key and certificates', async function () {
      requires(this, 'openssl');
      const ca = new TestCa(folder.scratch);
      const caWithKey = folder.userFile(
        'both.pem',
        ca.certificate + readFileSync(join(folder.scratch, 'ca.key'), 'utf8'),
      );
      const credentials = folder.userFile(
        'aws',
        '[default]\naws_access_key_id=own\naws_secret_access_key=personal\n' +
          '[shop]\naws_access_key_id=id\naws_secret_access_key=secret\n',
      );
      folder.variables = { AWS_PROFILE: 'shop' };
      await folder.init(
        ...PAIR,
        '--bucket',
        BUCKET,
        '--bucket-credentials-file',
        credentials,
        '--bucket-ca-file',
        caWithKey,
      );
      expect(folder.configuration('node1')).to.include({
        arbiter: 's3://backups/shop/arbiter?endpoint=https://10.0.0.9:9000&region=us-east-1',
        archive: 's3://backups/shop/archive?endpoint=https://10.0.0.9:9000&region=us-east-1',
        arbiterCaFile: '/etc/shiplog/bucket-ca.pem',
      });
      expect(folder.read('node1/aws-credentials')).to.equal(
        '[default]\naws_access_key_id = id\naws_secret_access_key = secret\n',
      );
      expect(folder.read('node1/bucket-ca.pem')).to.equal(ca.certificate);
      await expectValid('node1');
    });

    for (const flag of ['--bucket', '--archive']) {
      it(`gives the nodes no key for ${flag} with a role, and writes out endpoint=env (slow)`, async () => {
        folder.variables = {
          ...BUCKET_KEY,
          AWS_ENDPOINT_URL: 'https://127.0.0.1:9',
          AWS_EC2_METADATA_DISABLED: 'true',
        };
        await folder.init(
          '10.0.0.1',
          '10.0.0.2',
          flag,
          's3://backups/shop?endpoint=env&credentials=role&versions=keep',
          ...(flag === '--archive' ? [MANUAL] : []),
        );
        await folder.init('add', '10.0.0.3');
        expect(folder.configuration('node3')['archive']).to.include(
          '?endpoint=https://127.0.0.1:9&region=us-east-1&credentials=role&versions=keep',
        );
        expect(folder.configuration('node3')).not.to.have.property('arbiterCredentialsFile');
        expect(folder.files()).not.to.have.property('node3/aws-credentials');
        expect(settingsOf('node3')).to.deep.equal([]);
      });
    }

    it('copies a quoted secret whole that seems to end in a comment (slow)', async () => {
      const text = '[default]\naws_access_key_id = id\naws_secret_access_key = "one #two"\n';
      await folder.init(
        ...PAIR,
        '--bucket',
        BUCKET,
        '--bucket-credentials-file',
        folder.userFile('key', text),
      );
      expect(folder.read('node1/aws-credentials')).to.equal(text);
    });

    it('copies the files for etcd, and lets install.sh install each of them (slow)', async function () {
      requires(this, 'openssl');
      const ca = new TestCa(folder.scratch);
      const { certFile, keyFile } = ca.issue('client');
      folder.variables = { ...BUCKET_KEY, AWS_CA_BUNDLE: ca.certFile };
      const flags = {
        arbiter: 'etcd+https://10.0.0.5/shop',
        'arbiter-credentials-file': folder.userFile('user', 'shop:password\n'),
        'arbiter-ca-file': ca.certFile,
        'arbiter-cert-file': certFile,
        'arbiter-key-file': keyFile,
        archive: BUCKET,
      };
      await folder.init(...PAIR, ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`));
      await expectValid('node1');
      expect(settingsOf('node1')).to.deep.equal([
        'Environment=AWS_SHARED_CREDENTIALS_FILE=/etc/shiplog/aws-credentials',
        'Environment=AWS_CA_BUNDLE=/etc/shiplog/bucket-ca.pem',
      ]);
      const installed = /(?<=^shared_files=')[^']*/m.exec(folder.read('node1/install.sh'))![0].split(/\s+/);
      expect(readdirSync(folder.path('shared'))).to.have.length(8);
      expect(installed).to.include.members(readdirSync(folder.path('shared')));
    });

    it("gives a witness the package, but neither the nodes' tokens nor the bucket's key (slow)", async () => {
      folder.variables = BUCKET_KEY;
      const packageFile = fakePackage(folder.scratch, '1.0.0', { top: 'package' });
      await folder.init(...PAIR, '--witness', '10.0.0.3', '--archive', BUCKET, '--package', packageFile);
      const witnessFiles = Object.entries(folder.files()).filter(([name]) => name.startsWith('witness/'));
      for (const secret of [...folder.read('node1/tokens').match(/\S+$/gm)!, 'dummy-secret', 'AWS_']) {
        expect(witnessFiles.filter(([, text]) => text.includes(secret))).to.deep.equal([]);
      }
      for (const name of ['witness', 'node1']) {
        expect(readFileSync(folder.path(`${name}/shiplog.tgz`))).to.deep.equal(readFileSync(packageFile));
      }
    });

    for (const [title, args, settings] of [
      [
        'nothing for private addresses and names',
        ['192.168.0.1', 'fd00::2', 'db3', 'db4.internal', MANUAL],
        [],
      ],
      [
        'public addresses one by one',
        ['10.0.0.1', '203.0.113.2', '2001:db8::3', MANUAL],
        ['203.0.113.2', '2001:db8::3'],
      ],
      ['the address of etcd', ['10.0.0.1', '--arbiter', 'etcd://203.0.113.5/shop'], ['203.0.113.5']],
      ['everything for a public name', ['10.0.0.1', 'db2.example.com', MANUAL], ['any']],
      ['everything for Amazon S3', ['10.0.0.1', '--archive', 's3://backups?region=eu-west-1'], ['any']],
      [
        'only what --allow names',
        ['10.0.0.1', 'db2.example.com', MANUAL, '--allow', '203.0.113.0/24'],
        ['203.0.113.0/24'],
      ],
    ] as const) {
      it(`lets the unit allow ${title} (slow)`, async () => {
        folder.variables = BUCKET_KEY;
        const { stderr } = await folder.init(...args);
        expect(folder.read('node1/init.conf').match(/(?<=^IPAddressAllow=).*/gm) ?? []).to.deep.equal(
          settings,
        );
        expect(stderr.includes('lets all networks through')).to.equal(settings[0] === 'any');
      });
    }

    it('warns that --allow has to cover the addresses of public names (slow)', async () => {
      folder.variables = BUCKET_KEY;
      const bucket = 's3://backups/shop?region=eu-west-1';
      const { stderr } = await folder.init(
        'db1.example.com',
        '--bucket',
        bucket,
        '--allow',
        '203.0.113.0/24',
      );
      expect(stderr).to.match(
        /--allow has to cover all public addresses of db1\.example\.com, \S+\.amazonaws\.com\./,
      );
      const added = await folder.init('add', 'db2.example.com');
      expect(added.stderr).to.include('all public addresses of db1.example.com, db2.example.com');
    });

    it('takes as private exactly the networks that the unit names', () => {
      const unit = readFileSync(join(PROJECT, 'config/systemd/shiplog@.service'), 'utf8');
      const networks = /^IPAddressAllow=(.*)/m
        .exec(unit)![1]!
        .replace('localhost', '127.0.0.0/8 ::1/128')
        .replace('link-local', '169.254.0.0/16 fe80::/64');
      expect(networks.split(' ')).to.have.members([...PRIVATE_NETWORKS]);
    });

    it('lets the unit write to the directory of an archive (slow)', async () => {
      const { stderr } = await folder.init(...PAIR, MANUAL, '--archive', '/backup/shiplog');
      expect(settingsOf('node2')).to.deep.equal(['ReadWritePaths=-/backup/shiplog']);
      expect(stderr).to.include('network file system');
    });

    it('changes nothing in a folder that exists', async () => {
      await folder.init(...PAIR, MANUAL);
      const before = folder.files();
      expect(await refusalOf(...PAIR, MANUAL)).to.include('overwrites no key');
      expect(folder.files()).to.deep.equal(before);
    });

    it('needs no other program', async () => {
      folder.variables = { PATH: folder.scratch };
      await folder.init(...PAIR, MANUAL);
      await expectValid('node1');
    });

    it("does not take the user's own key from ~/.aws", async () => {
      mkdirSync(join(folder.scratch, '.aws'));
      folder.userFile(
        '.aws/credentials',
        '[default]\naws_access_key_id=own\naws_secret_access_key=personal\n',
      );
      folder.variables = { HOME: folder.scratch };
      expect(await refusalOf(...PAIR, '--bucket', BUCKET)).to.include('need a key for the bucket');
    });

    it('warns of a temporary key (slow)', async () => {
      folder.variables = { ...BUCKET_KEY, AWS_SESSION_TOKEN: 'dummy-session' };
      expect((await folder.init('10.0.0.1', '--bucket', BUCKET)).stderr).to.include('is temporary');
      expect(folder.read('node1/aws-credentials')).to.include('aws_session_token = dummy-session');
    });

    const TEXT_FILE = join(PROJECT, 'README.md');
    for (const [line, expected] of [
      ['', 'no machine is named'],
      ['10.0.0.256', 'no valid host'],
      ['10.0.1', 'no valid host'],
      ['10.0.0.1,10.0.0.2', 'no valid host'],
      ['fe80::1%eth0', 'no valid host'],
      ['0.0.0.0', 'no address under which'],
      ['https://me:hunter2@db1', 'without a scheme'],
      ['db1:443', 'no valid port'],
      ['db1:', 'no valid port'],
      ['..=db1', 'no valid name'],
      ['client.internal', "can't have the name client"],
      ['db.a.internal db.b.internal', 'choose one with NAME=db.b.internal'],
      ['fd00::1 [fd00:0::1]:4455', 'has the address of node1'],
      [
        'db1 db2',
        'name an arbiter with --bucket, --witness or --arbiter, or accept that with --manual-failover',
      ],
      ['db1 db2 --archive /backup', '--manual-failover'],
      ['db1 db2 --witness db3 --manual-failover', 'cannot be used with'],
      ['db1 --plain-archive', 'need --bucket or --archive'],
      ['db1 --archive /backup --plain-archive --encrypt-archive', 'cannot be used with'],
      ['db1 --archive /backup --archive-key-file=', 'is empty'],
      ['db1 --witness db1:5000', 'would fail together'],
      ['db1 --witness db2 --arbiter etcd://db3/shop', 'cannot be used with'],
      ['db1 --arbiter etcd://me:hunter2@db3/shop', 'without a user or password'],
      ['db1 --arbiter file:///srv/arbiter', 'several machines can reach'],
      ['db1 --arbiter s3://backups/a?region=r --archive s3://backups/a/?region=r', 'with --bucket'],
      ['db1 --bucket s3://me:hunter2@backups', 'without a key'],
      ['db1 --bucket /backup', 'a URL like "s3://'],
      ['db1 --archive /home/me/backup', 'the systemd unit hides'],
      ['db1 --archive /var/tmp/backup', '/tmp, /var/tmp and'],
      ['db1 --archive /backup/100%', 'a path of letters'],
      ['db1 --bucket-ca-file ca.pem', 'need a bucket'],
      ['db1 --arbiter-ca-file ca.pem', 'need --arbiter'],
      ['db1 --arbiter etcd://db3/shop --arbiter-key-file key', 'belong together'],
      ['db1 --arbiter etcd://db3/shop --arbiter-credentials-file TEXT', 'has no user of etcd'],
      ['db1 --package TEXT', 'is no package'],
      ['db1 --allow 10.0.0.0/33', 'Expected a network'],
      ['db1 --alias kv:4400', 'without a port'],
      ['db1 --listen db1', 'Expected an IP address'],
      ['10.0.0.1 10.0.0.2 --listen 10.0.0.1', 'only one machine can have'],
      ['fd00::1 fd00::2 --listen 0.0.0.0', 'use --listen ::'],
      ['add db1', 'name the folder that `shiplog init` wrote'],
      ['add db1 --alias kv', 'takes no --alias'],
    ] as const) {
      it(`refuses "${line}", and writes nothing`, async () => {
        const args = line.split(' ').filter((word) => word !== '');
        const refusal = await refusalOf(...args.map((word) => (word === 'TEXT' ? TEXT_FILE : word)));
        expect(refusal).to.include(expected).and.not.include('hunter2');
        expect(readdirSync(folder.scratch)).to.deep.equal([]);
      });
    }
  });

  it('does not count the witness when it numbers a new node, and needs the token for it (slow)', async () => {
    await folder.init(...PAIR, '--witness', '10.0.0.9');
    await folder.init('add', '10.0.0.3');
    expect(folder.configuration('node3')).to.include({ host: '10.0.0.3' });

    rmSync(folder.path('shared/arbiter-credentials'));
    expect(await refusalOf('add', '10.0.0.4')).to.include('shared/arbiter-credentials is missing');
  });

  describe('for an existing cluster (slow)', () => {
    let before: Readonly<Record<string, string>>;

    beforeEach(async () => {
      folder.variables = BUCKET_KEY;
      await folder.init(...PAIR, '--bucket', BUCKET);
      folder.variables = {};
      before = folder.files();
    });

    it('adds a machine with the same CA, tokens and bucket, and gives the others only their new peers', async () => {
      const { stdout } = await folder.init('add', '10.0.0.3');
      expect(changedSince(before)).to.have.members([
        'cluster.json',
        'client/urls',
        'client/redis.env',
        'node1/node1.json',
        'node2/node2.json',
      ]);
      const peers = [1, 2, 3].map((host) => `https://10.0.0.${host}:4455`);
      for (const name of ['node1', 'node2']) {
        expect(folder.configuration(name)).to.deep.equal({
          ...(JSON.parse(before[`${name}/${name}.json`]!) as object),
          peers,
        });
      }
      for (const name of ['ca.pem', 'tokens', 'aws-credentials']) {
        expect(folder.read(`node3/${name}`)).to.equal(before[`node1/${name}`]);
      }
      expect(folder.configuration('node3')['firstPrimary']).to.equal('https://10.0.0.1:4455');
      await expectValid('node3');
      expect(stdout.match(/\w+(?=\/install.sh)/g)).to.deep.equal(['node1', 'node2', 'node3']);
    });

    it('adds a machine although the folder of another is gone, and says what that one lacks', async () => {
      rmSync(folder.path('node2'), { recursive: true });
      const { stdout, stderr } = await folder.init('add', '10.0.0.3');
      expect(stderr).to.include('node2 has no folder here');
      expect(stdout.match(/\w+(?=\/install.sh)/g)).to.deep.equal(['node1', 'node3']);
    });

    it("gives a new machine no stray file from shared/, and adds none without the bucket's key", async () => {
      folder.userFile('cluster/shared/tokens~', 'revoked');
      await folder.init('add', '10.0.0.3');
      expect(folder.files()).not.to.have.property('node3/tokens~');

      rmSync(folder.path('shared/aws-credentials'));
      expect(await refusalOf('add', '10.0.0.4')).to.include('shared/aws-credentials is missing');
    });

    it('opens the other machines to a public address that it adds', async () => {
      const { stdout } = await folder.init('add', '203.0.113.3');
      expect(settingsOf('node1')).to.deep.equal(['IPAddressAllow=203.0.113.3']);
      expect(stdout.match(/\w+(?=\/install.sh)/g)).to.deep.equal(['node1', 'node2', 'node3']);
    });

    it('renews certificates for the same keys', async () => {
      await folder.init('renew', '--days', '500');
      expect(changedSince(before)).to.have.members(['node1/node1.pem', 'node2/node2.pem']);
      expect(daysLeftOf('node1')).to.equal(500);
      await expectValid('node1');
    });

    function makeCa(kind: string): void {
      const request = `req -x509 -newkey ${kind} -nodes -days 30 -keyout ca.key -out ca.pem -config config`;
      const config = [
        '[req]\ndistinguished_name = name\nx509_extensions = ca\n[name]\n[ca]',
        'basicConstraints = critical, CA:TRUE\nsubjectKeyIdentifier = 01:02:03\n',
      ];
      writeFileSync(folder.path('config'), config.join('\n'));
      execFileSync('openssl', [...request.split(' '), '-subj', '/O=Shop, Inc./CN=CA 1'], {
        cwd: folder.path(),
        stdio: 'ignore',
      });
    }

    for (const kind of [
      'ec -pkeyopt ec_paramgen_curve:P-256',
      'ec -pkeyopt ec_paramgen_curve:P-521',
      'ec -pkeyopt ec_paramgen_curve:brainpoolP384r1',
      'ec -pkeyopt ec_paramgen_curve:secp256k1',
      'ed25519',
      'ed448',
      'rsa:2048',
      'rsa-pss',
      'rsa-pss -pkeyopt rsa_pss_keygen_md:sha256',
      'rsa-pss -pkeyopt rsa_pss_keygen_md:sha384 -pkeyopt rsa_pss_keygen_mgf1_md:sha384 -pkeyopt rsa_pss_keygen_saltlen:64',
    ]) {
      it(`renews with a CA that openssl has made with -newkey ${kind}`, async function () {
        requires(this, 'openssl');
        makeCa(kind);
        await folder.init('renew');
        const ca = new X509Certificate(folder.read('ca.pem'));
        expect(certificateOf('node1').checkIssued(ca)).to.equal(true);
        expect(certificateOf('node1').verify(ca.publicKey)).to.equal(true);
      });
    }

    it('names a key that is damaged, and keeps its certificate', async () => {
      writeFileSync(folder.path('node1/node1.key'), 'damaged');
      expect(await refusalOf('renew', 'node1')).to.match(/can't certify the key in \S+node1\.key/);
      expect(changedSince(before)).to.deep.equal(['node1/node1.key']);
    });

    it("keeps the scopes' URNs in the folder of an earlier release, whose nodes know no other form", async () => {
      const { scopeForm: _, ...earlier } = JSON.parse(before['cluster.json']!) as Record<string, unknown>;
      writeFileSync(folder.path('cluster.json'), JSON.stringify(earlier));
      await folder.init('renew');
      expect(certificateOf('node1').subjectAltName).to.include('URI:urn:shiplog:scope:replication');
    });

    it('makes a new key for a named machine whose key was deleted', async () => {
      rmSync(folder.path('node2/node2.key'));
      expect((await folder.init('renew', 'node2')).stderr).to.include('--replace');
      expect(changedSince(before)).to.have.members(['node2/node2.key', 'node2/node2.pem']);
      expect(
        certificateOf('node2').checkPrivateKey(createPrivateKey(folder.read('node2/node2.key'))),
      ).to.equal(true);
    });

    it('ends no certificate after the CA, and refuses a CA that has expired', async () => {
      folder.daysAhead = 3600;
      await folder.init('renew', 'node1');
      expect(daysLeftOf('node1')).to.equal(3650);
      folder.daysAhead = 3700;
      expect(await refusalOf('renew')).to.include('expired on');
    });

    it('changes nothing for a machine that is there already, unknown or without its folder', async () => {
      mkdirSync(folder.path('node4'));
      expect(await refusalOf('add', '10.0.0.2')).to.include('has the address of node2');
      expect(await refusalOf('add', '10.0.0.3', '10.0.0.4')).to.include('node4 exists');
      expect(await refusalOf('renew', 'node1', 'node9')).to.include('expected one of node1, node2');
      expect(folder.files()).to.deep.equal(before);

      rmSync(folder.path('node2/init.conf'));
      expect(await refusalOf('renew')).to.include('node2/init.conf is missing');
      rmSync(folder.path('node2'), { recursive: true });
      expect(await refusalOf('renew')).to.include('node2 is missing');
      expect(folder.read('node1/node1.pem')).to.equal(before['node1/node1.pem']);
    });

    it("makes no new CA if the CA's key is missing or wrong", async () => {
      writeFileSync(folder.path('ca.key'), before['node1/node1.key']!);
      expect(await refusalOf('renew')).to.include('is not the key of the certificate');
      rmSync(folder.path('ca.key'));
      expect(await refusalOf('add', '10.0.0.3')).to.include("ca.key can't be read");
      expect(changedSince(before)).to.deep.equal(['ca.key']);
    });

    it('refuses a damaged description', async () => {
      writeFileSync(folder.path('cluster.json'), before['cluster.json']!.replace('node1', '../node1'));
      expect(await refusalOf('renew')).to.include('cluster.json is damaged');
    });
  });
});
