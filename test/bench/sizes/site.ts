/** A pair with TLS, an archive and a gateway. Its folder can outlive it, for another run on the same data. */
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { Redis } from 'ioredis';
import { type AccessOptions, openAccess } from '../../../lib/client/admin/access.ts';
import { ShiplogClient } from '../../../lib/client/admin/shiplog-client.ts';
import { LAUNCHER } from '../../support/program.ts';
import { BenchProcess } from '../bench-process.ts';
import { NODE_NAMES, type NodeName, initPair, nodeUrl, serveCommand } from '../deployed/pair-folder.ts';
import { diskBytesWritten } from '../process-figures.ts';
import { until } from '../rows/rig.ts';
import { MemoryGroup } from './memory-group.ts';

/** Commands and restored nodes run on the spare machine. */
type Machine = NodeName | 'spare' | 'gateway';

export interface Roles {
  readonly primary: NodeName;
  readonly replica: NodeName;
  readonly epoch: number;
}

export const POLL_MS = 100;
export const WAIT_MS_MAX = 10 * 60_000;

export class Site {
  readonly folder: string;
  readonly #groups = new Map<Machine, MemoryGroup>();
  readonly #processes = new Map<Machine, BenchProcess>();
  readonly #clients = new Map<NodeName, ShiplogClient>();
  readonly #connections: Redis[] = [];
  #isClosed = false;

  constructor(folder: string) {
    this.folder = folder;
  }

  /** @param memoryBytes limits each node and each command. */
  async open(memoryBytes: number | undefined): Promise<void> {
    for (const machine of [...NODE_NAMES, 'spare'] as const) {
      if (memoryBytes !== undefined) this.#groups.set(machine, new MemoryGroup(machine, memoryBytes));
    }
    if (!existsSync(this.folder)) await initPair(this.folder);
    for (const name of NODE_NAMES) {
      const url = nodeUrl(this.folder, name, 'https');
      this.#clients.set(name, new ShiplogClient({ ...openAccess(this.access), url }));
    }
    await this.recover();
    const flags = [...this.urlFlags, ...this.accessFlags('client/write.token')];
    this.start('gateway', [LAUNCHER, 'redis', '--port', '0', '--no-password', ...flags]);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const connection of this.#connections) connection.disconnect();
    await Promise.all([...this.#processes.values()].map((each) => each.stop()));
    for (const group of this.#groups.values()) group.remove();
    this.#groups.clear();
  }

  get access(): AccessOptions {
    const read = (file: string): string => readFileSync(`${this.folder}/${file}`, 'utf8').trim();
    return { token: read('admin.token'), ca: read('ca.pem') };
  }

  get urlFlags(): readonly string[] {
    return ['--url', NODE_NAMES.map((name) => this.client(name).url).join()];
  }

  accessFlags(tokenFile = 'admin.token'): readonly string[] {
    return ['--token-file', `${this.folder}/${tokenFile}`, '--ca-file', `${this.folder}/ca.pem`];
  }

  client(name: NodeName): ShiplogClient {
    return this.#clients.get(name)!;
  }

  process(machine: Machine): BenchProcess {
    return this.#processes.get(machine)!;
  }

  /** Returns undefined if the site's memory is not limited. */
  limitCache(name: NodeName, cacheBytes: number): Disposable | undefined {
    return this.#groups.get(name)?.limitCache(cacheBytes);
  }

  /** Returns what all processes have written to disk. Linux adds the bytes of an ended one to its parent's. */
  bytesWritten(): number {
    const running = [...this.#processes.values()].filter(({ isRunning }) => isRunning);
    return [process, ...running].reduce((sum, { pid }) => sum + diskBytesWritten(pid), 0);
  }

  async connectRedis(db: number): Promise<Redis> {
    const connection = new Redis(await this.process('gateway').readyUrl(), { db, lazyConnect: true });
    this.#connections.push(connection);
    await connection.connect();
    return connection;
  }

  /** Starts the machine's one process, and appends its output to MACHINE.log. */
  start(machine: Machine, command: readonly string[]): BenchProcess {
    if (this.#isClosed) throw new Error('the benchmark was interrupted');
    const started = new BenchProcess(this.#groups.get(machine)?.wrap(command) ?? command, undefined);
    for (const stream of [started.child.stdout!, started.child.stderr!]) {
      stream.on('data', (text: string) => appendFileSync(`${this.folder}/${machine}.log`, text));
    }
    this.#processes.set(machine, started);
    return started;
  }

  async startNode(name: NodeName): Promise<void> {
    const createsCluster = name === 'a' && !existsSync(`${this.folder}/b/data`);
    const follow = createsCluster ? [] : ['--follow', this.client(otherThan(name)).url];
    await this.start(name, [...serveCommand(this.folder, name, 'https'), ...follow]).readyUrl();
  }

  /** Runs `shiplog` with `--json`, and returns what it prints. */
  async run<Result>(
    args: readonly string[],
    machine: Machine = 'spare',
    acceptedCodes: readonly (number | null)[] = [0],
  ): Promise<Result> {
    const command = this.start(machine, [LAUNCHER, ...args, '--json']);
    if (!acceptedCodes.includes(await command.exited)) {
      throw new Error(`shiplog ${args[0]} ended with ${command.ending}: ${command.output}`);
    }
    return JSON.parse(command.stdout) as Result;
  }

  /** Starts the nodes that are down, and waits until the replica is in step and could take over. */
  async recover(): Promise<Roles> {
    const down = NODE_NAMES.filter((name) => !this.#processes.get(name)?.isRunning);
    await Promise.all(down.map((name) => this.startNode(name)));
    let roles: Roles | undefined;
    const isHealthy = async (): Promise<boolean> => {
      roles = await this.#rolesIfHealthy();
      return roles !== undefined;
    };
    await until(isHealthy, POLL_MS, 'the pair has no replica that could take over', WAIT_MS_MAX);
    return roles!;
  }

  async #rolesIfHealthy(): Promise<Roles | undefined> {
    for (const primary of NODE_NAMES) {
      const replica = otherThan(primary);
      const { role, failover, epoch } = await this.client(primary).status();
      if (role !== 'primary' || !failover?.isPossible) continue;
      if ((await this.client(replica).status()).inStep) return { primary, replica, epoch: epoch!.number };
    }
    return undefined;
  }
}

function otherThan(name: NodeName): NodeName {
  return name === 'a' ? 'b' : 'a';
}
