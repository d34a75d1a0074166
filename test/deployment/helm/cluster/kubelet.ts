/**
 * A stand-in for the scheduler and the kubelet of a cluster with one machine. It runs the pods of one
 * namespace as processes, and learns all about them from the API server.
 *
 * It pulls no image, and applies no resource limit or seccomp profile. It restarts no container: if one exits
 * by itself or fails a probe, that is a fault, and `throwIfFaulty` reports it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RoutedNetwork } from '../../../faults/torture/rig/routed-network.ts';
import { type EndpointSlice, type List, type Pod, pathIn } from './api-objects.ts';
import { PodWorker, type PodWorkerOptions } from './pod-worker.ts';
import { backendsOf, hostsOf } from './service-endpoints.ts';

const NODE_NAME = 'machine';
const SYNC_INTERVAL_MS = 250;
const LOG_LENGTH_MAX = 3_000;

export interface KubeletOptions extends Pick<PodWorkerOptions, 'api' | 'image' | 'directory'> {
  readonly namespace: string;
  readonly network: RoutedNetwork;
}

export class Kubelet {
  readonly #options: KubeletOptions;
  /** Both maps have the pod's uid as their key, and keep the pods that are gone. */
  readonly #workers = new Map<string, PodWorker>();
  readonly #removals = new Map<string, Promise<void>>();
  readonly #faults: unknown[] = [];
  readonly #onFault = (error: unknown): void => void this.#faults.push(error);
  readonly #syncing: Promise<void>;
  #slices: readonly EndpointSlice[] = [];
  #hosts = hostsOf([]);
  #isClosed = false;

  constructor(options: KubeletOptions) {
    this.#options = options;
    this.#syncing = this.#run().catch(this.#onFault);
  }

  /** The end of each pod's log, for the report of a failed test. */
  get logs(): string {
    return [...this.#workers.values()]
      .map(({ pod, log }) => `--- ${pod.metadata.name} ${pod.metadata.uid}\n${log.slice(-LOG_LENGTH_MAX)}`)
      .join('\n');
  }

  workerOf(pod: Pod): PodWorker {
    return this.#workers.get(pod.metadata.uid)!;
  }

  /** Returns the Service's backends as of the last sync. Like kube-proxy, this trails the API server. */
  backendsOf(service: string): string[] {
    return backendsOf(this.#slices, service);
  }

  throwIfFaulty(): void {
    if (this.#faults.length > 0) throw this.#faults[0];
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#syncing;
    await Promise.all([...this.#workers.values()].map((worker) => worker.kill()));
    await Promise.all(this.#removals.values());
  }

  async #run(): Promise<void> {
    await this.#options.api.request('POST', '/api/v1/nodes', { metadata: { name: NODE_NAME } });
    while (!this.#isClosed) {
      await this.#syncPods();
      await this.#syncEndpoints();
      await sleep(SYNC_INTERVAL_MS);
    }
  }

  async #syncPods(): Promise<void> {
    const { api, namespace } = this.#options;
    for (const pod of (await api.request<List<Pod>>('GET', pathIn(namespace, 'pods'))).items) {
      const { uid, deletionTimestamp } = pod.metadata;
      if (!this.#workers.has(uid)) await this.#add(pod);
      if (deletionTimestamp !== undefined && !this.#removals.has(uid)) {
        this.#removals.set(uid, this.#remove(pod).catch(this.#onFault));
      }
    }
  }

  /** Each pod gets a new address, also if it replaces one of the same name. */
  async #add(pod: Pod): Promise<void> {
    const { api, namespace, network } = this.#options;
    const { name, uid } = pod.metadata;
    const binding = { metadata: { name }, target: { name: NODE_NAME } };
    await api.request('POST', pathIn(namespace, `pods/${name}/binding`), binding);
    const machine = await network.addMachine();
    const worker = new PodWorker(pod, { ...this.#options, machine, onFault: this.#onFault });
    this.#workers.set(uid, worker);
    worker.setHosts(this.#hosts);
    await worker.start();
  }

  async #remove(pod: Pod): Promise<void> {
    const { api, namespace } = this.#options;
    const { name, uid, deletionGracePeriodSeconds = 0 } = pod.metadata;
    await this.workerOf(pod).terminate(deletionGracePeriodSeconds);
    const atOnce = { gracePeriodSeconds: 0, preconditions: { uid } };
    await api.request('DELETE', pathIn(namespace, `pods/${name}`), atOnce);
  }

  async #syncEndpoints(): Promise<void> {
    const { api, namespace } = this.#options;
    const path = `/apis/discovery.k8s.io/v1/namespaces/${namespace}/endpointslices`;
    this.#slices = (await api.request<List<EndpointSlice>>('GET', path)).items;
    const hosts = hostsOf(this.#slices);
    if (hosts === this.#hosts) return;
    this.#hosts = hosts;
    for (const worker of this.#workers.values()) worker.setHosts(hosts);
  }
}
