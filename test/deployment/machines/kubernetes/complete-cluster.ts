/**
 * A complete Kubernetes cluster in a lab. Each guest runs a kubelet, kube-proxy and containerd, and has local
 * volumes. The control plane and CoreDNS run on the workstation, where they cost little.
 *
 * The workstation resolves names as a pod in the namespace `default` does, and reaches pods and Services.
 */
import { writeFileSync } from 'node:fs';
import type { ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { WORKSTATION_ADDRESS } from '../../../integration/init/lan.ts';
import { KubernetesServer, SERVICE_NETWORK } from '../../../support/kubernetes-server.ts';
import { ServerProcess } from '../../../support/server-process.ts';
import { kubernetesDisk, kubernetesPrograms } from '../images/images.ts';
import type { Guest } from '../rig/guest.ts';
import type { Lab } from '../rig/lab.ts';
import { waitUntil } from '../rig/wait-until.ts';

const MACHINES = [1, 2, 3];
/** join.sh makes their directories. A volume serves only one claim. */
const VOLUMES = [1, 2, 3];

export class CompleteCluster {
  readonly #lab: Lab;
  readonly #api: KubernetesServer;
  /** The guests, by the names of their Node objects. */
  readonly #guests = new Map<string, Guest>();

  private constructor(lab: Lab, api: KubernetesServer) {
    this.#lab = lab;
    this.#api = api;
  }

  /** Afterwards the operator has `kubectl` and `helm`, and the namespace `default` enforces `restricted`. */
  static async start(lab: Lab, resources: AsyncDisposableStack): Promise<CompleteCluster> {
    const path = `${await kubernetesPrograms()}/bin:${lab.variables['PATH']}`;
    const launcher = ['env', `PATH=${path}`];
    const onSpawn = (child: ChildProcess): void => lab.workbench.addProcess(child);
    const flags = ['--endpoint-reconciler-type=lease', '--kubelet-preferred-address-types=InternalIP'];
    const api = await KubernetesServer.start({ host: WORKSTATION_ADDRESS, launcher, flags, onSpawn });
    resources.defer(() => api.close());
    Object.assign(lab.variables, { PATH: path, KUBECONFIG: api.kubeconfigFile });

    const cluster = new CompleteCluster(lab, api);
    for (const command of cluster.#configureServers()) {
      await ServerProcess.start({ command: [...launcher, ...command], onSpawn, isReady: () => true });
    }
    await cluster.#useClusterDns(resources);
    await lab.type(`set -e
      kubectl config view --flatten >kubeconfig
      kubectl label namespace default pod-security.kubernetes.io/enforce=restricted`);
    await cluster.#createStorageClass();
    await Promise.all(MACHINES.map((number) => cluster.#addMachine(number)));
    await cluster.reachServicesThrough('machine1');
    return cluster;
  }

  guestOf(machine: string): Guest {
    return this.#guests.get(machine)!;
  }

  machineOf(pod: string): Promise<string> {
    return this.#lab.type(`kubectl get pod ${pod} -o jsonpath={.spec.nodeName}`);
  }

  machineBeside(machine: string): string {
    return this.#guests.keys().find((name) => name !== machine)!;
  }

  /** Lets the rules of that machine's kube-proxy route the workstation's connections to Services. */
  async reachServicesThrough(machine: string): Promise<void> {
    await this.#lab.type(`ip route replace ${SERVICE_NETWORK} via ${this.guestOf(machine).address}`);
  }

  /** Returns the commands of the servers that run beside the API server. */
  #configureServers(): readonly (readonly string[])[] {
    const { kubeconfigFile, caFile } = this.#api;
    const corefile = this.#lab.workbench.path('Corefile');
    // Names are cached as long as in a cluster of kubeadm.
    writeFileSync(
      corefile,
      `cluster.local {
        bind ${WORKSTATION_ADDRESS}
        kubernetes {
          kubeconfig ${kubeconfigFile} test
          ttl 30
        }
        cache 30
      }`,
    );
    const flags = [`--kubeconfig=${kubeconfigFile}`, '--leader-elect=false', '--secure-port=0'];
    return [
      ['kube-controller-manager', ...flags, `--root-ca-file=${caFile}`],
      ['kube-scheduler', ...flags],
      ['coredns', '-conf', corefile],
    ];
  }

  /** main.ts has given this process a mount namespace of its own. */
  async #useClusterDns(resources: AsyncDisposableStack): Promise<void> {
    const file = this.#lab.workbench.path('resolv.conf');
    writeFileSync(file, `nameserver ${WORKSTATION_ADDRESS}\nsearch default.svc.cluster.local\n`);
    await this.#lab.type(`mount --bind '${file}' /etc/resolv.conf`);
    resources.defer(async () => void (await this.#lab.type('umount /etc/resolv.conf')));
  }

  async #createStorageClass(): Promise<void> {
    await this.#api.request('POST', '/apis/storage.k8s.io/v1/storageclasses', {
      metadata: { name: 'local', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
      provisioner: 'kubernetes.io/no-provisioner',
      volumeBindingMode: 'WaitForFirstConsumer',
    });
  }

  async #addMachine(number: number): Promise<void> {
    const name = `machine${number}`;
    const dataImage = join(await kubernetesDisk(), 'disk.img');
    const guest = await this.#lab.addGuest(`10.0.0.${number}`, { dataImage });
    this.#guests.set(name, guest);
    await guest.receive('kubeconfig');
    await guest.receive(join(import.meta.dirname, 'join.sh'));
    await guest.run(`sh join.sh ${number} ${MACHINES.length}`);
    await this.#lab.type(`ip route add 10.244.${number}.0/24 via ${guest.address}`);

    const onMachine = { key: 'kubernetes.io/hostname', operator: 'In', values: [name] };
    for (const volume of VOLUMES) {
      await this.#api.request('POST', '/api/v1/persistentvolumes', {
        metadata: { name: `${name}-${volume}` },
        spec: {
          storageClassName: 'local',
          capacity: { storage: '50Gi' },
          accessModes: ['ReadWriteOnce'],
          local: { path: `/var/lib/shiplog/volumes/${volume}` },
          nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [onMachine] }] } },
        },
      });
    }
    await waitUntil(() => this.#lab.type(`kubectl wait --for=condition=Ready node/${name}`).then(() => true));
  }
}
