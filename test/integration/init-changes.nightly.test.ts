/**
 * Upgrades, tokens and removals, with the commands that `shiplog init` prints, while an application writes. Each test
 * goes on from the one before. A site has no registry, so its programs link into this checkout.
 */
import { expect } from 'chai';
import packageJson from '../../package.json' with { type: 'json' };
import type { StatusDocument } from '../../lib/client/admin/status-document.ts';
import { fakePackage } from '../cli/init/fake-package.ts';
import { rejectionOf } from '../env/rejection.ts';
import { PROJECT } from '../deployment/package/user-machine.ts';
import { checkOut, isInHistory, releases } from '../support/previous-version.ts';
import { requires, skipNaming } from '../support/requires.ts';
import { eventually } from './init/eventually.ts';
import { BUCKET_ORIGIN, startBucket } from './init/site-bucket.ts';
import { SITE_REQUIREMENTS, Site } from './init/site.ts';
import { whileWriting } from './init/while-writing.ts';

const [FIRST, SECOND, THIRD] = ['10.0.0.1', '10.0.0.2', '10.0.0.3'] as const;
const FIRST_WITH_INIT = { version: '0.18.0', commit: 'c2a9c26' };
const OLD = releases()[0]!;
/** The checkout may still have the version of the previous release, and has to count as newer. */
const OLD_LABEL = `${OLD.version}-old`;
const WRITE_PAUSE_MS = 150;
const CHECKOUT = '/opt/checkout';
const BUNDLE = 'shiplog-VERSION-linux-x64.tar.gz';

