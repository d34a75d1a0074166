/** One cluster gets into one trouble after the other, while Prometheus watches. */
import { execFileSync } from 'node:child_process';
import { mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import Sqlite from 'better-sqlite3';
import { expect } from 'chai';
import dashboard from '../../../config/grafana/shiplog.json' with { type: 'json' };
import { MIB } from '../../../lib/base/limits.ts';
import { spawnGateway } from '../../redis/gateway-process.ts';
import { Wire } from '../../redis/wire.ts';
import { type Flags, type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { TestCa } from '../../support/test-ca.ts';
import { Prometheus } from './prometheus.ts';

const secretOf = (scope: string): string => scope.padEnd(32, '0');

describe('Prometheus, with our configuration and real nodes', () => {
  let cluster: TestCluster;
  let ca: TestCa;
  let prometheus: Prometheus | undefined;
  let a: NodeProcess;
  let b: NodeProcess;
  let smallDisk: string | undefined;

  before(async function () {
    requires(this, 'prometheus', 'openssl', 'mount', 'root');
    cluster = await TestCluster.create();
    const { directory } = cluster;
    await mkdir(join(directory, 'replica'));
    execFileSync('mount', [
      '-t',
      'tmpfs',
      '-o',
      'size=4g,mode=700',
      'tmpfs',
      (smallDisk = join(directory, 'replica')),
    ]);
    await mkdir(join(directory, 'objects'));
    await linkArchiveTo('objects');
    ca = new TestCa(directory);
    cluster.tls = { ca: ca.certificate };
    const { certFile, keyFile } = ca.issue('node', { days: 90 });
    await writeFile(
      join(directory, 'tokens'),
      ['admin', 'replication', 'monitor'].map((scope) => `${scope} ${secretOf(scope)}\n`).join(''),
      { mode: 0o600 },
    );
    await writeFile(join(directory, 'shiplog.token'), secretOf('monitor'));
    [a, b] = await cluster.startPair({
      'cert-file': certFile,
      'key-file': keyFile,
      'ca-file': ca.certFile,
      'token-file': join(directory, 'tokens'),
      archive: `file://${directory}/archive`,
      'archive-interval-ms': '200ms',
      evict: 'cache/=1GiB',
    });
    a.accessToken = b.accessToken = secretOf('admin');
    await a.fill(100);
    prometheus = await Prometheus.start(directory, [a.port, b.port]);
    await prometheus.until('sum(up) == 2');
  });
  after(async () => {
    await prometheus?.stop();
    if (smallDisk === undefined) return;
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    execFileSync('umount', [smallDisk]);
    await cluster.dispose();
  });

  /** The alerts are silent before `cause`, and fire after it. */
  async function expectAlerts(
    names: readonly string[],
    cause: () => unknown,
    node?: NodeProcess,
  ): Promise<void> {
    const alerts = names.map(
      (name) =>
        `ALERTS{alertname="Shiplog${name}", ` +
        `alertstate="firing"${node === undefined ? '' : `, instance="127.0.0.1:${node.port}"`}}`,
    );
    for (const alert of alerts) await prometheus!.until(`absent(${alert})`);
    await cause();
    for (const alert of alerts) await prometheus!.until(alert);
  }

  /** Points the archive's path at another entry of the directory, in one step. */
  async function linkArchiveTo(name: string): Promise<void> {
    await symlink(name, join(cluster.directory, 'link'));
    await rename(join(cluster.directory, 'link'), join(cluster.directory, 'archive'));
  }

  /** Kills both nodes and starts them again, so that neither takes over from the other. */
  async function restartBoth(flags: Flags = {}): Promise<void> {
    for (const node of [b, a]) await node.kill();
    for (const node of [a, b]) await node.restart(flags);
    await cluster.inStep();
  }

  /** Jobs pass through a list and a consumer group, while a worker waits for another list. */
  async function whileQueuesRun(work: () => Promise<void>): Promise<void> {
    const tokenFile = join(cluster.directory, 'admin.token');
    await writeFile(tokenFile, secretOf('admin'));
    const access = ['--token-file', tokenFile, '--ca-file', ca.certFile, '--no-password'];
    await using gateway = await spawnGateway([a, b], ...access);
    using sender = new Wire(gateway.port);
    using worker = new Wire(gateway.port);
    worker.socket.write('BRPOP idle 0\r\n');
    await sender.call('xgroup', 'create', 'mail', 'senders', '$', 'mkstream');
    const sending = setInterval(() => sender.socket.write('LPUSH jobs a b\r\nRPOP jobs\r\n'), 200);
    await work().finally(() => clearInterval(sending));
  }

  it('has data for every panel of the dashboard', async () => {
    // The failover panel needs an arbiter, and an obstacle: here a pause.
    await restartBoth({ arbiter: `file://${cluster.directory}/arbiter` });
    await prometheus!.until('shiplog_failover_holders == 2');
    expect(await a.request('POST', '/admin/failover/pause')).to.include({ status: 200 });
    const queries = dashboard.panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
    expect(queries).to.have.length.above(10);
    await whileQueuesRun(async () => {
      for (const query of queries) {
        await prometheus!.until(query.replaceAll('$job', 'shiplog').replaceAll('$__rate_interval', '1m'));
      }
    });
    await restartBoth();
  });

  it('tells of a disk that fills up', async () => {
    const ballast = join(smallDisk!, 'ballast');
    await expectAlerts(['DiskFillingUp'], () => writeFile(ballast, Buffer.alloc(64 * MIB)), b);
    await rm(ballast);
  });

  it('tells of an archive that fails', async () => {
    await expectAlerts(['ArchiveFailing'], async () => {
      await linkArchiveTo('tokens');
      await a.set('not', 'archived');
    });
    await linkArchiveTo('objects');
  });

  it('tells of a replica that is gone', async () => {
    await expectAlerts(['ReplicaGone', 'NodeDown'], () => b.stop());
    await a.set('left', 'behind');
  });

  it('tells that there is no primary, and of the certificate that ends', async () => {
    await expectAlerts(['NoPrimary'], () => a.kill());
    ca.issue('node', { days: 10 });
    await expectAlerts(['CertificateEnding'], () => b.restart());
  });

  it('tells of two primaries', async () => {
    await expectAlerts(['TwoPrimaries'], async () => {
      await eventually(async () =>
        (
          await b.request('POST', '/promote', { body: '{"force":true,"acceptLoss":"unknown"}' })
        ).body.includes('"promoted"'),
      );
      // With another token for nodes, the two refuse each other.
      const tokenFile = join(cluster.directory, 'other-tokens');
      await writeFile(tokenFile, `replication ${secretOf('other')}\nmonitor ${secretOf('monitor')}\n`, {
        mode: 0o600,
      });
      await a.restart({ 'token-file': tokenFile });
    });
  });

  it('tells of writes that the failover left behind', async () => {
    await a.stop();
    await expectAlerts(['SalvageWaiting'], () => a.restart());
    await cluster.inStep();
  });

  it('tells of a damaged table', async () => {
    await expectAlerts(
      ['TableDamaged'],
      async () => {
        const lsn = await b.visibleLsn();
        // The first pass over the rows tells the node what they add up to.
        await b.digest(lsn);
        const database = new Sqlite(await b.databasePath());
        // No peer has this row, so it stays damaged.
        database.exec("INSERT INTO kv(key, value, lsn) VALUES ('forged', 'x', 1)").close();
        await b.digest(lsn);
      },
      b,
    );
  });

  it('tells of a replica that is out of step and behind', async () => {
    await expectAlerts(['OutOfStep', 'ReplicaBehind'], () => b.signal('SIGSTOP'), a);
  });
});
