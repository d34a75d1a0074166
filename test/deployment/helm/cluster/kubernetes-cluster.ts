/**
 * A Kubernetes cluster for tests. The API server and the controllers are the real ones, so admission, RBAC,
 * rolling updates, disruption budgets and endpoints work as in production. `Kubelet` runs the pods.
 *
 * The control plane and each pod have a network namespace, with no route beyond the cluster.
 */
import { type ChildProcess, execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { KubernetesServer } from '../../../support/kubernetes-server.ts';
import type { Requirement } from '../../../support/requires.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { ServerProcess } from '../../../support/server-process.ts';
import { RoutedNetwork } from '../../../faults/torture/rig/routed-network.ts';
import { Workbench } from '../../../faults/torture/rig/workbench.ts';
import { type List, type Pod, pathIn } from './api-objects.ts';
import { Kubelet } from './kubelet.ts';
import type { Image } from './pod-worker.ts';

export const CLUSTER_REQUIREMENTS: readonly Requirement[] = [
  'root',
  'etcd',
  'helm',
  'ip',
  'kube-apiserver',
  'kube-controller-manager',
  'mount',
  'nft',
  'openssl',
];

const CONTROLLERS = [
  'disruption-controller',
  'endpointslice-controller',
  'persistentvolumeclaim-protection-controller',
  'root-ca-certificate-publisher-controller',
  'serviceaccount-controller',
  'statefulset-controller',
];
const WAIT_MS_MAX = 120_000;
const POLL_INTERVAL_MS = 200;

export class KubernetesCluster {
  readonly api: KubernetesServer;
  readonly kubelet: Kubelet;
  readonly #namespace: string;
  readonly #workbench: Workbench;

  private constructor(api: KubernetesServer, kubelet: Kubelet, namespace: string, workbench: Workbench) {
    this.api = api;
    this.kubelet = kubelet;
    this.#namespace = namespace;
    this.#workbench = workbench;
  }

  /** Starts a cluster that runs the pods of one namespace, which enforces the `restricted` level. */
  static async start(namespace: string, image: Image): Promise<KubernetesCluster> {
    const workbench = Workbench.open();
    const onSpawn = (child: ChildProcess): void => workbench.addProcess(child);
    let api: KubernetesServer | undefined;
    try {
      const network = await RoutedNetwork.open(workbench, new SeededRandom(process.pid));
      const { address, launcher } = await network.addMachine();
      api = await KubernetesServer.start({ host: address, launcher, onSpawn });
      const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
      await api.request('POST', '/api/v1/namespaces', { metadata: { name: namespace, labels } });
      await ServerProcess.start({
        command: [...launcher, ...controllerManagerCommand(api)],
        onSpawn,
        isReady: () => isPrepared(api!, namespace),
      });
      const kubelet = new Kubelet({ api, image, namespace, network, directory: workbench.directory });
      return new KubernetesCluster(api, kubelet, namespace, workbench);
    } catch (error) {
      await api?.close();
      workbench.close();
      throw error;
    }
  }

  /** Runs helm in the namespace, without any setting of the user, and returns its output. */
  async helm(...args: readonly string[]): Promise<string> {
    const { stdout } = await promisify(execFile)('helm', [...args, `--namespace=${this.#namespace}`], {
      env: {
        PATH: process.env['PATH'],
        HOME: this.#workbench.directory,
        KUBECONFIG: this.api.kubeconfigFile,
      },
    });
    return stdout;
  }

  /** Sends a request for a resource of the namespace, such as `pods/NAME`, as the administrator. */
  request<Answer = unknown>(method: string, resource: string, body?: object): Promise<Answer> {
    return this.api.request<Answer>(method, pathIn(this.#namespace, resource), body);
  }

  async pods(): Promise<readonly Pod[]> {
    return (await this.request<List<Pod>>('GET', 'pods')).items;
  }

  /** Repeats `check` until it no longer throws, and returns its result. A fault of a pod ends the wait. */
  async eventually<Result>(check: () => Result | Promise<Result>): Promise<Result> {
    const deadlineMs = performance.now() + WAIT_MS_MAX;
    for (;;) {
      this.kubelet.throwIfFaulty();
      try {
        return await check();
      } catch (error) {
        if (performance.now() > deadlineMs) throw error;
      }
      await sleep(POLL_INTERVAL_MS);
    }
  }

  /** Returns the namespace's warnings, which say why a pod was not created, and the pods' logs. */
  async describe(): Promise<string> {
    const warnings = await this.request<List<{ message: string }>>(
      'GET',
      'events?fieldSelector=type=Warning',
    );
    return [...warnings.items.map(({ message }) => message), this.kubelet.logs].join('\n');
  }

  async close(): Promise<void> {
    await this.kubelet.close();
    await this.api.close();
    this.#workbench.close();
  }
}

function controllerManagerCommand(api: KubernetesServer): string[] {
  return [
    'kube-controller-manager',
    `--kubeconfig=${api.kubeconfigFile}`,
    `--root-ca-file=${api.caFile}`,
    `--controllers=${CONTROLLERS.join(',')}`,
    '--leader-elect=false',
    '--secure-port=0',
  ];
}

/** The controllers give each namespace these two objects, which its pods need. */
async function isPrepared(api: KubernetesServer, namespace: string): Promise<boolean> {
  await api.request('GET', pathIn(namespace, 'configmaps/kube-root-ca.crt'));
  await api.request('GET', pathIn(namespace, 'serviceaccounts/default'));
  return true;
}
