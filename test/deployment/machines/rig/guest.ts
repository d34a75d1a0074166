import { join } from 'node:path';
import { BRIDGE, type Lan, macOf } from '../../../integration/init/lan.ts';
import { TestProcess } from '../../../support/test-process.ts';
import { WAIT_TIMEOUT_MS, waitUntil } from './wait-until.ts';

export interface GuestOptions {
  readonly systemd?: 247 | 252;
  readonly processors?: number;
  readonly memoryMib?: number;
  /** The disk for /var/lib/shiplog starts as a copy of this image, instead of empty. */
  readonly dataImage?: string;
  /** The guest can read this file as /dev/vdc. */
  readonly extraDisk?: string;
}

/** With random addresses, QEMU would translate the code of each new process again. */
const FOR_SPEED = 'norandmaps mitigations=off init_on_alloc=0';
/** Longer commands are printed, so that a test of many minutes shows progress. */
const SILENT_SECONDS_MAX = 15;
const SSH_OPTIONS = [
  'BatchMode=yes',
  'IdentitiesOnly=yes',
  'StrictHostKeyChecking=no',
  'UserKnownHostsFile=/dev/null',
  'LogLevel=error',
  'ConnectTimeout=30',
  'ServerAliveInterval=30',
  // The default exchange takes seconds under emulation.
  'KexAlgorithms=curve25519-sha256',
];

/** A Debian machine under QEMU's software emulation, with a system disk and a disk for /var/lib/shiplog. */
export class Guest {
  readonly address: string;
  readonly #lan: Lan;
  readonly #image: string;
  readonly #options: GuestOptions;
  readonly #sshFlags: readonly string[];
  #qemu: TestProcess | undefined;

  constructor(lan: Lan, address: string, image: string, options: GuestOptions = {}) {
    this.address = address;
    this.#lan = lan;
    this.#image = image;
    this.#options = options;
    this.#sshFlags = ['-F', 'none', '-i', join(image, 'ssh-key'), ...SSH_OPTIONS.map((each) => `-o${each}`)];
  }

