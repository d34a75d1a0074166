/**
 * The commands of docs/operate/kubernetes.md and kubernetes-operations.md, in a complete cluster. Each test
 * continues with what the one before has left.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { load } from 'js-yaml';
import manifest from '../../../package.json' with { type: 'json' };
import { releases } from '../../support/previous-version.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { TestCa } from '../../support/test-ca.ts';
import { PROJECT } from '../package/user-machine.ts';
import { CHECKOUT_TAG } from './images/images.ts';
import { CompleteCluster } from './kubernetes/complete-cluster.ts';
import { blockWith, commandsWith } from './kubernetes/manual.ts';
import { Release, WRITE_INTERVAL_MS } from './kubernetes/release.ts';
import { Lab } from './rig/lab.ts';
import { waitUntil } from './rig/wait-until.ts';
import { whileCounting } from './rig/while-counting.ts';

const LAB_VALUES = join(import.meta.dirname, 'kubernetes/lab-values.yaml');
const PRINT_JOURNAL = 'journalctl --unit kubelet --unit kube-proxy --no-hostname --lines 15';
const PRINT_PODS = `kubectl get nodes,pods,pvc -o wide; kubectl events --types Warning | tail -n 30
  for pod in $(kubectl get pods -o name); do kubectl logs $pod --all-containers --prefix --tail 40; done; true`;

describe('Kubernetes', function () {
  this.bail(true);

  const resources = new AsyncDisposableStack();
  let lab: Lab;
  let cluster: CompleteCluster;
  let release: Release;

  before('start the cluster', async () => {
    lab = resources.adopt(await Lab.open(), (opened) => opened.close());
    cluster = await CompleteCluster.start(lab, resources);
    await lab.type('kubectl create configmap bucket-ca --from-file=ca.crt=$AWS_CA_BUNDLE');
  });
  afterEach(async function () {
    if (this.currentTest?.state === 'failed') console.log(await lab.type(PRINT_PODS));
    await lab.explainFailure(this.currentTest, PRINT_JOURNAL);
  });
  after(() => resources.disposeAsync());

  it('installs the previous release with TLS and an archive, under the level `restricted`', async () => {
    const ca = await createSecrets();
    await type(`git -C '${PROJECT}' archive ${releases()[0]!.commit} config/helm | tar -x`);
    await install();
    expect(await typeInPod(commandsWith('helm install')[1]!)).to.include('shiplog-2');
    release = await Release.open(lab, ca);

    const refusal = await lab.type('kubectl run unrestricted --image=none --dry-run=server').catch(String);
    expect(refusal).to.match(/violates PodSecurity .*restricted/);
    const [forward, ...write] = commandsWith('kubectl port-forward');
    await using _ = await forwardPort(forward!);
    expect(await type(...write)).to.equal('OK');
  });

  it('upgrades the previous release to this checkout', () =>
    release.underWrites(async () => {
      await takeChartOfCheckout();
      const [upgrade, finish] = commandsWith('shiplog upgrade finish');
      await type(upgrade!);
      await typeInPod(finish!);
      const images = await type("kubectl get pods -o jsonpath='{.items[*].spec.containers[0].image}'");
      expect(images.split(' ').map((image) => image.split(':')[1])).to.eql(Array(3).fill(CHECKOUT_TAG));
      await release.untilReady();
      for (const status of await release.statuses()) expect(status.version).to.equal(manifest.version);
    }));

  it("goes on when the primary's pod is deleted, also for a gateway beside an application", async () => {
    const pod = blockWith('kind: Pod')
      .replace('VERSION', CHECKOUT_TAG)
      .replace('[redis, ', '$&--timeout=120s, ');
    writeFileSync(join(lab.home, 'shop.yaml'), pod);
    await type('kubectl apply -f shop.yaml', 'kubectl wait --for=condition=Ready pod/shop --timeout=5m');
    // A forwarded connection reaches the gateway on the pod's loopback, as one of the application does.
    const application = { forward: (port: number) => forwardPort(`kubectl port-forward pod/shop ${port}`) };
    await release.underWrites((primary) =>
      whileCounting(
        application,
        async () => {
          await type(`kubectl delete pod ${primary.name}`);
          expect((await release.untilReady()).name).not.to.equal(primary.name);
        },
        WRITE_INTERVAL_MS,
      ),
    );
    await type('kubectl delete pod shop --now');
  });

  it("adds a read replica, which keeps its role and every write when the primary's pod is deleted", async () => {
    const [upgrade] = commandsWith('shiplog upgrade finish');
    await type(`${upgrade} --set readReplicas=1`);
    await release.underWrites(async (primary) => void (await type(`kubectl delete pod ${primary.name}`)));
    await release.expectAllWritesOnReadReplica();
    await type(`${upgrade} --set readReplicas=0`, 'kubectl delete pvc data-shiplog-read-0');
  });

  it("goes on while the primary's machine is drained, and allows no second drain", () =>
    release.underWrites(async (primary, writer) => {
      const machine = await cluster.machineOf(primary.name);
      const other = cluster.machineBeside(machine);
      const [drain, uncordon] = commandsWith('kubectl drain');
      await type(drain!.replace('MACHINE', machine));
      await writer.untilMoreWrites();
      const secondDrain = type(`${drain!.replace('MACHINE', other)} --timeout=3s`);
      expect(await secondDrain.catch(String)).to.include('disruption budget');
      await type(...[machine, other].map((each) => uncordon!.replace('MACHINE', each)));
    }));

  it("fails over when the primary's machine loses its power, and takes its pod back", async () => {
    const machine = await cluster.machineOf((await release.untilReady()).name);
    await cluster.reachServicesThrough(cluster.machineBeside(machine));
    await release.underWrites(async (primary, writer) => {
      await cluster.guestOf(machine).pullPlug();
      await writer.untilMoreWrites();
      await type(`kubectl wait --for=condition=Ready=false pod/${primary.name} --timeout=5m`);
      await cluster.guestOf(machine).powerOn();
      expect((await release.untilReady()).name).not.to.equal(primary.name);
    });
  });

  it('has the first pod join, and found no cluster, when it has lost its volume', () =>
    release.underWrites(async ({ clusterId }) => {
      const [before] = await release.statuses();
      await type(...commandsWith('delete pvc data-shiplog-0'));
      await release.untilReady();
      const [after] = await release.statuses();
      expect(after!.nodeId).not.to.equal(before!.nodeId);
      expect(after!.clusterId).to.equal(clusterId);
    }));

  it('installs the chart anew, and restores every write from the archive', async () => {
    const { clusterId } = await release.untilReady();
    await waitUntil(async () => {
      const { archive } = await release.untilReady();
      return archive?.isListed === true && archive.ageMs === 0;
    });
    await type('helm uninstall shiplog --cascade foreground --wait');
    await install('--set maintenance=true');
    await type(...commandsWith('shiplog restore'));
    await release.underWrites(async (primary) => void expect(primary.clusterId).not.to.equal(clusterId));
  });

  it('uninstalls, and leaves no claim or Lease', async () => {
    await type('helm uninstall shiplog', ...commandsWith('kubectl delete lease/shiplog'));
    expect(await type('kubectl get pods,pvc,leases -o name')).to.equal('');
  });

  /** Runs commands in one shell, until one fails. */
  function type(...commands: readonly string[]): Promise<string> {
    return lab.type(['set -e', ...commands].join('\n'));
  }

  /** A command in a pod shares one emulated processor with the node, so that node may answer it too late. */
  async function typeInPod(command: string, attemptsLeft = 3): Promise<string> {
    try {
      return await type(command);
    } catch (error) {
      if (attemptsLeft === 1 || !/no (connection|answer) within/.test(String(error))) throw error;
      return typeInPod(command, attemptsLeft - 1);
    }
  }

  /** Runs the manual's `helm install` with its values for production. */
  async function install(flags = ''): Promise<void> {
    writeFileSync(join(lab.home, 'production.yaml'), blockWith('persistence: {'));
    const values = `--values production.yaml --values '${LAB_VALUES}'`;
    await type(`${commandsWith('helm install')[0]} ${values} --timeout 15m ${flags}`);
  }

  async function takeChartOfCheckout(): Promise<void> {
    await type(
      `rm -rf config && mkdir config && cp -r '${PROJECT}/config/helm' config`,
      `sed -i 's/^appVersion: .*/appVersion: ${CHECKOUT_TAG}/' config/helm/shiplog/Chart.yaml`,
    );
  }

  /** Creates the Secrets for `tls` and `archive`. Returns the certificate of the nodes' CA. */
  async function createSecrets(): Promise<string> {
    const ca = new TestCa(lab.home);
    const { dnsNames } = load(blockWith('dnsNames')) as { dnsNames: string[] };
    const names = dnsNames.flatMap((name) => [name, name.replace('shiplog', 'shiplog-read')]);
    const { certFile } = ca.issue('tls', { altNames: names.map((name) => `DNS:${name}`).join() });
    const accessKey = readFileSync(join(lab.home, 'aws-credentials'), 'utf8').match(/(?<== ).+/g)!;
    await type(
      `cp '${certFile}' tls.crt && cp '${ca.certFile}' ca.crt`,
      ...commandsWith('generic shiplog-tls'),
      ...commandsWith('generic shiplog-archive-keys'),
      commandsWith('generic shiplog-bucket')[0]!.replaceAll('…', () => accessKey.shift()!),
    );
    return ca.certificate;
  }

  async function forwardPort(command: string): Promise<AsyncDisposable> {
    const kubectl = await ServerProcess.start({
      command: command.replace(/ &$/, '').split(' '),
      variables: lab.variables,
      onSpawn: (child) => lab.workbench.addProcess(child),
      isReady: (output) => output.includes('Forwarding from'),
    });
    return { [Symbol.asyncDispose]: () => kubectl.kill() };
  }
});
