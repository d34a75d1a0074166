/** Runs the container of one pod, probes it, and reports the pod's status to the API server. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { KubernetesServer } from '../../../support/kubernetes-server.ts';
import type { Machine } from '../../../faults/torture/rig/routed-network.ts';
import { type Container, type Pod, pathIn, unsupported } from './api-objects.ts';
import { ContainerProcess, type Mount } from './container-process.ts';
import { type ProbeTarget, verdictsOf } from './probe.ts';
import { expand, variablesOf } from './pod-variables.ts';
import { PodVolumes } from './pod-volumes.ts';

/** Every container runs this, whatever image its pod names. */
export interface Image {
  readonly entryPoint: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  readonly mounts: readonly Mount[];
}

export interface PodWorkerOptions {
  readonly api: KubernetesServer;
  readonly image: Image;
  /** All pods keep their roots and volumes under this directory. */
  readonly directory: string;
  /** The pod's network namespace. */
  readonly machine: Machine;
  /** Hears what a real kubelet would answer with a restart or a kill. */
  readonly onFault: (error: unknown) => void;
}

export class PodWorker {
  readonly pod: Pod;
  /** The output of all containers that the pod has had. */
  log = '';
  readonly #options: PodWorkerOptions;
  readonly #container: Container;
  readonly #root: string;
  #process: ContainerProcess | undefined;
  /** This is aborted as soon as the process is meant to end. */
  #running = new AbortController();
  #isReady: boolean | undefined;

  constructor(pod: Pod, options: PodWorkerOptions) {
    if (pod.spec.containers.length > 1 || pod.spec.initContainers) unsupported('several containers in a pod');
    this.pod = pod;
    this.#options = options;
    this.#container = pod.spec.containers[0]!;
    this.#root = join(options.directory, 'roots', pod.metadata.uid);
    mkdirSync(join(this.#root, 'etc'), { recursive: true });
    writeFileSync(join(this.#root, 'etc/nsswitch.conf'), 'hosts: files\n');
  }

  /** Replaces the pod's /etc/hosts, which is its only source of names. */
  setHosts(text: string): void {
    const file = join(this.#root, 'etc/hosts');
    writeFileSync(`${file}.new`, text);
    renameSync(`${file}.new`, file);
  }

  /** Starts the container. After `crash`, it starts a new one with the same address and volumes. */
  async start(): Promise<void> {
    await this.#report(false);
    this.#running = new AbortController();
    const { signal } = this.#running;
    this.#process = await this.#spawn();
    void this.#process.exited.then((code) => {
      if (!signal.aborted) this.#options.onFault(this.#fault(`exited by itself with ${code}`));
    });
    const target = { address: this.#options.machine.address, container: this.#container, signal };
    this.#probe(target).catch((error: unknown) => {
      if (!signal.aborted) this.#options.onFault(error);
    });
  }

  /** Kills the container without warning, and reports that. It stays down until `start` is called. */
  async crash(): Promise<void> {
    await this.kill();
    await this.#report(false);
  }

  async kill(): Promise<void> {
    this.#running.abort();
    this.#process?.signal('SIGKILL');
    await this.#process?.exited;
  }

  /** Runs the preStop hook, sends SIGTERM, and takes the pod's address away. */
  async terminate(gracePeriodSeconds: number): Promise<void> {
    this.#running.abort();
    const process = this.#process!;
    const deadline = setTimeout(() => process.signal('SIGKILL'), gracePeriodSeconds * 1_000);
    const preStop = this.#container.lifecycle?.preStop;
    if (preStop) await sleep((preStop.sleep ?? unsupported('hooks other than sleep')).seconds * 1_000);
    process.signal('SIGTERM');
    const code = await process.exited;
    clearTimeout(deadline);
    if (code !== 0) throw this.#fault(`did not stop cleanly within its grace period (exit code ${code})`);

    const [program, ...args] = this.#options.machine.launcher;
    execFileSync(program!, [...args, 'ip', '-4', 'address', 'flush', 'scope', 'global']);
  }

  async #spawn(): Promise<ContainerProcess> {
    const { api, image, machine } = this.#options;
    const { metadata, spec } = this.pod;
    const { command, args = [], securityContext } = this.#container;
    const { runAsUser, runAsGroup = 0, fsGroup } = { ...spec.securityContext, ...securityContext };
    const variables = variablesOf(api, this.pod, this.#container);
    return new ContainerProcess({
      root: this.#root,
      isRootReadOnly: securityContext?.readOnlyRootFilesystem ?? false,
      mounts: [...image.mounts, ...(await this.#mountVolumes())],
      launcher: machine.launcher,
      hostname: spec.hostname ?? metadata.name,
      user: runAsUser ?? unsupported('pods without runAsUser'),
      groups: [runAsGroup, fsGroup ?? runAsGroup],
      command: [...(command ?? image.entryPoint), ...args].map((word) => expand(word, variables)),
      variables: { ...image.variables, ...variables },
      onOutput: (text) => (this.log += text),
    });
  }

  async #mountVolumes(): Promise<Mount[]> {
    const volumes = new PodVolumes(this.#options.api, this.pod, join(this.#options.directory, 'volumes'));
    const mounts: Mount[] = [];
    for (const { name, mountPath, subPath, readOnly = false } of this.#container.volumeMounts ?? []) {
      if (subPath !== undefined) unsupported('subPath');
      mounts.push({ source: await volumes.prepare(name), target: mountPath, isReadOnly: readOnly });
    }
    return mounts;
  }

  /** The other probes begin when the startup probe has succeeded. */
  async #probe(target: ProbeTarget): Promise<void> {
    const { startupProbe } = this.#container;
    if (startupProbe !== undefined) {
      const verdict = await verdictsOf(startupProbe, target).next();
      if (verdict.value !== true) throw this.#fault('failed its startup probe');
    }
    await Promise.all([this.#probeLiveness(target), this.#probeReadiness(target)]);
  }

  async #probeLiveness(target: ProbeTarget): Promise<void> {
    const { livenessProbe } = this.#container;
    if (livenessProbe === undefined) return;
    for await (const isAlive of verdictsOf(livenessProbe, target)) {
      if (!isAlive) throw this.#fault('failed its liveness probe');
    }
  }

  async #probeReadiness(target: ProbeTarget): Promise<void> {
    const { readinessProbe } = this.#container;
    if (readinessProbe === undefined) return this.#report(true);
    for await (const isReady of verdictsOf(readinessProbe, target)) await this.#report(isReady);
  }

  async #report(isReady: boolean): Promise<void> {
    if (isReady === this.#isReady) return;
    this.#isReady = isReady;
    const { api, machine } = this.#options;
    const { namespace, name } = this.pod.metadata;
    const ready = { type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime: new Date() };
    await api.request('PATCH', pathIn(namespace, `pods/${name}/status`), {
      status: {
        phase: 'Running',
        podIP: machine.address,
        podIPs: [{ ip: machine.address }],
        conditions: [ready],
      },
    });
  }

  #fault(what: string): Error {
    return new Error(`the container of ${this.pod.metadata.name} ${what}`);
  }
}