  /** Makes the disks, and a port on the switch that is named after the address. */
  async create(): Promise<void> {
    const { systemd = 252, dataImage } = this.#options;
    const data = this.#file('data');
    await this.#lan.type(`set -e
      qemu-img create -f qcow2 -F raw -b '${this.#image}/systemd-${systemd}.img' '${this.#file('system')}'
      ${dataImage === undefined ? `mkfs.ext4 -q '${data}' 8G` : `cp '${dataImage}' '${data}'`}
      ip tuntap add ${this.address} mode tap
      ip link set ${this.address} up master ${BRIDGE}`);
  }

  async remove(): Promise<void> {
    await this.pullPlug();
    await this.#lan.type(`ip link delete ${this.address}`);
  }

  /** Resolves when the machine takes commands. Does nothing if it is on. */
  async powerOn(): Promise<void> {
    if (this.#qemu?.isRunning) return;
    this.#qemu = this.#spawn(this.#qemuCommand());
    await this.#qemu.untilReady(() => this.succeeds('true'), {
      withinMs: WAIT_TIMEOUT_MS,
      intervalMs: 1_000,
    });
  }

  /** The machine loses all that it has not written to its disks, and closes no connection. */
  async pullPlug(): Promise<void> {
    await this.#qemu?.kill();
  }

  async reboot(): Promise<void> {
    const bootId = (): Promise<string> => this.run('cat /proc/sys/kernel/random/boot_id');
    const before = await bootId();
    // The shutdown may cut the connection before the command has ended.
    await this.succeeds('systemctl reboot');
    await waitUntil(async () => (await bootId()) !== before);
  }

  /** During `action`, the data disk accepts requests, but does not answer them. */
  async whileDataDiskHangs(action: () => Promise<void>): Promise<void> {
    const limitTo = (bytesPerSecond: number): void => {
      this.#qemu!.child.stdin!.write(`block_set_io_throttle data ${bytesPerSecond} 0 0 0 0 0\n`);
    };
    const unlimited = 0;
    limitTo(1);
    await action().finally(() => limitTo(unlimited));
  }

  /** During `action`, the machine receives at most `bytesPerSecond`. */
  async whileLinkIsSlow(bytesPerSecond: number, action: () => Promise<void>): Promise<void> {
    const queue = `dev ${this.address} root`;
    await this.#lan.type(`tc qdisc add ${queue} tbf rate ${bytesPerSecond}bps burst 32k latency 100ms`);
    try {
      await action();
    } finally {
      await this.#lan.type(`tc qdisc delete ${queue}`);
    }
  }

  /** Runs a shell command as root, and returns its trimmed output. Rejects if the command fails. */
  run(command: string): Promise<string> {
    return this.#outputOf(['ssh', '-n', ...this.#sshFlags, `root@${this.address}`, command], command);
  }

  succeeds(command: string): Promise<boolean> {
    return this.run(command).then(
      () => true,
      () => false,
    );
  }

  /** Copies a file or folder from the workstation into root's home. */
  async receive(path: string): Promise<void> {
    await this.#outputOf(['scp', '-r', ...this.#sshFlags, path, `root@${this.address}:`], `copying ${path}`);
  }

  /** Lets the workstation reach ports on the machine's loopback under the same numbers. */
  async forward(...ports: readonly number[]): Promise<AsyncDisposable> {
    const flags = [...this.#sshFlags, ...ports.map((port) => `-L127.0.0.1:${port}:127.0.0.1:${port}`)];
    const ssh = this.#spawn(['ssh', ...flags, `root@${this.address}`, 'echo connected; cat']);
    await ssh.untilReady((output) => output.includes('connected'));
    return { [Symbol.asyncDispose]: () => ssh.kill() };
  }

  #qemuCommand(): readonly string[] {
    const { processors = 1, memoryMib = 2_048, extraDisk } = this.#options;
    const network = `ipv6.disable=1 net.ifnames=0 ip=${this.address}:::255.255.255.0::eth0:off`;
    // The host keeps its power, so QEMU need not pass a sync on to it.
    const disk = 'if=virtio,cache=unsafe';
    return [
      ['qemu-system-x86_64', '-nodefaults', '-display', 'none'],
      ['-machine', 'q35,accel=tcg', '-cpu', 'Westmere', '-smp', String(processors), '-m', String(memoryMib)],
      ['-kernel', join(this.#image, 'vmlinuz'), '-initrd', join(this.#image, 'initrd.img')],
      ['-append', `root=/dev/vda rw quiet console=ttyS0 ${FOR_SPEED} ${network}`],
      ['-drive', `${disk},format=qcow2,file=${this.#file('system')}`],
      ['-drive', `${disk},format=raw,id=data,file=${this.#file('data')}`],
      extraDisk === undefined ? [] : ['-drive', `${disk},format=raw,readonly=on,file=${extraDisk}`],
      ['-netdev', `tap,id=lan,ifname=${this.address},script=no,downscript=no`],
      ['-device', `virtio-net,netdev=lan,mac=${macOf(this.address)}`, '-device', 'virtio-rng'],
      ['-serial', `file:${this.#file('console')}`, '-monitor', 'stdio'],
    ].flat();
  }

  async #outputOf(command: readonly string[], description: string): Promise<string> {
    const startMs = performance.now();
    const child = this.#spawn(command);
    const exitCode = await child.exited;
    const seconds = Math.round((performance.now() - startMs) / 1_000);
    if (seconds > SILENT_SECONDS_MAX) console.log(`      ${this.address}, ${seconds} s: ${description}`);
    if (exitCode === 0) return child.stdout.trim();
    throw new Error(`${description} failed on ${this.address} with ${child.ending}:\n${child.output}`);
  }

  #spawn(command: readonly string[]): TestProcess {
    const started = new TestProcess(command, { cwd: this.#lan.home, stdio: 'pipe' });
    this.#lan.workbench.addProcess(started.child);
    return started;
  }

  #file(extension: string): string {
    return this.#lan.workbench.path(`${this.address}.${extension}`);
  }
}
