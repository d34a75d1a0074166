/**
 * A primary and a replica in network namespaces of their own, with a wire between them on which the kernel
 * can lose every packet, in one direction or both, and counts what it has lost. Clients reach each node on
 * another wire, which stays whole:
 *
 *   primary  peer ═════════ peer  replica
 *     client ║                    ║ client
 *            ╚═════ the rig ══════╝
 *
 * The namespaces have no names: they are there for as long as a process lives in them, and take their
 * wires with them.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { readlinkSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../support/seeded-random.ts';
import type { ClusterPlaces, ClusterPorts, NodePlace } from './cluster.ts';
import type { Workbench } from './workbench.ts';

const TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 5;

/** As the primary sees it. */
export type Loss = 'incoming' | 'outgoing' | 'both';

interface Namespace {
  readonly pid: number;
  /** Where the rig reaches it, and where the other node does. */
  readonly clientAddress: string;
  readonly peerAddress: string;
}

export class PacketLoss {
  readonly #primary: Namespace;
  readonly #replica: Namespace;

  private constructor(primary: Namespace, replica: Namespace) {
    this.#primary = primary;
    this.#replica = replica;
  }

  /** Makes both namespaces. They are gone when the workbench is closed. */
  static async open(workbench: Workbench, random: SeededRandom): Promise<PacketLoss> {
    const [primaryPid, replicaPid] = await Promise.all([holdNamespace(workbench), holdNamespace(workbench)]);
    // From here on nothing else of this process runs: what is free stays free until it is taken.
    const net = findFreeNet(random);
    const primary = { pid: primaryPid, clientAddress: `${net}.2`, peerAddress: `${net}.9` };
    const replica = { pid: replicaPid, clientAddress: `${net}.6`, peerAddress: `${net}.10` };
    for (const [{ pid, clientAddress }, rigAddress] of [
      [primary, `${net}.1`],
      [replica, `${net}.5`],
    ] as const) {
      const wire = `torture${pid}`;
      run('ip', 'link', 'add', wire, 'type', 'veth', 'peer', 'name', 'client', 'netns', String(pid));
      run('ip', 'address', 'add', `${rigAddress}/30`, 'dev', wire);
      run('ip', 'link', 'set', wire, 'up');
      addWire(pid, 'client', clientAddress);
      within(pid, 'ip', 'link', 'set', 'lo', 'up');
    }
    within(
      primaryPid,
      'ip',
      'link',
      'add',
      'peer',
      'type',
      'veth',
      'peer',
      'name',
      'peer',
      'netns',
      String(replicaPid),
    );
    for (const { pid, peerAddress } of [primary, replica]) addWire(pid, 'peer', peerAddress);
    within(
      primaryPid,
      'nft',
      'add table ip loss; add chain ip loss incoming { type filter hook input priority 0; }; ' +
        'add chain ip loss outgoing { type filter hook output priority 0; }',
    );
    return new PacketLoss(primary, replica);
  }

  placesOf(ports: ClusterPorts): ClusterPlaces {
    const placeOf = ({ pid, clientAddress, peerAddress }: Namespace, port: number): NodePlace => ({
      launcher: ['nsenter', networkOf(pid)],
      host: clientAddress,
      advertiseUrl: `http://${peerAddress}:${port}`,
    });
    return { primary: placeOf(this.#primary, ports.primary), replica: placeOf(this.#replica, ports.replica) };
  }

  begin(loss: Loss): void {
    if (loss !== 'outgoing') {
      within(this.#primary.pid, 'nft', 'add rule ip loss incoming iifname peer counter drop');
    }
    if (loss !== 'incoming') {
      within(this.#primary.pid, 'nft', 'add rule ip loss outgoing oifname peer counter drop');
    }
  }

  /**
   * Takes the connections between the nodes away from one of them. While everything is lost the other one
   * is not told, and goes on believing in them.
   */
  forget(node: 'primary' | 'replica'): void {
    const { pid } = node === 'primary' ? this.#primary : this.#replica;
    const other = node === 'primary' ? this.#replica : this.#primary;
    const killed = within(pid, 'ss', '--tcp', '--no-header', '--kill', 'dst', other.peerAddress);
    if (killed === '') {
      throw new Error(`the ${node} had no connection that it could forget, or its kernel can't end any`);
    }
  }

  /** @returns packets that were lost since `begin`. */
  end(): number {
    const counters = within(this.#primary.pid, 'nft', 'list table ip loss').matchAll(
      /counter packets (\d+)/g,
    );
    within(this.#primary.pid, 'nft', 'flush table ip loss');
    return [...counters].reduce((sum, [, packets]) => sum + Number(packets), 0);
  }
}

/** Of the addresses that are set aside for tests of networks (RFC 2544). */
function findFreeNet(random: SeededRandom): string {
  const taken = Object.values(networkInterfaces()).flatMap((addresses) =>
    (addresses ?? []).map(({ address }) => address),
  );
  for (;;) {
    const net = `198.18.${random.below(256)}`;
    if (!taken.some((address) => address.startsWith(`${net}.`))) return net;
  }
}

/** A process that does nothing but be there, until its standard input ends. */
async function holdNamespace(workbench: Workbench): Promise<number> {
  const holder: ChildProcess = spawn('unshare', ['--net', 'cat'], { stdio: ['pipe', 'ignore', 'inherit'] });
  workbench.addProcess(holder);
  const own = readlinkSync('/proc/self/ns/net');
  const deadlineMs = performance.now() + TIMEOUT_MS;
  while (readlinkSync(`/proc/${holder.pid}/ns/net`) === own) {
    if (performance.now() > deadlineMs) {
      throw new Error(`unshare made no network namespace within ${TIMEOUT_MS} ms`);
    }
    await sleep(POLL_INTERVAL_MS);
  }
  return holder.pid!;
}

function addWire(pid: number, name: string, address: string): void {
  within(pid, 'ip', 'address', 'add', `${address}/30`, 'dev', name);
  within(pid, 'ip', 'link', 'set', name, 'up');
}

function within(pid: number, ...command: readonly string[]): string {
  return run('nsenter', networkOf(pid), ...command);
}

function networkOf(pid: number): string {
  return `--net=/proc/${pid}/ns/net`;
}

function run(program: string, ...args: readonly string[]): string {
  return execFileSync(program, args, { encoding: 'utf8', timeout: TIMEOUT_MS });
}
