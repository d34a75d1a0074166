/**
 * A LAN whose machines are namespaces. On the workstation, `ssh` and `scp` are stand-ins that reach them.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT } from '../../deployment/package/user-machine.ts';
import { PROGRAM_DIRECTORY } from '../../support/program.ts';
import type { Requirement } from '../../support/requires.ts';
import { NetworkNamespace } from '../../faults/torture/rig/network-namespace.ts';
import { Workbench } from '../../faults/torture/rig/workbench.ts';
import { BRIDGE, Lan, macOf } from './lan.ts';

export const SITE_REQUIREMENTS: readonly Requirement[] = [
  'root',
  'curl',
  'ip',
  'mount',
  'openssl',
  'perl',
  'python3',
  'systemd-sysusers',
];

const NEW_NAMESPACES = ['--mount', '--net', '--pid', '--fork', '--kill-child', '--mount-proc'];

export class Site extends Lan {
  readonly #machines = new Map<string, ChildProcess>();

  private constructor(workbench: Workbench, workstation: NetworkNamespace) {
    super(workbench, workstation);
    this.variables['PATH'] = `${join(import.meta.dirname, 'bin')}:${process.env['PATH']}`;
    this.variables['TEST_MACHINES'] = workbench.path('machines');
  }

  /** @param parent is the directory in which the site keeps its disks. */
  static async open(parent?: string): Promise<Site> {
    const workbench = Workbench.open(parent);
    const workstation = await NetworkNamespace.open(workbench);
    for (const name of ['layers', 'cache']) mkdirSync(workbench.path(name));
    // All users of all machines share one compile cache, which halves the time of each start.
    chmodSync(workbench.path('cache'), 0o1777);
    // An overlay can't keep its changes on another overlay, such as a container's root. Data is not kept here.
    execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', workbench.path('layers')]);
    workbench.addMount(workbench.path('layers'));
    return new Site(workbench, workstation);
  }

  /**
   * Starts a machine and its enabled units. A machine that has run before still has its files.
   * @param checkoutAt is where the machine has this checkout.
   */
  async boot(address: string, { checkoutAt = '/opt/shiplog' } = {}): Promise<void> {
    const directories = [`machines/${address}`, `layers/${address}`, 'cache'].map((name) =>
      this.workbench.path(name),
    );
    const program = [PROJECT, checkoutAt, PROGRAM_DIRECTORY];
    const script = ['sh', join(import.meta.dirname, 'boot.sh'), ...directories, ...program];
    const machine = spawn('unshare', [...NEW_NAMESPACES, ...script], { stdio: ['pipe', 'pipe', 'inherit'] });
    this.workbench.addProcess(machine);
    // The stand-in for ssh finds a machine by its pid file, so no command runs before all mounts are in place.
    await new Promise((resolve, reject) => {
      machine.stdout.once('data', resolve);
      machine.once('exit', (code) => reject(new Error(`${address} did not boot: exit code ${code}`)));
    });
    this.#machines.set(address, machine);
    writeFileSync(this.workbench.path(`machines/${address}/pid`), String(machine.pid));

    const peer = `peer name eth0 address ${macOf(address)} netns ${machine.pid}`;
    await this.type(`ip link add ${address} up master ${BRIDGE} type veth ${peer}`);
    const network = `ip link set lo up && ip address add ${address}/24 dev eth0 && ip link set eth0 up`;
    await this.type(`ssh root@${address} '${network} && systemctl boot'`);
  }

  /** Ends a machine at once. Its cable goes first, so that no other machine sees a connection close. */
  async kill(address: string): Promise<void> {
    const machine = this.#machines.get(address)!;
    this.#machines.delete(address);
    rmSync(this.workbench.path(`machines/${address}/pid`));
    this.workstation.run('ip', 'link', 'delete', address);
    // The kernel kills all processes of a PID namespace when its first process ends.
    machine.stdin!.end();
    await once(machine, 'close');
  }

  /** Returns the path by which this process reaches a file of a running machine. */
  pathOn(address: string, path: string): string {
    return `/proc/${this.#machines.get(address)!.pid}/root${path}`;
  }

  /** Returns the last messages of each unit, to explain a failure. */
  journals(): string {
    const lastLines = (file: string): string => readFileSync(file, 'utf8').split('\n').slice(-15).join('\n');
    return globSync(this.workbench.path('machines/*/var/log/*.service'))
      .map((file) => `${file}:\n${lastLines(file)}`)
      .join('\n');
  }

  async close(): Promise<void> {
    await Promise.all([...this.#machines.keys()].map((address) => this.kill(address)));
    this.workbench.close();
  }
}
