/** Makes a directory for each volume of a pod, and fills it from the objects in the API server. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { KubernetesServer } from '../../../support/kubernetes-server.ts';
import {
  type KeySelection,
  type KeyValues,
  type Metadata,
  type Pod,
  type Projection,
  type Volume,
  pathIn,
  unsupported,
} from './api-objects.ts';
import { fieldOf } from './pod-variables.ts';

type File = readonly [path: string, content: string | Buffer];

export class PodVolumes {
  readonly #api: KubernetesServer;
  readonly #pod: Pod;
  readonly #directory: string;

  /** All pods share `directory`, so that a new pod finds the files of its claim. */
  constructor(api: KubernetesServer, pod: Pod, directory: string) {
    this.#api = api;
    this.#pod = pod;
    this.#directory = directory;
  }

  /** Returns the directory of the volume with this name. */
  async prepare(name: string): Promise<string> {
    const volume = this.#pod.spec.volumes!.find((each) => each.name === name)!;
    const directory = join(this.#directory, await this.#identityOf(volume));
    mkdirSync(directory, { recursive: true });
    const isWritable = volume.persistentVolumeClaim !== undefined || volume.emptyDir !== undefined;
    if (!isWritable) await this.#project(volume, directory);
    this.#applyFsGroup(directory, isWritable ? 'ug+rwX' : 'ug+rX');
    return directory;
  }

  /** A claim's files last as long as the claim, and all others as long as the pod. */
  async #identityOf({ name, persistentVolumeClaim: claim }: Volume): Promise<string> {
    if (claim === undefined) return `${this.#pod.metadata.uid}-${name}`;
    return (await this.#get<{ metadata: Metadata }>(`persistentvolumeclaims/${claim.claimName}`)).metadata
      .uid;
  }

  async #project({ name, configMap, secret, projected }: Volume, directory: string): Promise<void> {
    const { defaultMode } = configMap ?? secret ?? projected ?? unsupported(`the type of the volume ${name}`);
    const sources = projected?.sources ?? [
      secret === undefined ? { configMap: configMap! } : { secret: { ...secret, name: secret.secretName } },
    ];
    for (const source of sources) {
      for (const [path, content] of await this.#filesOf(source)) {
        mkdirSync(dirname(join(directory, path)), { recursive: true });
        writeFileSync(join(directory, path), content, { mode: defaultMode });
      }
    }
  }

  async #filesOf({ configMap, secret, serviceAccountToken, downwardAPI }: Projection): Promise<File[]> {
    if (configMap !== undefined) return this.#keysOf(`configmaps/${configMap.name}`, configMap, 'utf8');
    if (secret !== undefined) return this.#keysOf(`secrets/${secret.name}`, secret, 'base64');
    if (serviceAccountToken !== undefined) {
      return [[serviceAccountToken.path, await this.#requestToken(serviceAccountToken.expirationSeconds)]];
    }
    const { items } = downwardAPI ?? unsupported('this source of a projected volume');
    return items.map(({ path, fieldRef }) => [path, fieldOf(this.#pod, fieldRef)]);
  }

  async #keysOf(resource: string, { items }: KeySelection, encoding: BufferEncoding): Promise<File[]> {
    const { data } = await this.#get<KeyValues>(resource);
    const selected = items ?? Object.keys(data).map((key) => ({ key, path: key }));
    return selected.map(({ key, path }) => {
      if (data[key] === undefined) throw new Error(`${resource} has no key ${key}`);
      return [path, Buffer.from(data[key], encoding)];
    });
  }

  /** The token is valid only as long as the pod exists. */
  async #requestToken(expirationSeconds: number): Promise<string> {
    const { name, namespace, uid } = this.#pod.metadata;
    const { status } = await this.#api.request<{ status: { token: string } }>(
      'POST',
      pathIn(namespace, `serviceaccounts/${this.#pod.spec.serviceAccountName}/token`),
      { spec: { expirationSeconds, boundObjectRef: { apiVersion: 'v1', kind: 'Pod', name, uid } } },
    );
    return status.token;
  }

  /** A volume belongs to root. Only the pod's `fsGroup` gives the container's user access to it. */
  #applyFsGroup(directory: string, permissions: string): void {
    const { fsGroup, fsGroupChangePolicy } = this.#pod.spec.securityContext;
    if (fsGroup === undefined) return;
    if (fsGroupChangePolicy === 'OnRootMismatch' && statSync(directory).gid === fsGroup) return;
    execFileSync('chgrp', ['-R', String(fsGroup), directory]);
    execFileSync('chmod', ['-R', permissions, directory]);
    execFileSync('chmod', ['g+s', directory]);
  }

  #get<Answer>(resource: string): Promise<Answer> {
    return this.#api.request<Answer>('GET', pathIn(this.#pod.metadata.namespace, resource));
  }
}
