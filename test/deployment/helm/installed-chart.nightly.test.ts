/**
 * Installs the chart into a Kubernetes cluster, and disturbs its pods while a client writes through the
 * Service. The tests share one installation, and each leaves it with all pods ready.
 */
import { join } from 'node:path';
import { expect } from 'chai';
import type { StatusDocument } from '../../../lib/client/admin/status-document.ts';
import { connect } from '../../../lib/client/index.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { requires } from '../../support/requires.ts';
import { CHECKOUT_IMAGE } from './checkout-image.ts';
import type { KeyValues, Pod } from './cluster/api-objects.ts';
import { CLUSTER_REQUIREMENTS, KubernetesCluster } from './cluster/kubernetes-cluster.ts';
import { ServiceWriter } from './service-writer.ts';

const CHART = join(import.meta.dirname, '../../../config/helm/shiplog');
const NAMESPACE = 'apps';
const RELEASE = 'shop';
/** The release's StatefulSet, Service, service account and Lease have this name. */
const NAME = 'shop-shiplog';
const POD_COUNT = 3;
/** Shorter delays save time, and give the nodes less room than the defaults do. */
const SHORT_DELAYS = '--set=minReadySeconds=0,shutdownDelaySeconds=1';
const WRITES_PER_STEP = 10;
const STATUS_TIMEOUT_MS = 10_000;

describe('the Helm chart, installed in Kubernetes', function () {
  // After one failure, each later test would only wait in vain for ready pods.
  this.bail(true);

  let cluster: KubernetesCluster;
  let tokens: Record<string, string>;
  let writer: ServiceWriter;

  before(async function () {
    requires(this, ...CLUSTER_REQUIREMENTS);
    cluster = await KubernetesCluster.start(NAMESPACE, CHECKOUT_IMAGE);
    await cluster.helm('install', RELEASE, CHART, SHORT_DELAYS);
    tokens = await readTokens();
    writer = new ServiceWriter({
      host: `${NAME}.${NAMESPACE}`,
      backends: () => cluster.kubelet.backendsOf(NAME),
      token: tokens['client-write']!,
    });
  });
  afterEach(async function () {
    if (this.currentTest?.state !== 'failed') return;
    console.log(
      `${await cluster.describe()}\n--- last failed writes\n${writer.failures.slice(-5).join('\n')}`,
    );
  });
  after(async () => {
    await writer?.stop();
    await cluster?.close();
  });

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
    const unrestricted = { metadata: { name: 'unrestricted' }, spec: { ...pod!.spec, securityContext: {} } };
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

  it('replaces every pod in an upgrade, keeps the tokens, and loses no write', async () => {
    await whenSettled();
    const oldPods = await cluster.pods();
    await cluster.helm('upgrade', RELEASE, CHART, SHORT_DELAYS, '--set=config.ackMinimum=step');

    await whenSettled(oldPods);
    expect(await readTokens()).to.deep.equal(tokens);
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

  /** Waits until the `replaced` pods are gone, and all pods are ready and holders. Returns the primary. */
  function whenSettled(replaced: readonly Pod[] = []): Promise<{ pod: Pod; status: StatusDocument }> {
    const replacedIds = new Set(replaced.map(({ metadata }) => metadata.uid));
    return cluster.eventually(async () => {
      const pods = (await cluster.pods()).filter((pod) => isReady(pod) && !replacedIds.has(pod.metadata.uid));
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
        const stored = new Map<string, string>();
        const client = connect(urlOf(pod), { token: tokens['client-read']! });
        for await (const { key, value } of client.list()) stored.set(key, value);
        const lost = acknowledged.filter(([key, value]) => stored.get(key) !== value);
        expect(lost, `writes that ${pod.metadata.name} lacks`).to.deep.equal([]);
      });
    }
  }

  async function statusOf(pod: Pod): Promise<StatusDocument> {
    const response = await fetch(`${urlOf(pod)}/status`, {
      headers: { authorization: `Bearer ${tokens['monitor']}` },
      signal: AbortSignal.timeout(STATUS_TIMEOUT_MS),
    });
    return (await response.json()) as StatusDocument;
  }

  async function readTokens(): Promise<Record<string, string>> {
    const { data } = await cluster.request<KeyValues>('GET', `secrets/${NAME}-tokens`);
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

function isReady({ status }: Pod): boolean {
  return status.conditions?.some((each) => each.type === 'Ready' && each.status === 'True') ?? false;
}

function urlOf({ spec, status }: Pod): string {
  return `http://${status.podIP}:${spec.containers[0]!.ports![0]!.containerPort}`;
}
