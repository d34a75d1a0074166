/** A primary and two replicas, and what an operator does with them. */
import type { PromoteEvent, PromoteOptions } from '../../../lib/protocol/promotion-document.ts';
import { type NodeOptions } from '../../../lib/node/node-options.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import type { DiskCall, DiskFault, MemoryDiskOptions } from '../../support/memory-disk.ts';

/** `a` starts as the primary, and `b` and `c` as its replicas. */
interface ThreeNodes {
  readonly cluster: MemoryCluster;
  readonly a: Machine;
  readonly b: Machine;
  readonly c: Machine;
}

export const LIVE_AT_ACK_ONE = {
  readyLagMs: 5_000,
  forwardTimeoutMs: 5_000,
  queueBytesMax: 1 << 26,
  ackDefault: 1,
  ackMinimum: 'local',
} as const;

const PLAIN: PromoteOptions = { force: false, acceptLoss: null, isDryRun: false };

/** @returns the last event: `promoted` or `refused`. */
export async function promote(
  cluster: MemoryCluster,
  machine: Machine,
  options: Partial<PromoteOptions> = {},
): Promise<PromoteEvent> {
  return (await cluster.clock.until(promotionEvents(machine, options))).at(-1)!;
}

/**
 * Works like `promote`, in a cluster whose writes wait for a replica. Only there can a replica that has
 * restarted, or was out of step, rule out that the primary went on alone.
 */
export async function promoteAtAckOne(
  cluster: MemoryCluster,
  machine: Machine,
  options: Partial<PromoteOptions> = {},
): Promise<PromoteEvent> {
  machine.node.reconfigure(LIVE_AT_ACK_ONE);
  const outcome = await promote(cluster, machine, options);
  machine.node.reconfigure({ ...LIVE_AT_ACK_ONE, ackDefault: 'local' });
  return outcome;
}

/** Everything that a promotion says, without letting time pass. */
export async function promotionEvents(
  machine: Machine,
  options: Partial<PromoteOptions> = {},
): Promise<PromoteEvent[]> {
  const events: PromoteEvent[] = [];
  for await (const event of machine.node.admin.promote({ ...PLAIN, ...options })) events.push(event);
  return events;
}

export async function threeNodes(
  options: Partial<NodeOptions> = {},
  disk: Partial<MemoryDiskOptions> = {},
): Promise<ThreeNodes> {
  const cluster = new MemoryCluster();
  const a = cluster.machine('a', options, disk);
  await a.start();
  const b = cluster.machine('b', { ...options, isNewCluster: false, follow: a.url }, disk);
  await b.start();
  const c = cluster.machine('c', { ...options, isNewCluster: false, follow: a.url }, disk);
  await c.start();
  await untilMembers(cluster, 3, a, b, c);
  return { cluster, a, b, c };
}

/** Starts three nodes, and waits until all of them have the primary's first ten writes. */
export async function threeNodesWithData(
  options: Partial<NodeOptions> = {},
  disk: Partial<MemoryDiskOptions> = {},
): Promise<ThreeNodes> {
  const { cluster, a, b, c } = await threeNodes(options, disk);
  await a.fill(10);
  await untilEqual(cluster, a, b, c);
  return { cluster, a, b, c };
}

/** The primary `a` is cut off from both replicas, and has since written the key `alone`. */
export async function withIsolatedPrimary(): Promise<ThreeNodes> {
  const { cluster, a, b, c } = await threeNodesWithData();
  cluster.network.partition(a.url, b.url);
  cluster.network.partition(a.url, c.url);
  await cluster.clock.advance(15_000);
  await cluster.clock.until(a.put('alone', 'only here'));
  return { cluster, a, b, c };
}

/** `b` joined while `c` was away, which takes `a` for the last primary. */
export async function withNewcomer(): Promise<ThreeNodes> {
  const cluster = new MemoryCluster();
  const a = cluster.machine('a');
  await a.start();
  const c = cluster.machine('c', { follow: a.url });
  await c.start();
  await untilMembers(cluster, 2, a, c);
  await a.fill(10);
  await untilEqual(cluster, a, c);
  await cluster.clock.advance(3_000);
  await c.stop();
  const b = cluster.machine('b', { follow: a.url });
  await b.start();
  await untilMembers(cluster, 3, a, b);
  await cluster.clock.advance(3_000);
  return { cluster, a, b, c };
}

/** Until all are healthy and know of `count` members. */
export async function untilMembers(
  cluster: MemoryCluster,
  count: number,
  ...machines: Machine[]
): Promise<void> {
  await cluster.clock.untilTrue(() =>
    machines.every(
      (machine) => machine.node.report.health().ok && machine.node.report.status().members.length === count,
    ),
  );
}

export const end = (machine: Machine): string => machine.node.report.status().positions.durable;

export const stateOf = (machine: Machine): string => machine.node.report.status().state;

export async function untilEqual(cluster: MemoryCluster, ...machines: Machine[]): Promise<void> {
  await cluster.clock.untilTrue(() =>
    machines.every(
      (machine) => machine.isRunning && machine.node.report.health().ok && end(machine) === end(machines[0]!),
    ),
  );
}

/** Disks on which writes to files of one name fail while somebody wants it. */
export class FaultyFile {
  /** Part of the path; undefined = all goes well. */
  failing: string | undefined;
  code = 'ENOSPC';
  readonly disk: Partial<MemoryDiskOptions> = { intercept: (call) => this.#faultOf(call) };

  #faultOf(call: DiskCall): DiskFault | undefined {
    const isHit = call.name === 'writeAt' && this.failing !== undefined && call.path.includes(this.failing);
    return isHit ? { kind: 'error', code: this.code } : undefined;
  }
}
