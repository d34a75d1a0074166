/** Debian's haproxy with a shipped configuration, on free ports of the loopback. */
import { readFileSync, writeFileSync } from 'node:fs';
import { type Socket, connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { TestProcess } from '../../support/test-process.ts';

export const CONFIG = join(import.meta.dirname, '../../../config/haproxy.cfg');
/** Debian keeps it in sbin, which is not on every user's PATH. */
export const HAPROXY_ENVIRONMENT = { ...process.env, PATH: `${process.env['PATH'] ?? ''}:/usr/sbin` };

/** As in the shipped file. */
const FRONT = '127.0.0.1:4400';
const NODES = ['127.0.0.1:4455', '127.0.0.1:4466'] as const;

const READY_WITHIN_MS = 30_000;

export interface HaproxyOptions {
  readonly directory: string;
  readonly port: number;
  /** In the order of the file: node1, node2. */
  readonly nodePorts: readonly [number, number];
  /** Of nodes with certificates: their name there, and who signed them. */
  readonly tls?: { readonly name: string; readonly caFile: string };
}

export interface LaunchOptions {
  readonly directory: string;
  /** The text of the configuration. */
  readonly config: string;
  /** The port that `url` names. */
  readonly port: number;
  /** The proxy is ready when exactly one server is up in each of these backends. */
  readonly backends: readonly string[];
}

/** What one server of a backend did so far. */
export interface ServerCounts {
  readonly isUp: boolean;
  readonly succeeded: number;
  /** Requests that it has not answered yet. */
  readonly underWay: number;
}

export class HaproxyProcess {
  readonly url: string;
  readonly #process: TestProcess;
  readonly #socketPath: string;

  private constructor(url: string, process: TestProcess, socketPath: string) {
    this.url = url;
    this.#process = process;
    this.#socketPath = socketPath;
  }

  /** Resolves when its checks have found the one primary and the one replica. */
  static async start({ directory, port, nodePorts, tls }: HaproxyOptions): Promise<HaproxyProcess> {
    const config = withPorts(CONFIG, { [FRONT]: port, [NODES[0]]: nodePorts[0], [NODES[1]]: nodePorts[1] });
    return await HaproxyProcess.launch({
      directory,
      config: tls === undefined ? config : withCertificates(config, tls),
      port,
      backends: ['primary', 'replicas'],
    });
  }

  /** Runs any configuration. */
  static async launch({ directory, config, port, backends }: LaunchOptions): Promise<HaproxyProcess> {
    const configPath = join(directory, 'haproxy.cfg');
    const watchPath = join(directory, 'watch.cfg');
    const socketPath = join(directory, 'haproxy.sock');
    writeFileSync(configPath, config);
    // Beside the shipped file, so that this is all that differs: a way to ask what it did.
    writeFileSync(watchPath, `global\n    stats socket ${socketPath} level user\n`);
    const child = new TestProcess(['haproxy', '-db', '-f', configPath, '-f', watchPath], {
      env: HAPROXY_ENVIRONMENT,
    });
    const haproxy = new HaproxyProcess(`http://127.0.0.1:${port}`, child, socketPath);
    await child.untilReady(
      async () => {
        // Until its first check a server counts as up.
        const counts = await Promise.all(backends.map((backend) => haproxy.countsOf(backend)));
        return counts.every((servers) => Object.values(servers).filter(({ isUp }) => isUp).length === 1);
      },
      { withinMs: READY_WITHIN_MS },
    );
    return haproxy;
  }

  get pid(): number {
    return this.#process.pid;
  }

  /** By the names of the servers. */
  async countsOf(backend: string): Promise<Readonly<Record<string, ServerCounts>>> {
    const socket: Socket = connect(this.#socketPath);
    socket.end('show stat\n');
    const [head, ...lines] = (await text(socket)).trim().split('\n');
    const names = head!.replace(/^# /, '').split(',');
    const rows = lines.map(
      (line) =>
        Object.fromEntries(line.split(',').map((value, index) => [names[index], value])) as Record<
          string,
          string
        >,
    );
    const servers = rows.filter((row) => row['pxname'] === backend && row['svname'] !== 'BACKEND');
    return Object.fromEntries(
      servers.map((row) => [
        row['svname']!,
        {
          isUp: row['status']!.startsWith('UP'),
          succeeded: Number(row['hrsp_2xx']),
          underWay: Number(row['scur']),
        },
      ]),
    );
  }

  async stop(): Promise<void> {
    await this.#process.kill();
  }
}

/**
 * Reads a shipped file, and gives each of its addresses the port that `ports` has for it.
 * @throws Error if the file does not name one of these addresses.
 */
export function withPorts(path: string, ports: Readonly<Record<string, number>>): string {
  const config = readFileSync(path, 'utf8');
  const missing = Object.keys(ports).find((address) => !config.includes(address));
  if (missing !== undefined) throw new Error(`${path} does not name ${missing}`);
  return config.replaceAll(/127\.0\.0\.1:\d+/g, (address) => {
    const port = ports[address];
    if (port === undefined) throw new Error(`${path} names ${address}, for which the test has no port`);
    return `127.0.0.1:${port}`;
  });
}

/** As the shipped file says how. */
function withCertificates(config: string, { name, caFile }: NonNullable<HaproxyOptions['tls']>): string {
  const ending = /^# +(ssl verify required .*)$/m
    .exec(config)![1]!
    .replaceAll('NAME', name)
    .replace('/etc/shiplog/ca.pem', caFile);
  return config.replaceAll(/^ +server .*$/gm, (line) => `${line} ${ending}`);
}
