/**
 * Runs the services of config/docker/compose.yaml as processes, without a container engine.
 *
 * Each service gets the command and the variables of the image and of the Compose file. A volume becomes a
 * directory, and the address of a service becomes a port on loopback.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { CORE_SCHEMA, load, mergeTag } from 'js-yaml';
import { freePort } from '../../support/free-port.ts';
import { LAUNCHER } from '../../support/program.ts';
import { IMAGE, PROJECT } from './image.ts';

const HEALTHY_WITHIN_MS = 60_000;
const POLL_INTERVAL_MS = 100;

interface Service {
  readonly entrypoint?: readonly string[];
  readonly command?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly volumes: readonly string[];
  readonly depends_on?: Readonly<Record<string, unknown>>;
  readonly healthcheck?: { readonly disable?: boolean; readonly test?: readonly string[] };
}

const { services: SERVICES } = load(readFileSync(join(PROJECT, 'config/docker/compose.yaml'), 'utf8'), {
  schema: CORE_SCHEMA.withTags(mergeTag),
}) as { readonly services: Readonly<Record<string, Service>> };

export class ComposeProject {
  readonly #directory: string;
  readonly #ports: ReadonlyMap<string, number>;
  readonly #running = new Map<string, ChildProcess>();

  private constructor(directory: string, ports: ReadonlyMap<string, number>) {
    this.#directory = directory;
    this.#ports = ports;
  }

  /** Makes a project that keeps its volumes in this directory. */
  static async create(directory: string): Promise<ComposeProject> {
    const ports = new Map<string, number>();
    for (const name of Object.keys(SERVICES)) ports.set(name, await freePort());
    return new ComposeProject(directory, ports);
  }

  /** Starts each service that is not running, after those that it depends on, and waits for all. */
  async up(): Promise<void> {
    const starts = new Map<string, Promise<void>>();
    const startOnce = (name: string): Promise<void> => {
      if (!starts.has(name)) {
        const dependencies = Object.keys(SERVICES[name]!.depends_on ?? {});
        const start = Promise.all(dependencies.map(startOnce)).then(() => this.#start(name));
        starts.set(name, start);
      }
      return starts.get(name)!;
    };
    await Promise.all(Object.keys(SERVICES).map(startOnce));
  }

  /** Runs a command as in the container of a service, and returns its output. It throws if that fails. */
  async exec(name: string, command: readonly string[]): Promise<string> {
    const [program, ...args] = command.map((word) => this.#localize(name, word));
    const { stdout } = await promisify(execFile)(program!, args, { env: this.#variablesOf(name) });
    return stdout;
  }

  /** Sends a signal to a running service, and returns its exit code. */
  async signal(name: string, signal: NodeJS.Signals): Promise<number | null> {
    const child = this.#running.get(name)!;
    child.kill(signal);
    await once(child, 'exit');
    return child.exitCode;
  }

  async kill(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((name) => this.signal(name, 'SIGKILL')));
  }

  urlOf(name: string): string {
    return `http://127.0.0.1:${this.#ports.get(name)}`;
  }

  directoryOf(volume: string): string {
    return join(this.#directory, volume);
  }

  async #start(name: string): Promise<void> {
    if (this.#running.has(name)) return;
    const { entrypoint = IMAGE.entrypoint, command = IMAGE.command, healthcheck } = SERVICES[name]!;
    for (const { volume } of mountsOf(name)) mkdirSync(this.directoryOf(volume), { recursive: true });

    // A service without a health check has to run to its end.
    if (healthcheck?.disable === true) await this.exec(name, [...entrypoint, ...command]);
    else await this.#startServer(name, [...entrypoint, ...command]);
  }

  async #startServer(name: string, command: readonly string[]): Promise<void> {
    const [program, ...args] = command.map((word) => this.#localize(name, word));
    const child = spawn(program!, args, { env: this.#variablesOf(name) });
    this.#running.set(name, child);
    child.once('exit', () => this.#running.delete(name));
    let output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => (output += text));
    }

    const deadlineMs = performance.now() + HEALTHY_WITHIN_MS;
    while (!(await this.#isHealthy(name))) {
      if (!this.#running.has(name) || performance.now() > deadlineMs) {
        throw new Error(`${name} did not become healthy:\n${output}`);
      }
      await setTimeout(POLL_INTERVAL_MS);
    }
    // The image's own check runs only once, because each run starts a process.
    if (SERVICES[name]!.healthcheck === undefined) await this.exec(name, IMAGE.healthCheck);
  }

  #isHealthy(name: string): Promise<boolean> {
    const ownCheck = SERVICES[name]!.healthcheck?.test?.slice(1);
    if (ownCheck !== undefined) {
      return this.exec(name, ownCheck).then(
        () => true,
        () => false,
      );
    }
    return fetch(`${this.urlOf(name)}/healthz`, { method: 'HEAD' }).then(
      (response) => response.ok,
      () => false,
    );
  }

  #variablesOf(name: string): NodeJS.ProcessEnv {
    const declared = Object.entries({ ...IMAGE.variables, ...SERVICES[name]!.environment });
    return {
      ...Object.fromEntries(declared.map(([variable, value]) => [variable, this.#localize(name, value)])),
      PATH: [dirname(LAUNCHER), dirname(process.execPath), process.env['PATH']].join(delimiter),
      SHIPLOG_HOST: '127.0.0.1',
      SHIPLOG_PORT: String(this.#ports.get(name)),
    };
  }

  /** Replaces the paths and URLs that a service sees with those of this machine. */
  #localize(name: string, given: string): string {
    const text = given.replace(/\b6379\b/, String(this.#ports.get('redis'))).replace('0.0.0.0', '127.0.0.1');
    let local = text;
    for (const { volume, path } of mountsOf(name)) local = local.replaceAll(path, this.directoryOf(volume));
    for (const other of this.#ports.keys()) {
      local = local.replaceAll(`http://${other}:${IMAGE.port}`, this.urlOf(other));
    }
    return local;
  }
}

function mountsOf(name: string): readonly { readonly volume: string; readonly path: string }[] {
  return SERVICES[name]!.volumes.map((mount) => {
    const [volume, path] = mount.split(':');
    return { volume: volume!, path: path! };
  });
}
