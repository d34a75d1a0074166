/**
 * Installs the chart into a Kubernetes cluster, and disturbs its pods while a client writes through the
 * Service. The tests of a group share one installation, and each leaves it with all pods ready.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { get as plainGet, type IncomingMessage } from 'node:http';
import { get as secureGet } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import type { StatusDocument } from '../../../lib/client/admin/status-document.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { isInHistory } from '../../support/previous-version.ts';
import { requires, skipNaming } from '../../support/requires.ts';
import { CHECKOUT_IMAGE } from './checkout-image.ts';
import type { KeyValues, Pod } from './cluster/api-objects.ts';
import { CLUSTER_REQUIREMENTS, KubernetesCluster } from './cluster/kubernetes-cluster.ts';
import { ServiceWriter } from './service-writer.ts';

const CHART = join(import.meta.dirname, '../../../config/helm/shiplog');
/** The last release whose chart has neither TLS nor separate machines by default. */
const PLAIN_RELEASE = { version: '1.2.0', commit: '94bfe758' };
const NAMESPACE = 'apps';
const RELEASE = 'shop';
/** The release's StatefulSet, Service, service account and Lease have this name. */
const NAME = 'shop-shiplog';
const POD_COUNT = 3;
/** Shorter delays save time, and give the nodes less room than the defaults do. */
const SHORT_DELAYS = '--set=minReadySeconds=0,shutdownDelaySeconds=1';
const WRITES_PER_STEP = 10;
const DELETION_COUNT = 5;
const READ_TIMEOUT_MS = 10_000;

