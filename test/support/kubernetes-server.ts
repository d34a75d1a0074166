/**
 * A real API server of Kubernetes for tests, with role-based access control and without nodes. Call
 * `requires(this, 'kube-apiserver', 'etcd', 'openssl')` first.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RealTransport } from '../../lib/env/network/real-transport.ts';
import { NO_TLS } from '../../lib/env/network/tls-credentials.ts';
import { jsonOf, requestWhole } from '../../lib/env/network/whole-response.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { EtcdServer } from './etcd-server.ts';
import { freePort } from './free-port.ts';
import { ServerProcess, type ServerProcessOptions } from './server-process.ts';
import { TestCa } from './test-ca.ts';

export const SERVICE_NETWORK = '10.96.0.0/24';

/** The Service `kubernetes` gets the first address. */
const API_SERVICE_ADDRESS = '10.96.0.1';
const ADMIN_TOKEN = 'test-admin-token';

export interface KubernetesServerOptions {
  /** The IPv4 address on which the API server listens. Default: 127.0.0.1. */
  readonly host?: string;
  /** A prefix for the servers' commands, such as one that enters a network namespace. */
  readonly launcher?: readonly string[];
  /** More flags for the API server. They override the usual ones. */
  readonly flags?: readonly string[];
  /** See `ServerProcessOptions`. */
  readonly onSpawn?: ServerProcessOptions['onSpawn'];
}

export class KubernetesServer {
  readonly caFile: string;
  /** With this file, a program such as helm acts as the administrator. */
  readonly kubeconfigFile: string;
  /** The variables that Kubernetes would set in a pod. */
  readonly variables: Readonly<Record<string, string>>;
  readonly origin: string;
  readonly #directory: string;
  readonly #etcd: EtcdServer;
  readonly #transport: RealTransport;
  #process: ServerProcess | undefined;

  private constructor(host: string, port: number, directory: string, etcd: EtcdServer, ca: TestCa) {
    this.caFile = ca.certFile;
    this.kubeconfigFile = join(directory, 'kubeconfig');
    this.variables = { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: String(port) };
    this.origin = `https://${host}:${port}`;
    this.#directory = directory;
    this.#etcd = etcd;
    const tls = { ...NO_TLS, serverCas: ca.certificate };
    this.#transport = new RealTransport({ clock: new RealClock(), tls: () => tls });
  }

  static async start(options: KubernetesServerOptions = {}): Promise<KubernetesServer> {
    const { host = '127.0.0.1', launcher = [], flags = [], onSpawn } = options;
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-kubernetes-'));
    const ca = new TestCa(directory);
    const { certFile, keyFile } = ca.issue('api-server', {
      altNames: `IP:${host},IP:${API_SERVICE_ADDRESS}`,
    });
    await writeFile(`${directory}/tokens.csv`, `${ADMIN_TOKEN},admin,admin,system:masters\n`);
    const port = await freePort();
    const etcd = await EtcdServer.start({ launcher, onSpawn });
    const server = new KubernetesServer(host, port, directory, etcd, ca);
    try {
      await server.#writeKubeconfig();
      server.#process = await ServerProcess.start({
        command: [
          ...launcher,
          'kube-apiserver',
          `--etcd-servers=${etcd.url}`,
          `--bind-address=${host}`,
          `--advertise-address=${host}`,
          `--secure-port=${port}`,
          '--endpoint-reconciler-type=none',
          `--service-cluster-ip-range=${SERVICE_NETWORK}`,
          `--tls-cert-file=${certFile}`,
          `--tls-private-key-file=${keyFile}`,
          `--token-auth-file=${directory}/tokens.csv`,
          '--authorization-mode=RBAC',
          `--service-account-issuer=${server.origin}`,
          `--service-account-key-file=${certFile}`,
          `--service-account-signing-key-file=${keyFile}`,
          // Without these parts, the server starts sooner.
          '--enable-priority-and-fairness=false',
          '--watch-cache=false',
          ...flags,
        ],
        onSpawn,
        isReady: async () => (await server.request('GET', '/api/v1/namespaces/default')) !== undefined,
      });
    } catch (error) {
      await server.close();
      throw error;
    }
    return server;
  }

  /** Sends a request as an administrator, and returns the JSON of a successful response. */
  async request<Answer = unknown>(method: string, target: string, body?: object): Promise<Answer> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const response = await requestWhole(this.#transport, this.origin, {
      method,
      target,
      headers: { authorization: `Bearer ${ADMIN_TOKEN}`, 'content-type': type },
      ...(body !== undefined && { body: Buffer.from(JSON.stringify(body)) }),
    });
    if (response.status >= 300) throw new Error(`${method} ${target}: ${response.body.toString()}`);
    return jsonOf(response) as Answer;
  }

  /** Creates a service account in the namespace `default` with a role of these rules. Returns its token. */
  async addServiceAccount(name: string, rules: readonly object[]): Promise<string> {
    const metadata = { name };
    const accounts = '/api/v1/namespaces/default/serviceaccounts';
    const rbac = '/apis/rbac.authorization.k8s.io/v1/namespaces/default';
    await this.request('POST', accounts, { metadata });
    await this.request('POST', `${rbac}/roles`, { metadata, rules });
    await this.request('POST', `${rbac}/rolebindings`, {
      metadata,
      roleRef: { kind: 'Role', name },
      subjects: [{ kind: 'ServiceAccount', name }],
    });
    const answer = await this.request<{ status: { token: string } }>('POST', `${accounts}/${name}/token`, {});
    return answer.status.token;
  }

  async close(): Promise<void> {
    await this.#transport.close();
    await this.#process?.kill();
    await this.#etcd.close();
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #writeKubeconfig(): Promise<void> {
    const kubeconfig = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'test', cluster: { server: this.origin, 'certificate-authority': this.caFile } }],
      users: [{ name: 'admin', user: { token: ADMIN_TOKEN } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'admin' } }],
      'current-context': 'test',
    };
    await writeFile(this.kubeconfigFile, JSON.stringify(kubeconfig), { mode: 0o600 });
  }
}