describe('changes to a cluster that shiplog init has made', function () {
  this.bail(true).timeout(240_000);
  let site: Site;
  let round = 0;

  before(function () {
    requires(this, ...SITE_REQUIREMENTS);
  });
  afterEach(function () {
    if (this.currentTest?.isFailed()) console.log(site.journals());
  });

  describe(`a pair of ${OLD.version} without an arbiter, from a folder of ${FIRST_WITH_INIT.version}`, () => {
    before(async function () {
      if (!isInHistory(FIRST_WITH_INIT)) skipNaming(this, `needs the commit ${FIRST_WITH_INIT.commit}`);
      await openSite();
      const launcher = checkOut(OLD, `${site.home}/old`);
      const firstLauncher = checkOut(FIRST_WITH_INIT, `${site.home}/first`);
      const commands = await site.type(`${firstLauncher} init ${FIRST} ${SECOND}`);
      await site.type(`sed -i '${quickStart(OLD_LABEL)}' ${launcher}`);
      for (const address of [FIRST, SECOND]) {
        await site.type(`scp -r old root@${address}:`);
        await on(
          address,
          `mv old /opt/shiplog && ln -sfn ${CHECKOUT}/node_modules /opt/shiplog/node_modules`,
        );
      }
      await follow(commands);
      await eventually(async () => (await statusOf(SECOND)).inStep);
    });
    after(() => site?.close());

    it('keeps the old version if the new one does not start', async () => {
      const broken = fakePackage(site.home, '99.0.0', { script: '[ $1 != serve ] || exit 70' });
      await underWrites(async () => {
        const { message } = await rejectionOf(init(`upgrade ${broken}`));
        expect(message).to.include(`went back to Shiplog ${OLD_LABEL}, which runs again`);
      });
      expect(await statusOf(SECOND)).to.include({ version: OLD.version });
      expect(await on(SECOND, 'stat -c %F /opt/shiplog')).to.equal('directory\n');
    });

    it('upgrades with the primary first, which hands over', async () => {
      await underWrites(async () => {
        const printed = (await site.type(`bin/shiplog init upgrade ${BUNDLE}`)).split('\n');
        const commands = [FIRST, SECOND].flatMap((address) =>
          printed.filter((line) => line.includes(`root@${address}`)),
        );
        const said = await follow(commands.join('\n'));
        expect(said).to.include('node1 hands over to node2').and.include('node2 hands over to node1');
      });
      for (const address of [FIRST, SECOND]) {
        expect(await statusOf(address)).to.include({ version: packageJson.version });
      }
    });

    it("runs the gateway on an application's machine", async () => {
      await site.type(`scp -r shiplog-cluster/client root@${THIRD}:`);
      await on(THIRD, 'sh client/install-gateway.sh');
      const send = (first: string): string =>
        String.raw`printf "${first}\r\nSET a 1\r\nQUIT\r\n" | curl -sS --max-time 10 telnet://127.0.0.1:6379`;
      const set = send('AUTH $(cat client/redis.password)');
      await eventually(async () => (await on(THIRD, set)) === '+OK\r\n'.repeat(3));
      expect(await on(THIRD, send('PING'))).to.match(/^(-NOAUTH .*\r\n){2}/);
      expect(await on(THIRD, 'sh client/install-gateway.sh')).to.include('is up to date');

      const mainPid = 'systemctl show --property MainPID --value shiplog-redis';
      const pid = await on(THIRD, mainPid);
      await on(THIRD, `echo ${'x'.repeat(43)} >client/write.token`);
      expect(await on(THIRD, 'sh client/install-gateway.sh 2>&1 || true')).to.include('refuses write.token');
      await on(THIRD, 'cp client/read.token client/write.token && sh client/install-gateway.sh');
      await eventually(async () => (await on(THIRD, set)).startsWith('+OK\r\n-'));
      expect(await on(THIRD, mainPid)).to.equal(pid);
    });

    it('uninstalls the gateway', async () => {
      await on(THIRD, 'sh client/install-gateway.sh --uninstall && sh client/install-gateway.sh --uninstall');
      expect(
        await on(
          THIRD,
          'find /etc /opt /usr/local/bin -maxdepth 4 -path /opt/checkout -prune -o -name "shiplog*" -print',
        ),
      ).to.equal('');
    });

    it('replaces the dead founder by a machine with another address', async () => {
      await underWrites(async () => {
        await site.kill(FIRST);
        await init('remove node1');
        await init(`add ${THIRD}`);
        await eventually(async () => (await statusOf(THIRD)).inStep);
      });
      expect((await statusOf(SECOND)).members.map(({ name }) => name)).to.have.members(['node2', 'node3']);
      expect(await on(SECOND, 'cat /etc/shiplog/node2.json'))
        .to.include(THIRD)
        .and.not.include(FIRST);
    });

    it('uninstalls the primary, which hands over, and brings it back with its data', async () => {
      const { nodeId } = await statusOf(SECOND);
      await underWrites(async () => {
        expect(await on(SECOND, 'sh node2/install.sh --uninstall 2>&1')).to.include('hands over to node3');
        await on(SECOND, 'test ! -e /opt/shiplog && sh node2/install.sh');
      });
      expect(await statusOf(SECOND)).to.include({ nodeId, role: 'replica' });
    });

    it('founds no second cluster when the disks of all nodes are missing', async () => {
      const nodes = [
        [THIRD, 'node3'],
        [SECOND, 'node2'],
      ] as const;
      for (const [address, name] of nodes) {
        await on(address, `systemctl stop shiplog@${name} && rm -r /var/lib/shiplog`);
      }
      for (const [address, name] of nodes) {
        const unit = `shiplog@${name}`;
        expect(
          await on(address, `systemctl start ${unit} || systemctl show --property ExecMainStatus ${unit}`),
        ).to.equal('75\n');
      }
    });
  });

  describe('a pair with a witness', () => {
    before(async () => {
      await openSite();
      await init(`${FIRST} ${SECOND} --witness ${THIRD} --package ${BUNDLE}`);
      await untilReadyToFailOver();
    });
    after(() => site?.close());

    it('adds a token, rotates those of the cluster, and revokes the added one', async () => {
      const codeOf = (address: string, tokenFile: string, path: string): Promise<string> =>
        curl(address, path, tokenFile, `-o /dev/null -w '%{http_code}'`);
      const pid = 'systemctl show --property MainPID shiplog@node1';
      const pidBefore = await on(FIRST, pid);
      await underWrites(async () => {
        await site.type(
          'bin/shiplog init add-token shop --prefix shop/ --quota 1GiB && cp -r shiplog-cluster old',
        );
        const commands = await site.type(
          'bin/shiplog init rotate-token client-write admin replication witness',
        );
        expect((await rejectionOf(init('retire-tokens'))).message).to.include(
          'does not accept the new tokens yet',
        );
        await follow(commands);
        expect(await codeOf(FIRST, 'old/tokens.d/shop.token', 'get/shop/a')).to.equal('404');
        expect(await codeOf(FIRST, 'old/tokens.d/shop.token', 'get/blog/a')).to.equal('403');
        expect(await codeOf(FIRST, 'old/client/write.token', 'status')).to.equal('200');
        await site.type('bin/shiplog init revoke-token shop');
        const top = `bin/shiplog top https://${FIRST}:4455 --token-file shiplog-cluster/admin.token --ca-file old/ca.pem`;
        expect(await codeOf(FIRST, 'old/client/write.token', 'get/none')).to.equal('404');
        expect(await site.type(top)).to.include('client-write\told\tnode1');
        expect((await rejectionOf(init('retire-tokens'))).message)
          .to.include('client-write is still in use on node1')
          .and.not.include('replication is still in use');
        await init('retire-tokens --force');
      });
      await site.type(`sed -n 's/^replication //p' old/shared/tokens >old/replication.token`);
      for (const name of ['tokens.d/shop', 'client/write', 'admin', 'replication']) {
        expect(await codeOf(SECOND, `old/${name}.token`, 'status'), name).to.equal('401');
      }
      expect(await codeOf(THIRD, 'old/shared/arbiter-credentials', 'status')).to.equal('401');
      expect(await on(FIRST, pid)).to.equal(pidBefore);
      await untilReadyToFailOver();
    });

    it('upgrades the witness, and then both nodes at once', async () => {
      await makeBundle('99.0.0');
      await underWrites(async () => {
        const commands = await site.type(`bin/shiplog init upgrade ${BUNDLE}`);
        const nodeInstall = /^ssh .* node\d\/install.sh$/gm;
        expect(await follow(commands.replace(nodeInstall, ''))).to.include(
          'shiplog@witness runs Shiplog 99.0.0',
        );
        await Promise.all(commands.match(nodeInstall)!.map(follow));
      });
      for (const address of [FIRST, SECOND]) {
        const isRunning = 'readlink /opt/shiplog | grep -qsFf - /proc/[0-9]*/cmdline';
        expect(await on(address, `${isRunning} && shiplog --version`)).to.equal('99.0.0\n');
      }
    });
  });

  describe('a pair with a plain archive', () => {
    const bucket = `s3://backups/shop?endpoint=${BUCKET_ORIGIN}`;

    before(async function () {
      requires(this, 'minio');
      await openSite();
      await startBucket(site);
      site.variables['AWS_SHARED_CREDENTIALS_FILE'] = `${site.home}/aws-credentials`;
      await init(`${FIRST} ${SECOND} --bucket '${bucket}' --plain-archive --package ${BUNDLE}`);
      await untilReadyToFailOver();
    });
    after(() => site?.close());

    it('encrypts the archive with all its history', async () => {
      const archiveStatus = async () =>
        (await Promise.all([FIRST, SECOND].map(statusOf))).find(({ role }) => role === 'primary')?.archive;
      await underWrites(() => eventually(async () => (await archiveStatus())?.position != null));
      await underWrites(async () => {
        await init('add-archive-key');
        await eventually(async () => (await archiveStatus())?.encryption?.oldKeys[0]?.isNeeded === false);
        await init('retire-archive-keys');
      });
      await eventually(async () => (await archiveStatus())?.encryption?.oldKeys.length === 0);
      expect(await archiveStatus()).to.include({ gapCount: 0, error: null });
    });
  });

  async function openSite(): Promise<void> {
    site = await Site.open();
    await Promise.all([FIRST, SECOND, THIRD].map((address) => site.boot(address, { checkoutAt: CHECKOUT })));
    await makeBundle(packageJson.version);
  }

  /** All these bundles run the same sources, and share a compile cache. Only their launchers know their versions. */
  async function makeBundle(version: string): Promise<void> {
    const top = `shiplog-${version}-linux-${process.arch}`;
    await site.type(`set -e
      mkdir ${top}
      cp -r '${PROJECT}/bin' ${top}
      sed -i '${quickStart(version)}' ${top}/bin/shiplog
      sed 's/"version": "[^"]*"/"version": "${version}"/' '${PROJECT}/package.json' >${top}/package.json
      ln -s ${CHECKOUT}/lib ${CHECKOUT}/node_modules ${top}
      tar -czf ${BUNDLE} ${top}`);
  }

  /** Runs `shiplog init`, and then the commands that it prints. */
  async function init(args: string): Promise<string> {
    return follow(await site.type(`bin/shiplog init ${args}`));
  }

  function follow(commands: string): Promise<string> {
    const unattended = commands.replace(' promote ', ' promote --yes ').replace(/^.*shiplog status .*$/m, '');
    return site.type(`set -e; exec 2>&1\n${unattended}`);
  }

  function on(address: string, command: string): Promise<string> {
    return site.type(`ssh root@${address} '${command}'`);
  }

  /** Expects that no write fails during the action, and that none is lost. */
  async function underWrites(action: () => Promise<void>): Promise<void> {
    round += 1;
    const { length } = await whileWriting(site, `${round}/`, action, WRITE_PAUSE_MS);
    await eventually(async () => (await statusOf(SECOND)).inStep);
    expect(await curl(SECOND, `get/${round}/[0-${length - 1}]`)).to.equal('written'.repeat(length));
  }

  function untilReadyToFailOver(): Promise<void> {
    return eventually(async () => (await statusOf(FIRST)).failover?.isPossible === true);
  }

  async function statusOf(address: string): Promise<StatusDocument> {
    return JSON.parse(await curl(address, 'status')) as StatusDocument;
  }

  function curl(
    address: string,
    path: string,
    tokenFile = 'shiplog-cluster/admin.token',
    flags = '',
  ): Promise<string> {
    const access = `--cacert shiplog-cluster/ca.pem -H "Authorization: Bearer $(cat ${tokenFile})"`;
    return site.type(`curl -sS --max-time 10 ${access} ${flags} 'https://${address}:4455/${path}'`);
  }
});

/** Returns the command for sed that lets a launcher print its version by itself, and use the site's compile cache. */
function quickStart(version: string): string {
  return `1a [ $1 != --version ] || exec echo ${version}; export NODE_COMPILE_CACHE=/var/cache/node`;
}
