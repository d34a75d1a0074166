import { execFileSync, spawn } from 'node:child_process';
import { readlinkSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { Workbench } from './workbench.ts';

const TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 5;

/** One end of a virtual Ethernet cable between two namespaces. */
export interface WireEnd {
  readonly namespace: NetworkNamespace;
  readonly device: string;
  /** An IPv4 address. Both ends of a wire must be in the same /30 subnet. */
  readonly address: string;
}

/**
 * A Linux network namespace without a name. The kernel removes it, with its devices and routes, when the last
 * process in it has ended.
 */
export class NetworkNamespace {
  /** The namespace of the process that runs the campaign. */
  static readonly own = new NetworkNamespace(process.pid);
  /** The id of a process that lives in the namespace. */
  readonly pid: number;

  private constructor(pid: number) {
    this.pid = pid;
  }

  /** Creates a namespace that lasts until the workbench is closed. */
  static async open(workbench: Workbench): Promise<NetworkNamespace> {
    // `cat` keeps the namespace alive, and ends when this process does.
    const keeper = spawn('unshare', ['--net', 'cat'], { stdio: ['pipe', 'ignore', 'inherit'] });
    workbench.addProcess(keeper);
    const own = readlinkSync('/proc/self/ns/net');
    const deadlineMs = performance.now() + TIMEOUT_MS;
    while (readlinkSync(`/proc/${keeper.pid}/ns/net`) === own) {
      if (performance.now() > deadlineMs) {
        throw new Error(`unshare made no network namespace within ${TIMEOUT_MS} ms`);
      }
      await sleep(POLL_INTERVAL_MS);
    }
    const namespace = new NetworkNamespace(keeper.pid!);
    namespace.run('ip', 'link', 'set', 'lo', 'up');
    return namespace;
  }

  /** The prefix that makes a command run in the namespace. */
  get launcher(): readonly [program: string, ...args: string[]] {
    return ['nsenter', `--net=/proc/${this.pid}/ns/net`];
  }

  /** Runs a command in the namespace, and returns its output. */
  run(...command: readonly string[]): string {
    const [program, ...args] = this.launcher;
    return execFileSync(program, [...args, ...command], { encoding: 'utf8', timeout: TIMEOUT_MS });
  }
}

export function addWire(one: WireEnd, other: WireEnd): void {
  const peer = ['peer', 'name', other.device, 'netns', String(other.namespace.pid)];
  one.namespace.run('ip', 'link', 'add', one.device, 'type', 'veth', ...peer);
  for (const { namespace, device, address } of [one, other]) {
    namespace.run('ip', 'address', 'add', `${address}/30`, 'dev', device);
    namespace.run('ip', 'link', 'set', device, 'up');
  }
}

/**
 * Returns the first three bytes of a /24 network that this machine does not use. The network is one of those
 * that RFC 2544 reserves for tests.
 */
export function findFreeNet(random: SeededRandom): string {
  const taken = Object.values(networkInterfaces()).flatMap((addresses) =>
    (addresses ?? []).map(({ address }) => address),
  );
  for (;;) {
    const net = `198.18.${random.below(256)}`;
    if (!taken.some((address) => address.startsWith(`${net}.`))) return net;
  }
}
