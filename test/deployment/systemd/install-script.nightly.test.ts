/** The install scripts of `config/systemd`, in a mount namespace whose changes stay in a temporary directory. */
import { type SpawnSyncReturns, spawn, spawnSync } from 'node:child_process';
import {
  chmodSync,
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { fakePackage } from '../../cli/init/fake-package.ts';
import { InitFolder, PROJECT } from '../../cli/init/init-folder.ts';
import { requires } from '../../support/requires.ts';

const IN_NAMESPACE = `
set -e
for directory in /etc /usr /opt /srv; do
  mkdir -p "$SCRATCH$directory" "$SCRATCH$directory.work"
  mount -t overlay -o "lowerdir=$directory,upperdir=$SCRATCH$directory,workdir=$SCRATCH$directory.work" overlay $directory
done
if [ -n "$CHECKOUT" ]; then
  mkdir -p /opt/shiplog
  mount --bind -o ro "$CHECKOUT" /opt/shiplog
fi
PATH=$SCRATCH:$PATH exec sh "$@"`;

/**
 * The stand-in records the calls that change something, and lets the real systemctl enable and disable units. STATE is
 * `active`, `activating`, or the exit code of a unit that is started. A file may hold a property, and the file
 * `failing` lists calls that fail.
 */
const SYSTEMCTL = `#!/bin/sh
case $1 in is-active | show) ;; *) echo "$*" >>"$SCRATCH/calls" ;; esac
if grep -qsxFe "$*" "$SCRATCH/failing"; then exit 1; fi
case $1 in
  enable | disable) /bin/systemctl --root=/ "$@" ;;
  is-active) [ $2 = --quiet ] || echo "$STATE"; [ "$STATE" = active ] ;;
  start) [ "$STATE" = 0 ] || [ "$STATE" = active ] ;;
  show) cat "$SCRATCH/$3" 2>/dev/null || echo "$STATE" ;;
esac`;

describe('the install scripts', () => {
  let folder: InitFolder;
  /** The machine has this directory at /opt/shiplog, unless the path is empty. */
  let checkout: string;

  before(function () {
    requires(this, 'root', 'mount', 'openssl', 'systemd-analyze');
  });
  beforeEach(async () => {
    folder = new InitFolder();
    chmodSync(folder.userFile('systemctl', SYSTEMCTL), 0o755);
    // Most tests don't need the real `config check`, which takes a second.
    checkout = onMachine('program');
    mkdirSync(join(checkout, 'bin'), { recursive: true });
    chmodSync(folder.userFile('program/bin/shiplog', '#!/bin/sh\n'), 0o755);
    await folder.init('10.0.0.1', '10.0.0.2', '--archive', '/srv/archive', '--manual-failover');
  });
  afterEach(() => folder.remove());

  function install(state: string, args: readonly string[] = [], name = 'node1'): SpawnSyncReturns<string> {
    rmSync(onMachine('calls'), { force: true });
    const script = name === 'client' ? 'install-gateway.sh' : 'install.sh';
    return spawnSync(
      'unshare',
      ['--mount', 'sh', '-c', IN_NAMESPACE, 'sh', folder.path(`${name}/${script}`), ...args],
      {
        // A node would refuse the last variable as an unknown option.
        env: {
          ...process.env,
          SCRATCH: folder.scratch,
          CHECKOUT: checkout,
          STATE: state,
          SHIPLOG_OF_ROOT: '1',
        },
        encoding: 'utf8',
      },
    );
  }

  const onMachine = (path: string): string => join(folder.scratch, path);
  const read = (path: string): string => readFileSync(onMachine(path), 'utf8');

  /** Returns the mode and content of everything on the machine that has Shiplog's name in its path. */
  function installation(): Readonly<Record<string, string>> {
    const found = spawnSync('find', ['etc', 'usr', 'opt', '-path', '*shiplog*'], {
      cwd: folder.scratch,
      encoding: 'utf8',
    });
    const describePath = (path: string): string => {
      const stats = lstatSync(onMachine(path));
      if (stats.isSymbolicLink()) return readlinkSync(onMachine(path));
      return `${stats.mode} ${stats.isFile() ? read(path) : ''}`;
    };
    const paths = found.stdout.split('\n').filter((path) => path !== '');
    return Object.fromEntries(paths.map((path) => [path, describePath(path)]));
  }

  function expectUndone(state: string, expected: string, name = 'node1'): void {
    const before = installation();
    const { status, stderr } = install(state, [], name);
    expect(stderr).to.include(expected);
    expect(status).to.equal(1);
    expect(installation()).to.deep.equal(before);
  }

  it("installs the files for the node's account alone, and starts the node", () => {
    checkout = PROJECT;
    const { status, stdout, stderr } = install('0');
    expect(status, stderr).to.equal(0);
    expect(stdout).to.include('shiplog@node1 runs');
    const [, userId, groupId] = /^shiplog:x:(\d+):(\d+):/m.exec(read('etc/passwd'))!.map(Number);
    for (const name of ['node1.json', 'node1.key', 'node1.pem', 'ca.pem', 'tokens']) {
      expect(statSync(onMachine(`etc/shiplog/${name}`)), name).to.include({
        mode: 0o100640,
        uid: 0,
        gid: groupId,
      });
    }
    expect(statSync(onMachine('srv/archive'))).to.include({ mode: 0o40700, uid: userId });
    expect(read('etc/systemd/system/shiplog@node1.service.d/init.conf')).to.include('/srv/archive');
    expect(read('calls')).to.match(/^daemon-reload\nenable shiplog@node1\nstart shiplog@node1\n$/);
  });

  it('keeps a single node from starting without its data, until it has a peer', async () => {
    const guard = 'etc/systemd/system/shiplog@node1.service.d/data.conf';
    rmSync(folder.path(), { recursive: true });
    await folder.init('10.0.0.1');
    writeFileSync(
      folder.path('node1/node1.json'),
      folder.read('node1/node1.json').replace('/var/lib/shiplog', folder.scratch),
    );
    mkdirSync(onMachine('node1'));
    const current = folder.userFile('node1/CURRENT', '');
    expect(install('0').status).to.equal(0);
    expect(read(guard)).to.include(`AssertPathExists=${current}\n`);

    await folder.init('add', '10.0.0.2', '--manual-failover');
    expect(install('active').status).to.equal(0);
    expect(installation()).not.to.include.keys(guard);
  });

  it('installs a renewed certificate without a restart, and keeps tokens that were replaced', async () => {
    install('0');
    const tokens = `admin ${'x'.repeat(32)}\n`;
    writeFileSync(onMachine('etc/shiplog/tokens'), tokens);
    await folder.init('renew');
    expect(install('active').stdout).to.include('Kept /etc/shiplog/tokens').and.not.include('restart');
    expect(read('etc/shiplog/tokens')).to.equal(tokens);
    expect(read('etc/shiplog/node1.pem')).to.equal(folder.read('node1/node1.pem'));
    expect(read('calls')).to.match(/\nreload shiplog@node1\n$/);
  });

  it('overwrites a key only with --replace', async () => {
    install('0');
    const [key, certificate] = [read('etc/shiplog/node1.key'), read('etc/shiplog/node1.pem')];
    rmSync(folder.path('node1/node1.key'));
    await folder.init('renew');
    expect(install('active').stderr).to.include('has another /etc/shiplog/node1.key');
    expect([read('etc/shiplog/node1.key'), read('etc/shiplog/node1.pem')]).to.deep.equal([key, certificate]);

    expect(install('active', ['--replace']).status).to.equal(0);
    expect(read('etc/shiplog/node1.key')).to.equal(folder.read('node1/node1.key'));
  });

  it('fails if the node does not start, unless systemd tries again', () => {
    expect(install('70')).to.include({ status: 1 });
    expect(install('75').stdout).to.include('systemd keeps trying');
  });

  it('starts no node with a wrong configuration', () => {
    checkout = PROJECT;
    writeFileSync(folder.path('node1/node1.json'), '{"prot": 1}');
    const { status, stderr } = install('0');
    expect(stderr).to.include('prot is not a known option');
    expect(status).to.equal(78);
    expect(readdirSync(onMachine('etc'))).to.deep.equal([]);
    expect(existsSync(onMachine('calls'))).to.equal(false);
  });

  it("starts no node that can't write to the directory of its archive", () => {
    mkdirSync(onMachine('srv/archive'), { recursive: true, mode: 0o755 });
    mkdirSync(onMachine('opt/shiplog'), { recursive: true });
    expectUndone('0', "shiplog can't write to /srv/archive");
    expect(read('calls')).not.to.match(/start|enable/);
  });

  it('brings back the files that a running node had if it refuses the new ones', async () => {
    install('0');
    await folder.init('add-token', 'shop');
    folder.userFile('failing', 'reload shiplog@node1');
    expectUndone('active', 'has refused its files');
    expect(read('calls')).not.to.include('stop');
  });

  it('lets systemd go on trying a node that it was starting before a failed run', () => {
    install('0');
    expectUndone('activating', 'did not start');
    expect(read('calls')).to.match(/^stop .*^start /ms);
  });

  it('brings back the configuration after a failed restore, unless the data is restored already', () => {
    install('0');
    const restoring = { dataDir: folder.scratch, restore: { newClusterId: 'restored' } };
    folder.userFile('cluster/node1/node1.json', JSON.stringify(restoring, undefined, 2));
    expectUndone('70', 'did not start');

    folder.userFile('systemctl', SYSTEMCTL.replace('start)', 'start) echo restored >"$SCRATCH/CURRENT";'));
    expect(install('70').status).to.equal(1);
    expect(read('etc/shiplog/node1.json')).to.include('restored');
  });

  it('installs nothing on a machine without the program', () => {
    rmSync(join(checkout, 'bin/shiplog'));
    expect(install('0').stderr).to.include('/opt/shiplog/bin/shiplog is missing');
    expect(existsSync(onMachine('etc/shiplog'))).to.equal(false);
  });

  it('takes over what init has changed, but no revoked token from an older folder', async () => {
    install('0');
    await folder.init('add-token', 'shop');
    cpSync(folder.path('node1'), onMachine('older'), { recursive: true });
    await folder.init('add-token', 'blog');
    install('active');
    expect(read('etc/shiplog/tokens')).to.include('name=shop').and.include('name=blog');
    await folder.init('revoke-token', 'shop', 'blog');
    install('active');
    cpSync(onMachine('older'), folder.path('node1'), { recursive: true });
    expect(install('active').stdout).to.include('Kept /etc/shiplog/tokens');
    expect(read('etc/shiplog/tokens')).not.to.include('name=');
  });

  it('stops if both init and the operator have changed a file', async () => {
    install('0');
    writeFileSync(onMachine('etc/shiplog/tokens'), '# edited', { flag: 'a' });
    await folder.init('add-token', 'shop');
    const { status, stderr } = install('active');
    expect(stderr).to.include('/etc/shiplog/tokens was edited, too');
    expect(status).to.equal(1);
    expect(read('etc/shiplog/tokens')).to.include('# edited');
    install('active', ['--replace']);
    expect(read('etc/shiplog/tokens')).to.equal(folder.read('shared/tokens'));
  });

  it('syncs each file before it gets its name, and the enabled unit before it starts', () => {
    chmodSync(folder.userFile('sync', '#!/bin/sh\necho "sync $*" >>"$SCRATCH/calls"'), 0o755);
    install('0');
    for (const name of ['node1.key', 'node1.json', 'tokens', 'shiplog@.service', 'init.conf']) {
      expect(read('calls')).to.include(`/${name}.new\n`);
    }
    expect(read('calls'))
      .to.match(/^enable .*^sync -f \/etc\/systemd\/system$.*^start /ms)
      .and.not.include('sync \n');
  });

  it('does not uninstall a program that the operator has installed', () => {
    install('0');
    expect(install('0', ['--uninstall']).stdout).to.include('Kept /opt/shiplog, which this script has not');
  });

  describe('with a package', () => {
    beforeEach(() => {
      checkout = '';
    });

    const give = (version: string, parts = {}): Promise<unknown> =>
      folder.init('upgrade', fakePackage(folder.scratch, version, parts));
    const installedManifest = (): string => read(`${readlinkSync(onMachine('opt/shiplog'))}/package.json`);

    function expectRefusal(expected: string): void {
      const { status, stderr } = install('0');
      expect(stderr).to.include(expected);
      expect(status).to.be.above(0);
      expect(['etc', 'usr', 'opt', 'srv'].flatMap((name) => readdirSync(onMachine(name)))).to.deep.equal([]);
    }

    for (const [title, parts, expected] of [
      [
        'is for another architecture',
        { top: 'shiplog-1.0.0-linux-mips' },
        `the bundle is for mips, but this machine is ${process.arch}: give 'shiplog init upgrade' a bundle`,
      ],
      ['needs a newer Node.js', { top: 'package' }, 'needs Node.js 999.0.0 or newer'],
      ['does not run', { script: 'exit 1' }, 'does not run on this machine'],
      [
        'refuses the configuration',
        { script: '[ $1 != config ] || { echo "bad $3" >&2; exit 78; }' },
        'bad /etc/shiplog/node1.json',
      ],
    ] as const) {
      it(`changes nothing if the package ${title}`, async () => {
        await give('1.0.0', parts);
        expectRefusal(expected);
      });
    }

    it('installs the bundle for its own processor, whichever of the two that is', async () => {
      for (const version of ['1.0.0', '1.0.1']) {
        const bundles = [{}, { top: `shiplog-${version}-linux-mips`, script: 'exit 1' }].map((parts) =>
          fakePackage(folder.scratch, version, parts),
        );
        await folder.init('upgrade', ...(version === '1.0.0' ? bundles : bundles.toReversed()));
        expect(install('0').status).to.equal(0);
        expect(installedManifest()).to.include(version);
      }
    });

    it('takes no second bundle that an earlier copy of the folder has left', async () => {
      await give('2.0.0', { top: 'shiplog-2.0.0-linux-mips' });
      writeFileSync(
        folder.path('node1/second-bundle.tgz'),
        readFileSync(fakePackage(folder.scratch, '1.0.0')),
      );
      expectRefusal('the bundle is for mips');
    });

    it('changes nothing if the package was cut short', async () => {
      await give('1.0.0');
      const path = folder.path('node1/shiplog.tgz');
      writeFileSync(path, readFileSync(path).subarray(0, -4));
      expectRefusal('shiplog.tgz is damaged');
    });

    it('installs each newer version, an older one only on request, and keeps two', async () => {
      for (const version of ['1.9.0', '1.10.0-rc1', '1.10.0']) {
        await give(version);
        expect(install('0').status).to.equal(0);
        expect(installedManifest()).to.include(`"${version}"`);
      }
      await give('1.9.1');
      expect(install('0').stdout).to.include('Kept Shiplog 1.10.0');
      expect(install('active', ['--use-package']).status).to.equal(0);
      expect(installedManifest()).to.include('1.9.1');
      expect(readdirSync(onMachine('opt/shiplog-releases'))).to.have.length(2);
    });

    it('uninstalls what two nodes share with the last of them', async () => {
      await give('1.0.0');
      install('0');
      install('0', [], 'node2');
      expect(install('active', ['--uninstall']).stdout).to.include('stays in /var/lib/shiplog/node1');
      expect(read('calls')).to.include('stop shiplog@node1').and.include('disable shiplog@node1');
      expect(readdirSync(onMachine('etc/shiplog'))).to.have.members([
        'archive-keys',
        'ca.pem',
        'tokens',
        'node2.json',
        'node2.key',
        'node2.pem',
      ]);
      expect(installedManifest()).to.include('1.0.0');

      for (const state of ['active', '0']) {
        expect(install(state, ['--uninstall'], 'node2').status).to.equal(0);
      }
      const left = ['etc', 'usr', 'opt'].flatMap((name) =>
        readdirSync(onMachine(name), { recursive: true, encoding: 'utf8' }),
      );
      expect(left.join()).not.to.include('shiplog');
    });

    it('leaves other units their program if a new unit does not start', async () => {
      await give('1.0.0');
      install('0');
      await give('1.1.0');
      expect(install('70', [], 'node2').status).to.equal(1);
      expect(installedManifest()).to.include('1.0.0');
    });

    it("goes back alone if another unit's script has installed the release first", async () => {
      const pin = 'etc/systemd/system/shiplog@node1.service.d/00-release.conf';
      await give('1.0.0');
      install('0');
      const oldProgram = `${readlinkSync(onMachine('opt/shiplog'))}/bin/shiplog`;
      await give('1.1.0', { script: '[ "$2" != --after-restart ] || kill -HUP $PPID' });
      install('0', [], 'node2');
      const node = spawn('cat', { argv0: oldProgram });
      folder.userFile('MainPID', String(node.pid));
      const { stderr } = install('active');
      node.kill();
      expect(stderr).to.include('went back to Shiplog 1.0.0');
      expect(read(pin)).to.include(`ExecStart=${oldProgram} serve`);
      expect(installedManifest()).to.include('1.1.0');

      await give('1.2.0');
      install('0', [], 'node2');
      expect(existsSync(onMachine(oldProgram))).to.equal(true);
      expect(install('active').status).to.equal(0);
      expect(existsSync(onMachine(pin))).to.equal(false);
    });

    it('leaves nothing of a first installation whose node does not start', async () => {
      await give('1.0.0');
      expectUndone('70', 'did not start');
      expect(read('calls'))
        .to.include('stop shiplog@node1')
        .and.not.match(/^stop .*^start /ms);
      expect(readdirSync(onMachine('srv'))).to.deep.equal([]);
    });

    it('leaves no new file or release after a failed upgrade', async () => {
      await give('1.0.0');
      install('0');
      await give('1.1.0');
      folder.userFile('cluster/node1/bucket-ca.pem', 'new');
      folder.userFile('failing', 'start shiplog@node1');
      expectUndone('active', 'went back to Shiplog 1.0.0');
    });

    for (const [node, state] of Object.entries({ running: 'active', stopped: '70' })) {
      it(`goes back from a failed upgrade of a ${node} node only while the former release opens its table`, async () => {
        const configuration = folder.read('node1/node1.json');
        writeFileSync(folder.path('node1/node1.json'), configuration.replace('/var/lib/shiplog', '/srv'));
        const refusal = 'echo "store.sqlite has format 14: run the newer Shiplog that wrote it" >&2; exit 70';
        await give('1.0.0', { script: `if [ $1 = verify ] && [ -e "$2/migrated" ]; then ${refusal}; fi` });
        install('0');
        mkdirSync(onMachine('srv/node1'), { mode: 0o755 });
        folder.userFile('srv/node1/CURRENT', '');
        await give('1.1.0');
        folder.userFile('failing', 'start shiplog@node1');
        expectUndone(state, 'went back to Shiplog 1.0.0');

        folder.userFile('srv/node1/migrated', '');
        const { status, stderr } = install(state);
        expect(stderr).to.include('stays on the new release').and.not.include('went back');
        expect(status).to.equal(1);
        expect(installedManifest()).to.include('1.1.0');
        expect(read('calls')).to.match(/\nstart --no-block shiplog@node1\n$/);
      });
    }

    it('reminds of `upgrade finish` only after an upgrade, of a running or a stopped node', async () => {
      const reminds = async (version: string, state: string, ...args: string[]): Promise<boolean> => {
        await give(version);
        return install(state, args).stdout.includes('shiplog upgrade finish');
      };
      expect(await reminds('1.0.0', '0')).to.equal(false);
      expect(await reminds('1.1.0', 'active')).to.equal(true);
      expect(await reminds('1.2.0', '0')).to.equal(true);
      expect(await reminds('1.1.0', 'active', '--use-package')).to.equal(false);
    });

    describe('for the gateway', () => {
      const SOCKET_LINK = 'etc/systemd/system/sockets.target.wants/shiplog-redis.socket';
      const NO_PASSWORD = 'etc/systemd/system/shiplog-redis.service.d/00-no-password.conf';
      const GATEWAY = { script: '[ $1 != redis ] || echo --url-file' };

      beforeEach(async () => {
        chmodSync(folder.userFile('sleep', '#!/bin/sh\n'), 0o755);
        await give('1.0.0', GATEWAY);
      });

      function moveToOtherPort(flags = ''): void {
        const dropIns = 'etc/systemd/system/shiplog-redis.service.d';
        mkdirSync(onMachine(dropIns), { recursive: true });
        folder.userFile(
          `${dropIns}/port.conf`,
          `[Service]\nEnvironment="GATEWAY_FLAGS=--port 6390 ${flags}"\n`,
        );
      }

      /** Installs the gateway with a unit that passes no password, as that of release 1.2. */
      async function installWithoutPassword(): Promise<void> {
        const unit = 'client/shiplog-redis.service';
        writeFileSync(
          folder.path(unit),
          folder.read(unit).replaceAll(/^Environment="PASS.*|\$PASSWORD_FLAGS/gm, ''),
        );
        install('active', [], 'client');
        await give('1.1.0', GATEWAY);
      }

      it('gives a new gateway the password, also after an upgrade', async () => {
        expect(install('active', [], 'client').stdout).to.include('/etc/shiplog-client/redis.password');
        await give('1.1.0', GATEWAY);
        expect(install('active', [], 'client').status).to.equal(0);
        expect(read('etc/shiplog-client/redis.password')).to.equal(folder.read('client/redis.password'));
        expect(installation()).not.to.include.keys(NO_PASSWORD);
      });

      it('leaves an installed gateway without a password, and says how to close it until that is done', async () => {
        await installWithoutPassword();
        expect(install('active', [], 'client').stderr).to.include(`rm /${NO_PASSWORD}`);
        expect(read(NO_PASSWORD)).to.include('PASSWORD_FLAGS= SHIPLOG_NO_PASSWORD=true\n');
        rmSync(onMachine(NO_PASSWORD));
        await give('1.2.0', GATEWAY);
        expect(install('active', [], 'client').stderr).not.to.include('has no password');
        expect(installation()).not.to.include.keys(NO_PASSWORD);
      });

      it("does the same when a node's upgrade changes the gateway's program", async () => {
        await installWithoutPassword();
        expect(install('0').status).to.equal(0);
        expect(read(NO_PASSWORD)).to.include('SHIPLOG_NO_PASSWORD=true');
      });

      it('does not open an installed gateway that has a password of its own', async () => {
        await installWithoutPassword();
        moveToOtherPort('--password-file /etc/own');
        expect(install('active', [], 'client').stderr).not.to.include('has no password');
        expect(read(NO_PASSWORD))
          .to.match(/^Environment=PASSWORD_FLAGS=\n$/m)
          .and.not.include('NO_PASSWORD');
      });

      it('adds no second password to a new gateway that has one of its own', () => {
        moveToOtherPort('--password-file /etc/own');
        expect(install('active', [], 'client').status).to.equal(0);
        expect(read(NO_PASSWORD)).to.match(/^Environment=PASSWORD_FLAGS=$/m);
      });

      it('leaves nothing if the port is taken', () => {
        expectUndone('1', 'port is taken', 'client');
      });

      it('releases the port if the gateway ends after its first start', () => {
        expectUndone('0', 'did not start', 'client');
        expect(read('calls')).to.match(/^restart .*^stop shiplog-redis.socket$/ms);
      });

      it('disables a socket that does not listen if the gateway has another port', () => {
        install('active', [], 'client');
        expect(installation()).to.include.keys(SOCKET_LINK);
        rmSync(folder.path('client/shiplog.tgz'));
        moveToOtherPort();
        folder.userFile('failing', 'is-active --quiet shiplog-redis.socket');
        expect(install('active', [], 'client').status).to.equal(0);
        expect(installation()).not.to.include.keys(SOCKET_LINK);
      });

      it('brings back the socket if an upgrade fails after removing it', async () => {
        install('active', [], 'client');
        moveToOtherPort();
        await give('1.1.0', GATEWAY);
        folder.userFile('failing', 'restart shiplog-redis');
        expectUndone('active', 'went back to Shiplog 1.0.0', 'client');
        expect(read('calls')).to.match(/start shiplog-redis.socket\nstart shiplog-redis\n$/);
      });

      it('brings back the files after a refused reload, also one behind a link', () => {
        install('active', [], 'client');
        rmSync(folder.path('client/shiplog.tgz'));
        rmSync(onMachine('etc/shiplog-client/urls'));
        symlinkSync(folder.userFile('own urls', 'old'), onMachine('etc/shiplog-client/urls'));
        const gateway = spawn('cat', { argv0: '/run/shiplog-gateway/urls' });
        folder.userFile('MainPID', String(gateway.pid));
        folder.userFile('failing', 'reload shiplog-redis');
        try {
          expectUndone('active', 'has refused its files', 'client');
        } finally {
          gateway.kill();
        }
        expect(read('own urls')).to.equal('old');
      });
    });

    it('stops no node while the cluster is not ready', async () => {
      await give('1.0.0');
      install('0');
      await give('1.1.0', { script: '[ $1 != init ] || exit 1' });
      expect(install('active').stderr).to.include('nothing was installed');
      expect(existsSync(onMachine('calls'))).to.equal(false);
      expect(installedManifest()).to.include('1.0.0');
    });

    it('brings back the old program and its files if it is interrupted', async () => {
      await give('1.0.0');
      install('0');
      await folder.init('add-token', 'shop');
      await give('1.1.0', { script: '[ "$2" != --after-restart ] || kill -HUP $PPID' });
      expect(install('active').stderr).to.include('went back to Shiplog 1.0.0, which runs again');
      expect(read('etc/shiplog/tokens')).not.to.include('name=shop');
    });
  });
});