describe('the Helm chart, installed in Kubernetes', function () {
  // After one failure, each later test would only wait in vain for ready pods.
  this.bail(true);

  let cluster: KubernetesCluster;
  let tokens: Record<string, string>;
  let ca: string | undefined;
  let writer: ServiceWriter;

  before(function () {
    requires(this, ...CLUSTER_REQUIREMENTS);
  });
  afterEach(async function () {
    if (this.currentTest?.state !== 'failed') return;
    console.log(
      `${await cluster.describe()}\n--- last failed writes\n${writer.failures.slice(-5).join('\n')}`,
    );
  });

  describe('with its default values', () => {
    before(async () => {
      await install(CHART);
      ca = await readCa();
    });
    after(close);

    it('passes helm lint', async () => {
      expect(await cluster.helm('lint', '--strict', CHART)).to.include('0 chart(s) failed');
    });

    it('founds one cluster from pods that start at once, with a Lease as its arbiter', async () => {
      const { status } = await whenSettled();
      expect(status.failover!.arbiter).to.equal(`kubernetes://${NAMESPACE}/${NAME}`);
      const path = `/apis/coordination.k8s.io/v1/namespaces/${NAMESPACE}/leases/${NAME}`;
      expect(JSON.stringify(await cluster.api.request('GET', path))).to.include(status.nodeId);
      await expectNoLostWrite();
    });

    it('runs in a namespace that refuses its pods without their security context', async () => {
      const [pod] = await cluster.pods();
      const unrestricted = {
        metadata: { name: 'unrestricted' },
        spec: { ...pod!.spec, securityContext: {} },
      };
      const refusal = await rejectionOf(cluster.request('POST', 'pods?dryRun=All', unrestricted));
      expect(refusal.message).to.match(/violates PodSecurity .*restricted/);
    });

    it('lets its service account change its own Lease, but no other, and read no Secret', async () => {
      const leases = { group: 'coordination.k8s.io', resource: 'leases' };
      expect(await isAllowed({ ...leases, verb: 'update', name: NAME })).to.equal(true);
      expect(await isAllowed({ ...leases, verb: 'update', name: 'other' })).to.equal(false);
      expect(await isAllowed({ resource: 'secrets', verb: 'get', name: `${NAME}-tokens` })).to.equal(false);
    });

    it('fails over when the primary is killed, takes it back, and loses no write', async () => {
      const before = await whenSettled();
      const worker = cluster.kubelet.workerOf(before.pod);
      await worker.crash();
      await moreWrites();
      await worker.start();

      const after = await whenSettled();
      expect(after.status.name).not.to.equal(before.status.name);
      await expectNoLostWrite();
    });

    it('replaces every pod in an upgrade, keeps the tokens and the CA, and loses no write', async () => {
      await whenSettled();
      const oldPods = await cluster.pods();
      await cluster.helm('upgrade', RELEASE, CHART, SHORT_DELAYS, '--set=config.ackMinimum=step');

      await whenSettled(oldPods);
      expect(await readSecret('tokens')).to.deep.equal(tokens);
      expect(await readCa()).to.equal(ca);
      await expectNoLostWrite();
    });

    it("goes on when the primary's pod is deleted, and loses no write", async () => {
      for (let round = 0; round < DELETION_COUNT; round += 1) {
        const { pod } = await whenSettled();
        await moreWrites();
        writer.longestPauseMs = 0;
        await cluster.request('DELETE', `pods/${pod.metadata.name}`);
        expect((await whenSettled([pod])).status.name).not.to.equal(pod.metadata.name);
        await moreWrites();
        // docs/reference/reliability.md quotes this figure from an idle machine.
        console.log(`      writes paused for ${writer.longestPauseMs.toFixed(0)} ms`);
      }
      await expectNoLostWrite();
    });

    it("lets a drain evict the primary's pod, but no second one meanwhile, and loses no write", async () => {
      const { pod } = await whenSettled();
      const other = (await cluster.pods()).find(({ metadata }) => metadata.uid !== pod.metadata.uid)!;
      // The budget learns of ready pods a moment later, so this repeats the eviction as `kubectl drain` does.
      await cluster.eventually(() => evict(pod));
      expect((await rejectionOf(evict(other))).message).to.include("violate the pod's disruption budget");

      const after = await whenSettled([pod]);
      expect(after.status.name).not.to.equal(pod.metadata.name);
      await expectNoLostWrite();
    });

    it('has the first pod join, and found no cluster, when it has lost its volume', async () => {
      const { status } = await whenSettled();
      const [first] = await cluster.pods();
      const { nodeId } = await statusOf(first!);
      await cluster.request('DELETE', `persistentvolumeclaims/data-${NAME}-0`);
      await cluster.request('DELETE', `pods/${NAME}-0`);

      await whenSettled([first!]);
      const returned = await statusOf((await cluster.pods())[0]!);
      expect(returned.nodeId).not.to.equal(nodeId);
      expect(returned.clusterId).to.equal(status.clusterId);
      await expectNoLostWrite();
    });
  });

  describe('with a read replica', () => {
    before(async () => {
      await install(CHART, '--set=readReplicas=1');
      ca = await readCa();
    });
    after(close);

    it('keeps it out of the members and their Service, and current through a failover', async () => {
      const before = await whenSettled();
      const reader = await cluster.eventually(async () => {
        const pod = (await cluster.pods()).find(isReadReplica)!;
        expect(isReady(pod)).to.equal(true);
        return pod;
      });
      await cluster.kubelet.workerOf(before.pod).crash();
      await moreWrites();
      await cluster.kubelet.workerOf(before.pod).start();

      const { status } = await whenSettled();
      expect(status.members).to.have.length(POD_COUNT);
      await expectNoLostWrite();
      expect(await statusOf(reader)).to.include({ readReplica: true });
      const isOfReader = (backend: string): boolean => backend.startsWith(`${reader.status.podIP}:`);
      await cluster.eventually(() =>
        expect(cluster.kubelet.backendsOf(`${NAME}-read`).map(isOfReader)).to.deep.equal([true]),
      );
      expect(cluster.kubelet.backendsOf(NAME).some(isOfReader)).to.equal(false);
    });
  });

  describe(`as release ${PLAIN_RELEASE.version} has installed it`, () => {
    const GATEWAYS = '--set=redis.enabled=true';
    const specOf = async (resource: string): Promise<string> => {
      const path = `/apis/apps/v1/namespaces/${NAMESPACE}/${resource}`;
      return JSON.stringify((await cluster.api.request<{ spec: object }>('GET', path)).spec);
    };

    before(async function () {
      if (!isInHistory(PLAIN_RELEASE)) skipNaming(this, `needs the commit ${PLAIN_RELEASE.commit}`);
      const directory = mkdtempSync(join(tmpdir(), 'shiplog-chart-'));
      const archive = execFileSync('git', ['-C', CHART, 'archive', PLAIN_RELEASE.commit, '.']);
      execFileSync('tar', ['-x', '-C', directory], { input: archive });
      ca = undefined;
      await install(directory, GATEWAYS).finally(() => rmSync(directory, { recursive: true }));
    });
    after(close);

    it('keeps clear text and shared machines through upgrades, says so, and loses no write', async () => {
      await whenSettled();
      const oldPods = await cluster.pods();
      for (const flags of [['--reuse-values'], ['--reset-then-reuse-values'], [SHORT_DELAYS, GATEWAYS]]) {
        const notes = await cluster.helm('upgrade', RELEASE, CHART, ...flags, '--set=config.ackMinimum=step');
        expect(notes).to.include('To turn TLS on').and.include('set antiAffinity=required');
        expect(await specOf(`statefulsets/${NAME}`)).not.to.match(/https:|requiredDuringScheduling/);
        expect(await specOf(`deployments/${NAME}-redis`)).not.to.include('--cert-file');
      }
      await whenSettled(oldPods);
      await expectNoLostWrite();
    });

    it('turns TLS on with a restart of all pods, keeps it on, and loses no write', async () => {
      const oldPods = await cluster.pods();
      await cluster.helm('upgrade', RELEASE, CHART, '--reuse-values', '--set=tls.enabled=true');
      await cluster.request('DELETE', 'pods');
      ca = await readCa();
      await whenSettled(oldPods);
      await expectNoLostWrite();
      await cluster.helm('upgrade', RELEASE, CHART, SHORT_DELAYS);
      expect(await specOf(`statefulsets/${NAME}`)).to.include('https:');
    });
  });

  async function install(chart: string, ...flags: readonly string[]): Promise<void> {
    cluster = await KubernetesCluster.start(NAMESPACE, CHECKOUT_IMAGE);
    await cluster.helm('install', RELEASE, chart, SHORT_DELAYS, ...flags);
    tokens = await readSecret('tokens');
    writer = new ServiceWriter({
      host: `${NAME}.${NAMESPACE}`,
      backends: () => cluster.kubelet.backendsOf(NAME),
      token: tokens['client-write']!,
      ca: () => ca,
    });
  }

  async function close(): Promise<void> {
    await writer?.stop();
    await cluster?.close();
  }

  /** Waits until the `replaced` pods are gone, and all pods are ready and holders. Returns the primary. */
  function whenSettled(replaced: readonly Pod[] = []): Promise<{ pod: Pod; status: StatusDocument }> {
    const replacedIds = new Set(replaced.map(({ metadata }) => metadata.uid));
    return cluster.eventually(async () => {
      const pods = (await cluster.pods()).filter(
        (pod) => isReady(pod) && !isReadReplica(pod) && !replacedIds.has(pod.metadata.uid),
      );
      expect(pods, 'ready pods').to.have.length(POD_COUNT);
      const nodes = await Promise.all(pods.map(async (pod) => ({ pod, status: await statusOf(pod) })));
      const primaries = nodes.filter(({ status }) => status.role === 'primary');
      expect(primaries, 'primaries').to.have.length(1);
      const { obstacles, record } = primaries[0]!.status.failover!;
      expect(obstacles).to.deep.equal([]);
      expect(record!.holders, 'holders').to.have.members(nodes.map(({ status }) => status.nodeId));
      return primaries[0]!;
    });
  }

  async function moreWrites(): Promise<void> {
    const count = writer.acknowledged.size + WRITES_PER_STEP;
    await cluster.eventually(() => expect(writer.acknowledged.size, 'writes').to.be.at.least(count));
  }

  /** Checks that writes go on, and that every pod has each write that was ever acknowledged. */
  async function expectNoLostWrite(): Promise<void> {
    await moreWrites();
    const acknowledged = [...writer.acknowledged];
    for (const pod of await cluster.pods()) {
      // A replica that a busy machine has held up may still have to catch up. A lost write never appears.
      await cluster.eventually(async () => {
        const lines = (await read(pod, '/export', 'client-read')).trim().split('\n');
        const entries = lines.map((line) => JSON.parse(line) as { key?: string; value?: string });
        const stored = new Map(entries.map(({ key, value }) => [key, value]));
        const lost = acknowledged.filter(([key, value]) => stored.get(key) !== value);
        expect(lost, `writes that ${pod.metadata.name} lacks`).to.deep.equal([]);
      });
    }
  }

  async function statusOf(pod: Pod): Promise<StatusDocument> {
    return JSON.parse(await read(pod, '/status', 'monitor')) as StatusDocument;
  }

  /** This process can't resolve a pod's name, so it connects to the address, and checks the certificate for the name. */
  async function read({ metadata, spec, status }: Pod, path: string, scope: string): Promise<string> {
    const options = {
      host: status.podIP,
      port: spec.containers[0]!.ports![0]!.containerPort,
      path,
      ca,
      servername: `${metadata.name}.${metadata.name.replace(/\d+$/, 'headless')}.${NAMESPACE}.svc.cluster.local`,
      headers: { authorization: `Bearer ${tokens[scope]}` },
      agent: false,
      signal: AbortSignal.timeout(READ_TIMEOUT_MS),
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      (ca === undefined ? plainGet : secureGet)(options, resolve).on('error', reject);
    });
    return text(response);
  }

  async function readCa(): Promise<string> {
    return (await readSecret('tls'))['ca.crt']!;
  }

  async function readSecret(suffix: string): Promise<Record<string, string>> {
    const { data } = await cluster.request<KeyValues>('GET', `secrets/${NAME}-${suffix}`);
    return Object.fromEntries(Object.entries(data).map(([key, base64]) => [key, atob(base64)]));
  }

  function evict({ metadata: { name } }: Pod): Promise<unknown> {
    const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } };
    return cluster.request('POST', `pods/${name}/eviction`, eviction);
  }

  async function isAllowed(attributes: object): Promise<boolean> {
    const user = `system:serviceaccount:${NAMESPACE}:${NAME}`;
    const review = await cluster.api.request<{ status: { allowed: boolean } }>(
      'POST',
      '/apis/authorization.k8s.io/v1/subjectaccessreviews',
      { spec: { user, resourceAttributes: { namespace: NAMESPACE, ...attributes } } },
    );
    return review.status.allowed;
  }
});

function isReadReplica({ metadata }: Pod): boolean {
  return metadata.name.startsWith(`${NAME}-read-`);
}

function isReady({ status }: Pod): boolean {
  return status.conditions?.some((each) => each.type === 'Ready' && each.status === 'True') ?? false;
}
