/**
 * The life of a cluster that `shiplog init` has made, with the commands of the manual. Each test goes
 * on from the one before. The machines already have the program, so `init` does not run from a bundle.
 */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import type { StatusDocument } from '../../lib/client/admin/status-document.ts';
import { rejectionOf } from '../env/rejection.ts';
import { requires } from '../support/requires.ts';
import { eventually } from './init/eventually.ts';
import { linesUnder, withSiteBucket } from './init/production-page.ts';
import { startBucket } from './init/site-bucket.ts';
import { SITE_REQUIREMENTS, Site } from './init/site.ts';
import { whileWriting } from './init/while-writing.ts';

const [FIRST, SECOND, THIRD] = ['10.0.0.1', '10.0.0.2', '10.0.0.3'] as const;
const [NEW_FIRST, NEW_SECOND] = ['10.0.0.4', '10.0.0.5'] as const;
const [LAST_FIRST, LAST_SECOND] = ['10.0.0.6', '10.0.0.7'] as const;
const CURL = 'curl -sS --max-time 10 --cacert shiplog-cluster/ca.pem';
const AS_ADMIN = '-H "Authorization: Bearer $(cat shiplog-cluster/admin.token)"';
const [UNPACK, ...SET_UP] = linesUnder('Set up the nodes');

