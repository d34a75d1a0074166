/**
 * A pair as `shiplog init` sets it up, with TLS, tokens, an encrypted archive, a chained replica and two gateways,
 * goes through an upgrade by its install scripts. Each test goes on from the one before.
 */
import { appendFileSync, createReadStream, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import type { NodeStatus } from '../../../lib/protocol/status-document.ts';
import packageJson from '../../../package.json' with { type: 'json' };
import { eventually } from '../../integration/init/eventually.ts';
import { BUCKET_ORIGIN, startBucket } from '../../integration/init/site-bucket.ts';
import { SITE_REQUIREMENTS, Site } from '../../integration/init/site.ts';
import { checkOut, isInHistory, releases } from '../../support/previous-version.ts';
import { bundleArchive } from '../../support/release-bundle.ts';
import { requires, skipNaming } from '../../support/requires.ts';
import { ServerProcess } from '../../support/server-process.ts';
import {
  SESSION_COUNT,
  SESSION_PREFIX,
  SessionApplication,
  Sessions,
  importLines,
} from './million-sessions.ts';

const OLD = releases()[0]!;
const NODES = [
  { name: 'node1', address: '10.0.0.1' },
  { name: 'node2', address: '10.0.0.2' },
] as const;
const CHAINED = { name: 'node3', address: '10.0.0.3' } as const;
const GATEWAY_HOSTS = ['10.0.0.11', '10.0.0.12'];
const GATEWAY_SOCKET = '/run/shiplog-redis/redis.sock';
const CHECKOUT = '/opt/checkout';
const BUCKET = `s3://backups/shop?endpoint=${BUCKET_ORIGIN}`;
const ARCHIVE = `s3://backups/shop/archive?endpoint=${BUCKET_ORIGIN}`;
/** The nodes keep so little log that the undo needs the archive. */
const SHORT_LOG = { segmentBytes: '1MiB', retentionBytesMin: '1MiB', retentionMsMin: '1s' };
const SESSIONS_PER_WRITE = 50_000;
const INVOICE_COUNT = 1_000;
const CALLS_PER_STEP = 200;
const LONG_WAIT = { withinMs: 300_000, intervalMs: 1_000 };
/** The install scripts need this flag for a package that is not newer. */
const BACK = '--use-package';
/** The checkout may still have the version of the previous release. */
const FORWARD = packageJson.version === OLD.version ? BACK : '';

type Node = (typeof NODES)[number] | typeof CHAINED;

describe(`an installed pair of ${OLD.version} with a million sessions, under load`, function () {
  this.bail(true).timeout(15 * 60_000);
  const sessions = new Sessions();
  let site: Site;
  /** Each gateway's host has one application. */
  const applications = new Map<string, SessionApplication>();
  /** The old release has deleted the invoices right after this position, and no session has changed before it. */
  let beforeMistake: string;
  /** The URL of the chained replica's configured upstream. */
  let follow: string;

  before(async function () {
    requires(this, ...SITE_REQUIREMENTS, 'minio');
    if (!isInHistory(OLD)) skipNaming(this, `needs commit ${OLD.commit}, which a shallow clone lacks`);
    site = await Site.open();
    await installOldRelease();
    await importSessions();
    await site.type(
      `seq ${INVOICE_COUNT} | sed 's|.*|{"key":"invoice/&","value":"paid"}|' | old/bin/shiplog import`,
    );
    beforeMistake = (await primaryStatus()).positions.visible;
    await site.type('old/bin/shiplog keys invoice/ --delete --yes');
    for (const host of GATEWAY_HOSTS) {
      applications.set(host, new SessionApplication(site.pathOn(host, GATEWAY_SOCKET), sessions));
    }
  });
  afterEach(function () {
    if (this.currentTest?.isFailed()) console.log(site.journals());
  });
  after(async () => {
    await Promise.allSettled(applications.values().map((application) => application.stop()));
    await site?.close();
  });

  it('upgrades all nodes in the printed order, and takes them back with the chained replica last', async () => {
    await installOnNodes(await nodesToInstall(await bundleArchive()), FORWARD);
    await installGateways(FORWARD);
    await expectVersion(packageJson.version);
    expect(await statusOf(CHAINED)).to.include({ readReplica: true });

    await site.type('bin/shiplog init upgrade old.tar.gz');
    await installGateways(BACK);
    await installOnNodes(NODES, BACK);
    await makeUpstreamOfChained('primary');
    await makeUpstreamOfChained('replica');
    await installOnNodes([CHAINED], BACK);
    await expectVersion(OLD.version);
  });

  it('upgrades the primary before the replica', async () => {
    await site.type(`bin/shiplog init upgrade ${await bundleArchive()}`);
    await installOnNodes([CHAINED, ...(await inOrder('primary', 'replica'))], FORWARD);
    await installGateways(FORWARD);
    await expectVersion(packageJson.version);
  });

  it('undoes a mistake from before the upgrade', async () => {
    const lastLsn = Number(beforeMistake.split('-')[1]);
    await eventually(
      async () => (await statuses()).every(({ log }) => log.firstLsn > lastLsn + 1),
      LONG_WAIT,
    );
    await site.type(`bin/shiplog undo --prefix invoice/ --to ${beforeMistake} --yes`);
    await expectAllInvoices();
  });

  it('changes the key of the archive, with all its history', async () => {
    await typeAndInstall('bin/shiplog init add-archive-key');
    await eventually(async () => {
      const oldKeys = (await primaryStatus()).archive?.encryption?.oldKeys;
      return oldKeys?.every(({ isNeeded }) => !isNeeded) === true;
    }, LONG_WAIT);
    await typeAndInstall('bin/shiplog init retire-archive-keys');
    await eventually(async () => (await primaryStatus()).archive?.encryption?.oldKeys.length === 0);
    expect((await primaryStatus()).archive).to.include({ gapCount: 0, error: null });
  });

  it('has lost no write', async () => {
    for (const application of applications.values()) await application.stop();
    await untilReadyToFailOver();
    for (const node of [...NODES, CHAINED]) await expectAllSessions(sessions, urlOf(node));
  });

  it('restores a moment before the upgrade', async () => {
    const restore = `bin/shiplog restore --from '${ARCHIVE}' --at ${beforeMistake} restored`;
    expect(await site.type(`${restore} || echo $?`)).to.equal('10\n');
    await site.type(`${restore} --archive-key-file shiplog-cluster/shared/archive-keys`);
    const url = 'http://127.0.0.1:4455';
    const serve = [join(site.home, 'bin/shiplog'), 'serve', '--data-dir', join(site.home, 'restored')];
    await ServerProcess.start({
      command: [...site.workstation.launcher, ...serve],
      onSpawn: (child) => site.workbench.addProcess(child),
      isReady: () => site.type(`curl -fsS ${url}/primary`).then(() => true),
    });
    await expectAllInvoices(`--url ${url}`);
    await expectAllSessions(new Sessions(), url);
  });

  async function installOldRelease(): Promise<void> {
    const addresses = NODES.map(({ address }) => address);
    const boots = [...addresses, CHAINED.address, ...GATEWAY_HOSTS].map((address) =>
      site.boot(address, { checkoutAt: CHECKOUT }),
    );
    await Promise.all([startBucket(site), ...boots]);
    site.variables['AWS_SHARED_CREDENTIALS_FILE'] = join(site.home, 'aws-credentials');
    checkOut(OLD, join(site.home, 'old'));
    // A site has no registry, so the old release finds its packages in this checkout.
    const top = `shiplog-${OLD.version}-linux-${process.arch}`;
    await site.type(`set -e
      cp -r old ${top} && ln -sfn ${CHECKOUT}/node_modules ${top}/node_modules && tar -czf old.tar.gz ${top}
      old/bin/shiplog init ${addresses.join(' ')} --package old.tar.gz --bucket '${BUCKET}' --encrypt-archive`);

    const folder = join(site.home, 'shiplog-cluster');
    for (const { name } of NODES) {
      const file = join(folder, name, `${name}.json`);
      writeFileSync(
        file,
        JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), ...SHORT_LOG }, null, 2),
      );
    }
    Object.assign(site.variables, {
      SHIPLOG_URL: NODES.map(urlOf).join(),
      SHIPLOG_TOKEN_FILE: join(folder, 'admin.token'),
      SHIPLOG_CA_FILE: join(folder, 'ca.pem'),
    });
    await Promise.all(NODES.map(({ address, name }) => runScript(address, name, 'install.sh')));
    await untilReadyToFailOver();
    await Promise.all(GATEWAY_HOSTS.map(installOldGateway));
    await installOldChainedReplica();
  }

  async function installOldChainedReplica(): Promise<void> {
    await site.type(`old/bin/shiplog init add ${CHAINED.address}`);
    const file = join(site.home, 'shiplog-cluster', CHAINED.name, `${CHAINED.name}.json`);
    const { firstPrimary: _, ...options } = JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>;
    follow = urlOf((await inOrder('replica'))[0]!);
    writeFileSync(file, JSON.stringify({ ...options, follow }, null, 2));
    await runScript(CHAINED.address, CHAINED.name, 'install.sh');
  }

  /** Puts the package into the folders. Returns the nodes in the order of the printed commands. */
  async function nodesToInstall(file: string): Promise<readonly Node[]> {
    const printed = await site.type(`bin/shiplog init upgrade ${file}`);
    const placeOf = ({ name }: Node): number => printed.indexOf(`${name}/install.sh`);
    return [...NODES, CHAINED].toSorted((one, other) => placeOf(one) - placeOf(other));
  }

  async function installOldGateway(host: string): Promise<void> {
    const dropIns = site.pathOn(host, '/etc/systemd/system/shiplog-redis.service.d');
    mkdirSync(dropIns, { recursive: true });
    writeFileSync(
      join(dropIns, 'socket.conf'),
      `[Service]\nEnvironment="GATEWAY_FLAGS=--socket ${GATEWAY_SOCKET}"\n`,
    );
    await runScript(host, 'client', 'install-gateway.sh');
  }

  async function importSessions(): Promise<void> {
    for (let first = 0; first < SESSION_COUNT; first += SESSIONS_PER_WRITE) {
      appendFileSync(join(site.home, 'sessions.ndjson'), importLines(first, SESSIONS_PER_WRITE));
    }
    await site.type('old/bin/shiplog import sessions.ndjson');
    await untilReadyToFailOver();
  }

  async function installOnNodes(nodes: readonly Node[], flag: string): Promise<void> {
    for (const { address, name } of nodes) {
      await runScript(address, name, `install.sh ${flag}`);
      await untilAllWorks();
    }
  }

  /** The members' restarts leave the upstream in either role, depending on how long they take. */
  async function makeUpstreamOfChained(role: 'primary' | 'replica'): Promise<void> {
    await eventually(async () => (await statusOf(CHAINED)).upstream!.url === follow, LONG_WAIT);
    const target = NODES.find((node) => (urlOf(node) === follow) === (role === 'primary'))!;
    await site.type(`bin/shiplog promote ${urlOf(target)} --yes`);
    await untilAllWorks();
  }

  async function installGateways(flag: string): Promise<void> {
    for (const [host, application] of applications) {
      await application.during(() => runScript(host, 'client', `install-gateway.sh ${flag}`));
      await untilAllWorks();
    }
  }

  async function runScript(address: string, folder: string, script: string): Promise<void> {
    await site.type(`scp -r shiplog-cluster/${folder} root@${address}:`);
    await site.type(`ssh root@${address} sh ${folder}/${script}`);
  }

  /** Types an `init` command, and then the scp and ssh commands that it prints. */
  async function typeAndInstall(command: string): Promise<void> {
    const printed = (await site.type(command)).split('\n').filter((line) => /^(scp|ssh) /.test(line));
    await site.type(['set -e', ...printed].join('\n'));
    await untilAllWorks();
  }

  async function untilAllWorks(): Promise<void> {
    await untilReadyToFailOver();
    for (const application of applications.values()) {
      const goal = application.progress + CALLS_PER_STEP;
      await eventually(() => application.progress >= goal);
    }
  }

  function untilReadyToFailOver(): Promise<void> {
    const isReady = ({ inStep, failover }: NodeStatus): boolean => inStep && failover!.isPossible;
    return eventually(async () => (await statuses()).every(isReady), LONG_WAIT);
  }

  async function expectVersion(version: string): Promise<void> {
    for (const status of [...(await statuses()), await statusOf(CHAINED)]) {
      expect(status).to.include({ version });
      expect(status.members.map(({ name }) => name)).to.have.members(NODES.map(({ name }) => name));
    }
    for (const host of GATEWAY_HOSTS) {
      expect(await site.type(`ssh root@${host} shiplog --version`)).to.equal(`${version}\n`);
    }
  }

  async function expectAllInvoices(flags = ''): Promise<void> {
    const paid = await site.type(`bin/shiplog export --prefix invoice/ ${flags} | grep -c '"value":"paid"'`);
    expect(Number(paid)).to.equal(INVOICE_COUNT);
  }

  async function expectAllSessions(expected: Sessions, url: string): Promise<void> {
    await site.type(`bin/shiplog export --prefix ${SESSION_PREFIX} --url ${url} >export.ndjson`);
    await expected.expectAllIn(createReadStream(join(site.home, 'export.ndjson')), url);
  }

  async function inOrder(...roles: readonly string[]): Promise<readonly Node[]> {
    const all = await statuses();
    return roles.map((role) => NODES[all.findIndex((status) => status.role === role)]!);
  }

  async function primaryStatus(): Promise<NodeStatus> {
    return (await statuses()).find(({ role }) => role === 'primary')!;
  }

  function statuses(): Promise<readonly NodeStatus[]> {
    return Promise.all(NODES.map(statusOf));
  }

  async function statusOf(node: Node): Promise<NodeStatus> {
    const access = '--cacert $SHIPLOG_CA_FILE -H "Authorization: Bearer $(cat $SHIPLOG_TOKEN_FILE)"';
    return JSON.parse(
      await site.type(`curl -fsS --max-time 10 ${access} ${urlOf(node)}/status`),
    ) as NodeStatus;
  }
});

function urlOf({ address }: Node): string {
  return `https://${address}:4455`;
}
