/** A real etcd for tests. Call `requires(this, 'etcd')` first. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from './free-port.ts';
import { ServerProcess, type ServerProcessOptions } from './server-process.ts';

export interface EtcdServerOptions {
  /** The IPv4 address on which etcd takes clients. Default: 127.0.0.1. */
  readonly host?: string;
  /** Default: a free port. */
  readonly port?: number;
  /** A prefix for etcd's command, such as one that enters a network namespace. It must `exec` the command. */
  readonly launcher?: readonly string[];
  /** Where etcd keeps its data. Default: a new temporary directory. */
  readonly directory?: string;
  /** See `ServerProcessOptions`. */
  readonly onSpawn?: ServerProcessOptions['onSpawn'];
  /** With these files etcd speaks HTTPS, and demands a client certificate from the CA. */
  readonly tls?: { readonly certFile: string; readonly keyFile: string; readonly caFile: string };
}

/** etcd logs this once it has joined a quorum and serves its client port. */
const READY = /serving (insecure )?client requests on|serving client traffic/;

export class EtcdServer {
  /** The host and port for clients. */
  readonly address: string;
  readonly url: string;
  readonly #directory: string;
  readonly #command: readonly string[];
  readonly #onSpawn: ServerProcessOptions['onSpawn'];
  #process: ServerProcess | undefined;

  private constructor(options: EtcdServerOptions, directory: string, peerFlags: readonly string[]) {
    const { host = '127.0.0.1', port, launcher = [], tls } = options;
    this.address = `${host}:${port}`;
    this.url = `${tls === undefined ? 'http' : 'https'}://${this.address}`;
    this.#directory = directory;
    this.#onSpawn = options.onSpawn;
    this.#command = [
      ...launcher,
      'etcd',
      `--data-dir=${directory}/data`,
      `--listen-client-urls=${this.url}`,
      `--advertise-client-urls=${this.url}`,
      '--bcrypt-cost=4',
      ...peerFlags,
      ...(tls === undefined
        ? []
        : [
            `--cert-file=${tls.certFile}`,
            `--key-file=${tls.keyFile}`,
            `--trusted-ca-file=${tls.caFile}`,
            '--client-cert-auth',
          ]),
    ];
  }

  /** Starts an etcd of one member, and resolves when it serves clients. */
  static async start(options: EtcdServerOptions = {}): Promise<EtcdServer> {
    return (await EtcdServer.startCluster([options]))[0]!;
  }

  /** Starts the members of one etcd cluster. They reach each other over loopback. */
  static async startCluster(members: readonly EtcdServerOptions[]): Promise<readonly EtcdServer[]> {
    const peerUrls: string[] = [];
    while (peerUrls.length < members.length) peerUrls.push(`http://127.0.0.1:${await freePort()}`);
    const servers: EtcdServer[] = [];
    for (const [index, options] of members.entries()) {
      const peerFlags = [
        `--name=member-${index}`,
        `--listen-peer-urls=${peerUrls[index]}`,
        `--initial-advertise-peer-urls=${peerUrls[index]}`,
        `--initial-cluster=${peerUrls.map((url, each) => `member-${each}=${url}`).join(',')}`,
      ];
      const directory = options.directory ?? (await mkdtemp(join(tmpdir(), 'shiplog-etcd-')));
      servers.push(
        new EtcdServer({ ...options, port: options.port ?? (await freePort()) }, directory, peerFlags),
      );
    }
    const starts = await Promise.allSettled(servers.map((server) => server.restart()));
    const failure = starts.find((start) => start.status === 'rejected');
    if (failure === undefined) return servers;
    await Promise.all(servers.map((server) => server.close()));
    throw failure.reason;
  }

  /** Returns the value for `--arbiter`. */
  arbiterUrl(key = 'shiplog'): string {
    return `${this.url.startsWith('https') ? 'etcd+https' : 'etcd'}://${this.address}/${key}`;
  }

  freeze(): void {
    this.#process?.freeze();
  }

  thaw(): void {
    this.#process?.thaw();
  }

  /** Kills etcd and keeps its data. */
  async kill(): Promise<void> {
    await this.#process?.kill();
  }

  /** Starts etcd again on its data. If it still runs, it is killed first. */
  async restart(): Promise<void> {
    await this.kill();
    this.#process = await ServerProcess.start({
      command: this.#command,
      onSpawn: this.#onSpawn,
      isReady: (output) => READY.test(output),
    });
  }

  /** Starts etcd again without its data. */
  async wipe(): Promise<void> {
    await this.kill();
    await rm(`${this.#directory}/data`, { recursive: true });
    await this.restart();
  }

  /** Kills etcd and removes its data. */
  async close(): Promise<void> {
    await this.kill();
    await rm(this.#directory, { recursive: true, force: true });
  }
}
