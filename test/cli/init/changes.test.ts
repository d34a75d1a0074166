import { X509Certificate } from 'node:crypto';
import { appendFileSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { expect } from 'chai';
import { rejectionOf } from '../../env/rejection.ts';
import { freePort } from '../../support/free-port.ts';
import { fakePackage } from './fake-package.ts';
import { InitFolder } from './init-folder.ts';

describe("shiplog init, when it changes a cluster's folder (slow)", () => {
  let folder: InitFolder;

  beforeEach(() => {
    folder = new InitFolder();
  });
  afterEach(() => folder.remove());

  const filesWith = (text: string): readonly string[] =>
    Object.entries(folder.files())
      .filter(([, content]) => content.includes(text))
      .map(([name]) => name);

  it('gives the bounds for eviction to every node, also to a later one, and not to the witness', async () => {
    await folder.init(
      '10.0.0.1',
      '10.0.0.2',
      '--witness',
      '10.0.0.9',
      '--evict',
      'a/=1GiB,all',
      '--evict',
      'b/=2GiB',
    );
    await folder.init('add', 'new=10.0.0.3');
    for (const name of ['node1', 'new']) {
      expect(folder.configuration(name)['evict']).to.deep.equal(['a/=1GiB,all', 'b/=2GiB']);
    }
    expect(folder.configuration('witness')).not.to.have.property('evict');
  });

  it("leaves a removed address nowhere, and keeps the operator's options", async () => {
    await folder.init('203.0.113.1', '10.0.0.2', '--witness', '10.0.0.9', '--allow', '203.0.113.1');
    folder.userFile(
      'cluster/node2/node2.json',
      JSON.stringify({ ...folder.configuration('node2'), logLevel: 'debug' }),
    );
    const { stdout } = await folder.init('remove', 'node1');
    expect(filesWith('203.0.113.1')).to.deep.equal([]);
    expect(folder.configuration('node2')).to.include({ logLevel: 'debug' });
    expect(stdout).to.include('forget node1 --url https://10.0.0.2:4455').and.not.include('promote');
  });

  for (const [removed, left, url] of [
    ['node1', 'node2', 'https://10.0.0.2:4455'],
    ['node2', 'node1', 'https://10.0.0.1:4455'],
  ] as const) {
    it(`lets no node found a cluster once ${removed} is removed`, async () => {
      await folder.init('10.0.0.1', '10.0.0.2', '--manual-failover');
      await folder.init('remove', removed);
      expect(folder.configuration(left)['peers']).to.deep.equal([url]);
      await folder.init('add', 'new=10.0.0.3');
      for (const name of [left, 'new']) {
        expect(folder.configuration(name)['peers']).to.deep.equal([url, 'https://10.0.0.3:4455']);
      }
      expect(filesWith('firstPrimary')).to.deep.equal([]);
    });
  }

  it('keeps the rights of a named token through a change and a rotation, and revokes both secrets', async () => {
    await folder.init('10.0.0.1', '--witness', '10.0.0.9');
    await folder.init('add-token', 'shop', '--prefix', 'a b/');
    const first = folder.read('tokens.d/shop.token');
    await folder.init('change-token', 'shop', '--quota', '2GiB');
    const { stdout, stderr } = await folder.init('rotate-token', 'shop');
    const second = folder.read('tokens.d/shop.token');
    expect(second).not.to.equal(first);
    for (const secret of [first, second]) {
      expect(filesWith(`client-write name=shop prefix=a%20b/ quota=2GiB ${secret}`)).to.have.members([
        'shared/tokens',
        'node1/tokens',
      ]);
      expect(stdout + stderr).not.to.include(secret.trim());
    }
    await folder.init('revoke-token', 'shop');
    expect([...filesWith('name=shop'), ...filesWith(second)]).to.deep.equal([]);
  });

  it('retires only the tokens that it has replaced, and warns of a machine that is down', async () => {
    await folder.init(`127.0.0.1:${await freePort()}`);
    const byHand = `# backup\nclient-read ${'x'.repeat(32)} # nightly\n`;
    for (const name of ['shared', 'node1']) appendFileSync(folder.path(`${name}/tokens`), byHand);
    const old: string[] = [];
    while (old.length < 2) {
      old.push(folder.read('client/read.token'));
      await folder.init('rotate-token', 'client-read');
    }
    expect((await folder.init('retire-tokens', '--force')).stderr).to.include("node1 can't be asked");
    expect(old.flatMap(filesWith)).to.deep.equal([]);
    expect(folder.read('node1/tokens')).to.include(byHand).and.include(folder.read('client/read.token'));
  });

  it('gives a single node without an arbiter a replica only when told to', async () => {
    await folder.init('10.0.0.1');
    const before = folder.files();
    expect((await rejectionOf(folder.init('add', '10.0.0.2'))).message).to.include('--manual-failover');
    expect(folder.files()).to.deep.equal(before);
  });

  it("gives the folder of an earlier release a gateway's password, and keeps that", async () => {
    await folder.init('10.0.0.1');
    rmSync(folder.path('client/redis.password'));
    const upgrade = async (): Promise<string> => {
      await folder.init('upgrade', fakePackage(folder.scratch, '2.0.0'));
      return folder.read('client/redis.password');
    };
    expect(await upgrade())
      .to.match(/^[0-9a-f]{32}\n$/)
      .and.equal(await upgrade());
  });

  it('adds a read replica that only joins, and is no peer of any node', async () => {
    await folder.init('10.0.0.1');
    const first = folder.configuration('node1');
    await folder.init('add', 'far=10.0.0.3', '--read-replica');
    expect(folder.configuration('node1')).to.deep.equal(first);
    expect(folder.configuration('far')).to.deep.include({
      readReplica: true,
      peers: ['https://10.0.0.1:4455'],
    });
    expect((await rejectionOf(folder.init('remove', 'node1'))).message).to.include('no node would be left');
    expect((await rejectionOf(folder.init('add', '10.0.0.2'))).message).to.include('--manual-failover');

    await folder.init('add', 'second=10.0.0.2', '--manual-failover');
    const peers = ['https://10.0.0.1:4455', 'https://10.0.0.2:4455'];
    expect(folder.configuration('second')).to.deep.include({ peers }).and.not.have.property('readReplica');
    expect(folder.configuration('far')).to.deep.include({ peers }).and.not.have.property('firstPrimary');
    expect((await folder.init('remove', 'far')).stdout).to.not.include('forget');
  });

  it('lets a single node still create the cluster after it has got a peer', async () => {
    await folder.init('10.0.0.1');
    await folder.init('add', '10.0.0.2', '--manual-failover');
    const peers = ['https://10.0.0.1:4455', 'https://10.0.0.2:4455'];
    expect(folder.configuration('node1')).to.deep.include({ peers, firstPrimary: peers[0] });
  });

  it('keeps a bundle for each processor, until an upgrade names only one', async () => {
    const bundle = (version: string, processor: string): string =>
      fakePackage(folder.scratch, version, { top: `shiplog-${version}-linux-${processor}` });
    const [x64, arm64] = [bundle('1.0.0', 'x64'), bundle('1.0.0', 'arm64')];
    const secondBundles = (): string[] =>
      Object.keys(folder.files()).filter((path) => path.endsWith('second-bundle.tgz'));
    await folder.init('10.0.0.1', '--witness', '10.0.0.9', '--package', x64, '--package', arm64);
    await folder.init('add', '10.0.0.2');
    for (const name of ['node1', 'node2', 'witness', 'client']) {
      expect(readFileSync(folder.path(`${name}/shiplog.tgz`))).to.deep.equal(readFileSync(arm64));
      expect(readFileSync(folder.path(`${name}/second-bundle.tgz`))).to.deep.equal(readFileSync(x64));
    }

    const newer = bundle('2.0.0', 'x64');
    expect((await rejectionOf(folder.init('upgrade', arm64, newer))).message).to.include(
      'take both from one release',
    );
    expect(secondBundles()).to.have.length(5);
    expect((await folder.init('upgrade', newer)).stderr).to.include('bundles for two processors');
    expect(secondBundles()).to.deep.equal([]);
  });

  describe('to a package of another release', () => {
    const upgradeTo = (version: string, options = {}) =>
      folder.init('upgrade', fakePackage(folder.scratch, version, options));

    async function setUp(version: string): Promise<void> {
      folder.version = '2.10.0';
      await folder.init(
        '10.0.0.1',
        '10.0.0.2',
        '--manual-failover',
        '--package',
        fakePackage(folder.scratch, version),
      );
    }

    for (const [kind, options] of [
      ['a bundle', {}],
      ["npm's package", { top: 'package' }],
    ] as const) {
      it(`prints the steps for going back to ${kind} of an earlier one, also in a second run`, async () => {
        await setUp('2.10.0');
        for (const run of ['first', 'second']) {
          const { stdout, stderr } = await upgradeTo('2.9.0', options);
          expect(stdout, run).to.include('sh node1/install.sh --use-package');
          expect(stderr, run).to.include('going back').and.not.include('finish');
        }
      });
    }

    it('installs a chained replica before the members, and takes it back after them', async () => {
      await setUp('2.9.0');
      await folder.init('add', '10.0.0.3', '10.0.0.4');
      const chained = { ...folder.configuration('node3'), follow: 'https://10.0.0.2:4455' };
      folder.userFile('cluster/node3/node3.json', JSON.stringify(chained));
      const orderOf = async (version: string) =>
        (await upgradeTo(version)).stdout.match(/node\d(?=\/install)/g);
      expect(await orderOf('2.10.0')).to.deep.equal(['node3', 'node4', 'node2', 'node1']);
      expect(await orderOf('2.9.0')).to.deep.equal(['node4', 'node2', 'node1', 'node3']);
      expect((await upgradeTo('2.9.0')).stderr).to.include('node3 must follow its configured upstream');
    });

    it("changes no folder if a machine's configuration is broken", async () => {
      const installed = fakePackage(folder.scratch, '2.9.0');
      await folder.init('10.0.0.1', '10.0.0.2', '--witness', '10.0.0.9', '--package', installed);
      folder.userFile('cluster/witness/witness.json', '{');
      const packageOf = () => readFileSync(`${folder.scratch}/cluster/node2/shiplog.tgz`);
      const before = packageOf();
      expect((await rejectionOf(upgradeTo('2.10.0'))).message).to.include('witness.json');
      expect(packageOf().equals(before)).to.be.true;
    });

    it("prints no install command for a release that can't open the table", async () => {
      await setUp('2.0.0');
      const { stdout, stderr } = await upgradeTo('1.2.0');
      expect(stdout).to.equal('');
      expect(stderr).to.include('needs a new cluster').and.include('Go back');
    });

    it('prints an upgrade if the package is older than the command, but newer than the cluster', async () => {
      await setUp('1.2.0');
      expect((await upgradeTo('2.0.0')).stderr).to.include('finish the upgrade');
    });

    it('replaces a package that is damaged', async () => {
      await setUp('2.0.0');
      folder.userFile('cluster/shared/shiplog.tgz', gzipSync('damaged').subarray(0, 15));
      expect((await upgradeTo('2.10.0')).stderr).to.include('finish the upgrade');
    });
  });

  describe("the archive's keys", () => {
    const CLUSTER = ['10.0.0.1', '--witness', '10.0.0.9', '--archive', 'file:///backup/shop'];
    const keyFiles = (): string[] =>
      Object.keys(folder.files()).filter((path) => path.endsWith('archive-keys'));

    it('go to all nodes, also to later ones, but to no witness or client, and are never printed', async () => {
      const { stdout, stderr } = await folder.init(...CLUSTER);
      await folder.init('add', '10.0.0.2');
      expect(keyFiles()).to.have.members(['shared', 'node1', 'node2'].map((name) => `${name}/archive-keys`));
      expect(folder.configuration('node2')).to.include({ archiveKeyFile: '/etc/shiplog/archive-keys' });
      expect(stderr).to.include('The archive is lost without its key');
      expect(stdout + stderr).not.to.include(folder.read('shared/archive-keys').trim());
    });

    it('need an archive', async () => {
      expect((await rejectionOf(folder.init('10.0.0.1', '--encrypt-archive'))).message).to.include(
        'need --bucket',
      );
    });

    it('are added to a plain archive with the permission to read it, and a restart', async () => {
      await folder.init(...CLUSTER, '--plain-archive');
      expect(keyFiles()).to.deep.equal([]);
      const { stderr } = await folder.init('upgrade', fakePackage(folder.scratch, '2.0.0'));
      expect(stderr).to.include('init add-archive-key');
      expect((await folder.init('add-archive-key')).stdout).to.include('systemctl restart shiplog@node1');
      expect(folder.read('node1/archive-keys')).to.match(/^[0-9a-f]{64}\nplain\n$/);
      expect(folder.configuration('node1')).to.include({ archiveKeyFile: '/etc/shiplog/archive-keys' });
    });

    for (const [fault, spoil] of [
      ['lost', () => rmSync(folder.path('shared/archive-keys'))],
      [
        'wrong',
        () => folder.userFile('cluster/shared/archive-keys', `${'f'.repeat(64)}\n${'e'.repeat(64)}\n`),
      ],
    ] as const) {
      it(`stay in the nodes' folders if the shared copy is ${fault}`, async () => {
        await folder.init('10.0.0.2', ...CLUSTER);
        const upgrade = ['upgrade', fakePackage(folder.scratch, '2.0.0')];
        spoil();
        const before = folder.files();
        for (const words of [
          ['add-archive-key'],
          ['retire-archive-keys', '--force'],
          ['add', '10.0.0.3'],
          ['remove', 'node1'],
          ['restore'],
          ['restore', '--encrypt-archive'],
          upgrade,
        ]) {
          const { message } = await rejectionOf(folder.init(...words));
          expect(message, words.join(' ')).to.include('node1/archive-keys has a key that');
        }
        expect(folder.files()).to.deep.equal(before);
      });
    }

    it('are not taken for a plain archive if all copies are lost', async () => {
      await folder.init(...CLUSTER);
      for (const path of keyFiles()) rmSync(folder.path(path));
      expect((await rejectionOf(folder.init('add-archive-key'))).message).to.include(
        '/etc/shiplog/archive-keys',
      );
    });

    it('go to no new node after an interrupted change, until that is repeated', async () => {
      await folder.init(...CLUSTER);
      await folder.init('add-archive-key');
      const both = folder.read('node1/archive-keys');
      await folder.init('retire-archive-keys', '--force');
      folder.userFile('cluster/node1/archive-keys', both);
      expect((await rejectionOf(folder.init('add', '10.0.0.2'))).message).to.include('differs from');
      await folder.init('retire-archive-keys', '--force');
      await folder.init('add', '10.0.0.2');
      expect(folder.read('node1/archive-keys')).to.equal(folder.read('node2/archive-keys'));
    });

    it('are retired only if the primary agrees, or by force', async () => {
      await folder.init(
        `127.0.0.1:${await freePort()}`,
        '--archive',
        'file:///backup/shop',
        '--encrypt-archive',
      );
      const first = folder.read('shared/archive-keys');
      expect((await folder.init('add-archive-key')).stdout).not.to.include('systemctl');
      const both = folder.read('node1/archive-keys');
      expect((await rejectionOf(folder.init('retire-archive-keys'))).message).to.include(
        'no primary answers',
      );
      await folder.init('retire-archive-keys', '--force');
      expect(folder.read('node1/archive-keys') + first).to.equal(both);
      expect(folder.read('retired-archive-keys')).to.equal(first);
    });
  });

  it('gives a new package to all machines, also to later ones and to applications', async () => {
    await folder.init('10.0.0.1', '--witness', '10.0.0.9');
    const file = fakePackage(folder.scratch, '2.0.0');
    await folder.init('upgrade', file);
    await folder.init('add', '10.0.0.2');
    for (const name of ['node1', 'node2', 'witness', 'client']) {
      expect(readFileSync(folder.path(`${name}/shiplog.tgz`))).to.deep.equal(readFileSync(file));
    }
  });

  it('does each task as a subcommand', async () => {
    await folder.init('10.0.0.1');
    await folder.init('add', `127.0.0.1:${await freePort()}`, '--listen', '0.0.0.0', '--manual-failover');
    expect(folder.configuration('node2')).to.include({ host: '0.0.0.0' });
    await folder.init('remove', 'node1');
    expect((await folder.init('renew')).stderr)
      .to.include('certificate of node2')
      .and.not.include('node1');
    await folder.init('upgrade', fakePackage(folder.scratch, '2.0.0'));
    expect(folder.files()).to.include.keys('node2/shiplog.tgz');
    await folder.init('add-token', 'add', '--prefix', 'a/');
    await folder.init('change-token', 'add', '--quota', '2GiB');
    const old = folder.read('tokens.d/add.token');
    expect((await folder.init('rotate-token', 'add')).stderr).to.include('init retire-tokens');
    expect(folder.read('node2/tokens')).to.include(`name=add prefix=a/ quota=2GiB ${old}`);
    expect((await folder.init('retire-tokens')).stderr).to.include('first make sure');
    expect(filesWith(old)).to.deep.equal([]);
    await folder.init('revoke-token', 'add');
    expect(filesWith('name=add')).to.deep.equal([]);
  });

  it('takes the name of a subcommand for a machine only after NAME=', async () => {
    expect((await rejectionOf(folder.init('add', 'db2'))).message).to.include('there is no');
    await folder.init('node1=add', 'upgrade', '--manual-failover');
    expect(folder.read('client/urls')).to.equal('https://add:4455\nhttps://upgrade:4455\n');
  });

  it('shows help for the word help, and prepares no machine of that name', async () => {
    expect((await folder.init('help')).stdout).to.include('Usage: shiplog init [options]');
    expect((await folder.init('--dir', folder.path(), 'help', 'renew')).stdout).to.include(
      'Usage: shiplog init renew',
    );
    expect((await rejectionOf(folder.init('help', 'db2'))).message).to.include('no command db2');
    expect(existsSync(folder.path())).to.equal(false);
  });

  it('adds an alias to the certificates and allowed hosts of all nodes, also of later ones', async () => {
    await folder.init('10.0.0.1', '--witness', '10.0.0.9', '--alias', 'a');
    const edited = { ...folder.configuration('node1'), allowedHosts: ['a', 'own'] };
    folder.userFile('cluster/node1/node1.json', JSON.stringify(edited));
    await folder.init('renew', '--alias', 'b');
    await folder.init('--alias', 'c', 'renew', '--alias', 'a');
    await folder.init('add', '10.0.0.2');
    const namesOf = (name: string) => new X509Certificate(folder.read(`${name}/${name}.pem`)).subjectAltName;
    for (const name of ['node1', 'node2']) expect(namesOf(name)).to.include('DNS:a, DNS:b, DNS:c');
    expect(namesOf('witness')).not.to.include('DNS:b');
    expect(folder.configuration('node1')['allowedHosts']).to.deep.equal(['a', 'own', 'b', 'c']);
    expect(folder.read('node1/changes')).to.include('node1.json required');
  });

  it('reminds of finishing an upgrade, but not among the commands to run next', async () => {
    await folder.init('10.0.0.1');
    const { stdout, stderr } = await folder.init('upgrade', fakePackage(folder.scratch, '2.0.0'));
    expect(stderr).to.include('shiplog upgrade finish');
    expect(stdout).not.to.include('finish');
  });

  it("says that a star in a token's prefix is no wildcard", async () => {
    await folder.init('10.0.0.1');
    for (const command of ['add-token', 'change-token']) {
      expect((await folder.init(command, 'shop', '--prefix', 'shop/*')).stderr).to.include('no wildcard');
    }
  });

  it('refuses bad input, and changes nothing', async () => {
    await folder.init('10.0.0.1', '10.0.0.2', '--witness', '10.0.0.9');
    await folder.init('add-token', 'shop', '--prefix', 'shop/');
    rmSync(folder.path('witness/init.conf'));
    const before = folder.files();
    for (const [line, expected] of [
      ['remove', 'missing required argument'],
      ['rotate-token shop --prefix a/', "unknown option '--prefix'"],
      ['--renew', "unknown option '--renew'"],
      ['retire-tokens shop', 'too many arguments'],
      ['renew --force', 'unknown option'],
      ['renew --listen ::', 'init renew takes no --listen'],
      ['renew node1 --alias kv', 'a name of all nodes'],
      ['add 10.0.0.3 --alias kv', 'init add takes no --alias'],
      ['add 10.0.0.3 --manual-failover', 'has an arbiter'],
      ['upgrade', 'does not run from a bundle'],
      ['upgrade file --days 9', 'init upgrade takes no --days'],
      ['renew --wait 5', 'init renew takes no --wait'],
      ['db1 --wait 5', 'takes no --wait'],
      ['--before-restart file --days 9', '--before-restart takes no --days'],
      ['remove node1 node7', 'expected one of node1, node2'],
      ['remove node1 node2', 'no node would be left'],
      ['remove witness', 'need the witness'],
      ['add-token Shop', 'is taken'],
      ['add-token admin', 'is taken'],
      ['add-token ../x', 'invalid name'],
      ['add-token a --prefix=', 'invalid prefix'],
      ['add-token a --quota 1GiB', 'has a quota, which needs'],
      ['add-token a b', 'too many arguments'],
      ['change-token shop', 'needs --scope'],
      ['change-token shop --scope admin', 'has a prefix'],
      ['rotate-token shop blog', 'no such token'],
      ['rotate-token shop witness', 'init.conf is missing'],
      ['revoke-token shop replication', 'replace it with `init rotate-token`'],
    ] as const) {
      expect((await rejectionOf(folder.init(...line.split(' ')))).message, line).to.include(expected);
    }
    expect(folder.files()).to.deep.equal(before);
  });

  it('refuses a damaged package, and another archive', async () => {
    const cut = readFileSync(fakePackage(folder.scratch, '2.0.0')).subarray(0, -4);
    for (const [content, expected] of [
      [cut, 'is damaged'],
      [gzipSync('photos/'), 'is no package'],
    ] as const) {
      const refusal = await rejectionOf(
        folder.init('10.0.0.1', '--package', folder.userFile('file', content)),
      );
      expect(refusal.message).to.include(expected);
    }
  });
});