describe('a cluster that shiplog init has made', function () {
  this.bail(true);
  let site: Site;
  /** The keys whose writes the application has seen acknowledged. */
  let acknowledged: readonly string[] = [];

  before(async function () {
    requires(this, ...SITE_REQUIREMENTS, 'minio');
    site = await Site.open();
    await Promise.all([startBucket(site), site.boot(FIRST), site.boot(SECOND)]);
  });
  afterEach(function () {
    if (this.currentTest?.isFailed()) console.log(site.journals());
  });
  after(() => site?.close());

  it('is ready to fail over after at most eight commands', async () => {
    expect([UNPACK!, ...SET_UP].flatMap((line) => line.split(' && '))).to.have.length.at.most(8);
    await type(SET_UP.slice(0, -1));
    await untilReadyToFailOver(FIRST);
    // The replica learns of the arbiter's record a moment after the primary.
    const status = `${SET_UP.at(-1)} 2>&1`;
    await eventually(async () => (await type([status])).includes('automatic failover is ready'));
  });

  it('serves clients that have a token, and keeps the key of the CA off the machines', async () => {
    expect(await type(linesUnder('Connect a client'))).to.match(/^blue$/m);
    const withoutToken = `${CURL} -o /dev/null -w '%{http_code}' https://${SECOND}:4455/get/color`;
    expect(await site.type(withoutToken)).to.equal('401');

    const filesWith = async (keyFile: string): Promise<string> =>
      site.type(`ssh root@${FIRST} grep -rlF -e "$(sed -n 3p ${keyFile})" /root /etc/shiplog || true`);
    expect(await filesWith('shiplog-cluster/node1/node1.key')).to.include('/etc/shiplog/node1.key');
    expect(await filesWith('shiplog-cluster/ca.key')).to.equal('');
  });

  it('fails no write and loses none when the machine of the primary dies', async () => {
    acknowledged = await whileWriting(site, 'failover/', async () => {
      await untilReadyToFailOver(FIRST);
      await site.kill(FIRST);
      await eventually(async () => (await statusOf(SECOND)).role === 'primary');
    });
    const variables = linesUnder('Connect a client').filter((line) => line.startsWith('export '));
    await type([...variables, ...linesUnder('Try a failover')]);
    await expectAllWritesOn(SECOND);
  });

  it('takes that machine back as a replica when it boots', async () => {
    await site.boot(FIRST);
    await untilReadyToFailOver(SECOND);
    await expectAllWritesOn(FIRST);
  });

  it('adds a machine while the first one is not the primary', async () => {
    await site.boot(THIRD);
    await typeAndInstall(linesUnder('Add a machine'));
    await eventually(async () => (await statusOf(SECOND)).failover?.record?.holders.length === 3);
    await expectAllWritesOn(THIRD);
    expect(await site.type(`ssh root@${FIRST} cat /etc/shiplog/node1.json`)).to.include(THIRD);
  });

  it('serves a renewed certificate without a restart', async () => {
    const mainPid = `ssh root@${FIRST} systemctl show --property MainPID --value shiplog@node1`;
    const [pidBefore, serialBefore] = [await site.type(mainPid), await servedSerialOf(FIRST)];
    await typeAndInstall(linesUnder('Renew the certificates'));

    const renewed = new X509Certificate(readFileSync(join(site.home, 'shiplog-cluster/node1/node1.pem')));
    expect(renewed.serialNumber).not.to.equal(serialBefore);
    await eventually(async () => (await servedSerialOf(FIRST)) === renewed.serialNumber);
    expect(await site.type(mainPid)).to.equal(pidBefore);
    await expectAllWritesOn(FIRST);
  });

  it("changes the archive's key without a restart, and keeps the old one in the folder", async () => {
    const oldKey = await site.type('cat shiplog-cluster/shared/archive-keys');
    await typeAndInstall(['bin/shiplog init add-archive-key']);
    await eventually(async () => (await type([`${SET_UP.at(-1)} 2>&1`])).includes('no longer needs the key'));
    await typeAndInstall(['bin/shiplog init retire-archive-keys']);
    expect(await site.type(`ssh root@${SECOND} cat /etc/shiplog/archive-keys`)).not.to.include(oldKey.trim());
    expect(await site.type('cat shiplog-cluster/retired-archive-keys')).to.equal(oldKey);
    expect(site.journals()).not.to.include(oldKey.trim());
  }).timeout(180_000);

  it('survives the worst day: it comes back from the bucket on new machines, and fences the old ones', async () => {
    const restore = linesUnder('Restore');
    expect((await rejectionOf(type(restore))).message).to.include('still runs, so nothing is restored');
    await eventually(async () => {
      const statuses = await Promise.all([FIRST, SECOND, THIRD].map(statusOf));
      return statuses.find(({ role }) => role === 'primary')?.archive?.ageMs === 0;
    });
    for (const address of [FIRST, THIRD, SECOND]) await site.kill(address);
    await Promise.all([site.boot(NEW_FIRST), site.boot(NEW_SECOND)]);

    // The operator has lost the folder too, and first installs without restoring.
    await site.type('mv shiplog-cluster lost');
    await typeAndInstall(restore.map((line) => line.replace('init restore', 'init')));
    await eventually(() => site.journals().includes('run `shiplog init restore`'));
    expect((await rejectionOf(type(restore))).message).to.include('needs the key with the id');
    await typeAndInstall(restore.map((line) => `${line} --archive-key-file lost/shared/archive-keys`));
    await untilReadyToFailOver(NEW_FIRST);
    await expectAllWritesOn(NEW_SECOND);

    await Promise.all([site.boot(FIRST), site.boot(SECOND)]);
    const oldCurl = `${CURL} ${AS_ADMIN}`.replaceAll('shiplog-cluster', 'lost');
    await eventually(async () =>
      /"state": ?"fenced"/.test(await site.type(`${oldCurl} https://${SECOND}:4455/status`)),
    );
    const write = `${oldCurl} -o /dev/null -w '%{http_code}' -d red https://${SECOND}:4455/set/color`;
    expect(await site.type(write)).to.equal('503');
    await untilReadyToFailOver(NEW_FIRST);
    await expectAllWritesOn(NEW_FIRST);
  }).timeout(180_000);

  it('comes back once more, with nothing but the bucket and the folder', async () => {
    await eventually(async () => {
      const { archive } = await statusOf(NEW_FIRST);
      return archive?.encryption !== undefined && archive.position !== null && archive.ageMs === 0;
    });
    for (const address of [FIRST, SECOND, NEW_FIRST, NEW_SECOND]) await site.kill(address);
    await Promise.all([site.boot(LAST_FIRST), site.boot(LAST_SECOND)]);
    await typeAndInstall([`bin/shiplog init restore ${LAST_FIRST} ${LAST_SECOND}`]);
    await untilReadyToFailOver(LAST_FIRST);
    await expectAllWritesOn(LAST_SECOND);
  }).timeout(180_000);

  /** Types lines of the page into one shell, which stops at the first failure. */
  function type(lines: readonly string[]): Promise<string> {
    const adapted = lines.map((line) => withSiteBucket(line));
    return site.type(['set -e', ...adapted].join('\n'));
  }

  /** Types an `init` command, and then the scp and ssh commands that it prints. */
  async function typeAndInstall(lines: readonly string[]): Promise<void> {
    const printed = await type(lines);
    await type(printed.split('\n').filter((line) => /^(scp|ssh) /.test(line)));
  }

  async function expectAllWritesOn(address: string): Promise<void> {
    const urls = [...acknowledged, 'color'].map((key) => `https://${address}:4455/get/${key}`);
    const values = await site.type(`${CURL} ${AS_ADMIN} -w '\\n' ${urls.join(' ')}`);
    expect(values.trim().split('\n')).to.deep.equal([...acknowledged.map(() => 'written'), 'green']);
  }

  function untilReadyToFailOver(primary: string): Promise<void> {
    return eventually(async () => (await statusOf(primary)).failover?.isPossible === true);
  }

  async function statusOf(address: string): Promise<StatusDocument> {
    const text = await site.type(`${CURL} --fail ${AS_ADMIN} https://${address}:4455/status`);
    return JSON.parse(text) as StatusDocument;
  }

  async function servedSerialOf(address: string): Promise<string> {
    const handshake = await site.type(`openssl s_client -connect ${address}:4455 </dev/null`);
    return new X509Certificate(handshake).serialNumber;
  }
});
