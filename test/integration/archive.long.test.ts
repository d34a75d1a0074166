/** The life of an archive, with real processes: writes, a failover, the loss of all machines, a restore. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { expect } from 'chai';
import type { CatalogSummary } from '../../lib/cli/archive/catalog-summary.ts';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import { openArchiveStore } from '../../lib/daemon/archive/open-archive-store.ts';
import { NO_ABORT, namesIn } from '../archive/stores/object-store-suite.ts';
import { shiplog } from '../cli/shiplog-process.ts';
import { freezePrimary } from '../support/freeze-primary.ts';
import { MinioServer } from '../support/minio-server.ts';
import { requires } from '../support/requires.ts';
import type { NodeProcess } from '../support/node-process.ts';
import { startLoneNode } from '../support/start-lone-node.ts';

interface Archive {
  readonly url: string;
  readonly variables: Readonly<Record<string, string>>;
}

describe('the archive of a real cluster', function () {
  this.timeout(180_000);
  let directory: string;
  let nodes: NodeProcess[];

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-archive-'));
    nodes = [];
  });
  afterEach(async () => {
    await Promise.all(nodes.map((node) => node.kill()));
    await rm(directory, { recursive: true, force: true });
  });

  it('brings the cluster back from a directory', () =>
    survivesTheLossOfAllMachines({ url: `file://${directory}/archive`, variables: {} }));

  describe('in MinIO', () => {
    let minio: MinioServer;

    before(async function () {
      requires(this, 'minio');
      minio = await MinioServer.start();
    });
    after(() => minio?.close());

    it('brings the cluster back', () =>
      survivesTheLossOfAllMachines({ url: minio.urlOf('shop'), variables: minio.variables }));

    it('names a wrong key, and writes go on', async () => {
      const variables = { ...minio.variables, AWS_SECRET_ACCESS_KEY: 'hunter2' };
      const archive = { url: minio.urlOf('refused'), variables };
      const node = await reportsEverywhere(archive, '403 SignatureDoesNotMatch');
      expect(node.stderr).not.to.include('hunter2');
    });

    it('names a missing bucket, and catches up once the bucket is there', async () => {
      const archive = { url: `s3://late/shop?endpoint=${minio.origin}`, variables: minio.variables };
      const node = await reportsEverywhere(archive, '404 NoSuchBucket');
      expect(await minio.request('PUT', '/late')).to.equal(200);
      await untilArchived(node);
      await run(archive, 'restore', '--from', archive.url, join(directory, 'restored'));
      expect(await (await start('restored', archive)).get('key')).to.equal('taken');
    });
  });

  async function survivesTheLossOfAllMachines(archive: Archive): Promise<void> {
    const failover = ['--arbiter', `file://${directory}/machines/arbiter`, '--ack-default', 'step'];
    const first = await start('machines/first', archive, failover);
    const second = await start('machines/second', archive, [...failover, '--follow', first.url]);
    await eventually(async () => (await second.status()).failover?.isPossible === true);
    await untilArchived(first);
    await first.set('order/1', 'paid');
    await first.set('order/2', 'open');
    const beforeFailover = new Date().toISOString();
    await setTimeout(5);
    await first.set('order/2', 'paid');
    await freezePrimary({
      primary: first,
      replica: second,
      arbiterDirectory: `${directory}/machines/arbiter`,
    });
    await first.kill();

    await eventually(() =>
      second.set('order/3', 'open').then(
        () => true,
        () => false,
      ),
    );
    await second.delete('order/1');
    await untilArchived(second);
    await second.kill();
    await rm(join(directory, 'machines'), { recursive: true });

    const [summary, ...others] = await list(archive);
    expect(others).to.deep.equal([]);
    expect(summary).to.deep.include({ gaps: [], problems: [], rivalEpochs: [] });
    expect(summary!.ranges).to.have.length(1);
    await run(archive, 'archive', 'verify', archive.url);

    await run(archive, 'restore', '--from', archive.url, '--at', beforeFailover, join(directory, 'earlier'));
    await run(archive, 'restore', '--from', archive.url, join(directory, 'latest'));
    const earlier = await start('earlier', archive);
    const latest = await start('latest', archive);
    expect(await ordersOf(earlier)).to.deep.equal(['paid', 'open', undefined]);
    expect(await ordersOf(latest)).to.deep.equal([undefined, 'paid', 'open']);

    // Each restored cluster archives to the same URL, and leaves the history of the lost one as it was.
    await untilArchived(earlier);
    await untilArchived(latest);
    const summaries = await list(archive);
    expect(summaries).to.have.length(3).and.to.deep.include(summary);

    await namesADamagedObject(archive, summary!.clusterId);
  }

  async function namesADamagedObject(archive: Archive, clusterId: string): Promise<void> {
    const opened = await openArchiveStore(archive.url, { ...archive, environment: createRealEnvironment() });
    const name = (await namesIn(opened.store, `${clusterId}/log/`)).at(-1)!;
    await opened.store.put(name, Buffer.from('damaged'), NO_ABORT);
    await opened.close();
    const verified = await shiplog(['archive', 'verify', archive.url, '--cluster', clusterId], archive);
    expect(verified.code).to.equal(5);
    expect(verified.stderr).to.include(name);
  }

  /** Checks that the node's status, its log and the commands all give the store's reason. */
  async function reportsEverywhere(archive: Archive, reason: string): Promise<NodeProcess> {
    const node = await start('node', archive);
    await eventually(async () => (await node.status()).archive?.error?.includes(reason) === true);
    await node.set('key', 'taken');
    expect(node.stderr).to.include(reason);
    for (const command of [
      ['archive', 'list', archive.url],
      ['restore', '--from', archive.url, join(directory, 'restored')],
    ]) {
      const { code, stderr } = await shiplog(command, archive);
      expect(code).to.equal(1);
      expect(stderr).to.include(archive.url).and.to.include(reason);
    }
    return node;
  }

  async function start(path: string, archive: Archive, flags: readonly string[] = []): Promise<NodeProcess> {
    const node = await startLoneNode({
      dataDirectory: join(directory, path),
      flags: ['--archive', archive.url, '--archive-interval-ms', '200ms', ...flags],
      variables: archive.variables,
    });
    nodes.push(node);
    return node;
  }
});

/** Runs a command that must succeed, and returns its output. */
async function run(archive: Archive, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await shiplog(args, archive);
  expect(code, stderr).to.equal(0);
  return stdout;
}

async function list(archive: Archive): Promise<readonly CatalogSummary[]> {
  const output = await run(archive, 'archive', 'list', archive.url, '--json');
  return (JSON.parse(output) as { readonly clusters: readonly CatalogSummary[] }).clusters;
}

function ordersOf(node: NodeProcess): Promise<(string | undefined)[]> {
  return Promise.all(['order/1', 'order/2', 'order/3'].map((key) => node.get(key)));
}

function untilArchived(node: NodeProcess): Promise<void> {
  return eventually(async () => {
    const { archive } = await node.status();
    return archive?.ageMs === 0 && archive.position !== null;
  });
}

async function eventually(condition: () => Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + 60_000;
  while (!(await condition())) {
    if (performance.now() > deadlineMs) throw new Error(`this did not come true: ${String(condition)}`);
    await setTimeout(50);
  }
}
