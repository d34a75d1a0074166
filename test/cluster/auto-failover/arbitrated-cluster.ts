/** A memory cluster with an arbiter, and the questions that tests ask about it. */
import { expect } from 'chai';
import {
  type LeaderRecord,
  encodeLeaderRecord,
  parseLeaderRecord,
} from '../../../lib/cluster/record/leader-record.ts';
import type { WriteResult } from '../../../lib/services/write-api.ts';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import type { AckLevel } from '../../../lib/protocol/ack-level.ts';
import { executeSingle } from '../../support/execute.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import type { MemoryDiskOptions } from '../../support/memory-disk.ts';

/** No test waits longer than this for something that should happen. */
const LIMIT_MS = 30_000;

export class ArbitratedCluster extends MemoryCluster {
  /** Starts the primary `a` and its replicas, and waits until all of them are holders. */
  static async of(
    count: 2 | 3,
    disk: Partial<MemoryDiskOptions> = {},
  ): Promise<{ cluster: ArbitratedCluster; a: Machine; b: Machine; c: Machine }> {
    const cluster = new ArbitratedCluster();
    const a = cluster.member('a', {}, disk);
    const [b, c] = ['b', 'c'].map((name) => cluster.member(name, { follow: a.url })) as [Machine, Machine];
    const started = [a, b, c].slice(0, count);
    for (const machine of started) await machine.start();
    await cluster.untilHealed(...started);
    return { cluster, a, b, c };
  }

  member(name: string, options: Partial<NodeOptions> = {}, disk: Partial<MemoryDiskOptions> = {}): Machine {
    const machine = this.machine(name, options, disk);
    machine.usesArbiter = true;
    return machine;
  }

  get record(): LeaderRecord {
    return parseLeaderRecord(this.arbiter.stored!.text) as LeaderRecord;
  }

  /** Leaves the record as release 1.2 writes it. Only a holder or the archive can then expose a rollback. */
  dropPosition(): void {
    this.arbiter.overwrite(encodeLeaderRecord({ ...this.record, position: undefined }));
  }

  /** The names of the running nodes that take writes. */
  get primaries(): readonly string[] {
    return this.machines
      .filter((each) => each.isRunning && each.node.role === 'primary')
      .map(({ name }) => name);
  }

  isHolder(machine: Machine): boolean {
    return this.record.holders.includes(machine.node.nodeId);
  }

  until(condition: () => boolean): Promise<void> {
    return this.clock.untilTrue(condition, LIMIT_MS);
  }

  /** Waits until exactly these nodes are the holders, and each is in step and finds a failover possible. */
  untilHealed(...machines: Machine[]): Promise<void> {
    return this.until(() =>
      machines.every((machine) => {
        const { inStep, failover } = machine.node.report.status();
        return (
          inStep &&
          failover!.isPossible &&
          this.isHolder(machine) &&
          this.record.holders.length === machines.length
        );
      }),
    );
  }

  /** Cuts a machine off from the other machines and from the arbiter. */
  isolate(machine: Machine): void {
    for (const other of this.machines) if (other !== machine) this.network.partition(machine.url, other.url);
    this.arbiter.faults.set(machine.name, 'silent');
  }

  heal(): void {
    this.network.heal();
    this.arbiter.faults.clear();
    this.arbiter.fault = undefined;
  }

  /** Writes a key whose value is its name. Resolves with the result, or with the code of the error. */
  write(machine: Machine, key: string, ack?: AckLevel): Promise<WriteResult | string> {
    return this.clock.until(writing(machine, key, ack));
  }

  async expectWritten(machine: Machine, key: string, ack?: AckLevel): Promise<void> {
    expect(await this.write(machine, key, ack)).to.include({ outcome: 'written' });
  }

  /**
   * Waits until one of the machines is the primary and has acknowledged a write. Returns the time that took.
   */
  async untilWritesAreBack(...machines: Machine[]): Promise<number> {
    const startMs = this.clock.monotonicMs();
    const primary = (): Machine | undefined => machines.find(({ node }) => node.role === 'primary');
    await this.until(() => primary() !== undefined);
    await this.expectWritten(primary()!, 'after');
    return this.clock.monotonicMs() - startMs;
  }

  /** Lets much more time pass than a failover takes, and expects that only these nodes are primaries. */
  async expectPrimariesToStay(...names: string[]): Promise<void> {
    await this.clock.advance(10_000);
    expect(this.primaries).to.deep.equal(names);
  }
}

/** As `ArbitratedCluster.write`, without letting time pass. */
export function writing(machine: Machine, key: string, ack?: AckLevel): Promise<WriteResult | string> {
  return executeSingle(
    machine.node.writes,
    { kind: 'put', key, value: key },
    {},
    ack === undefined ? {} : { ack },
  ).catch((error: unknown) => (error as { code: string }).code);
}

export function obstaclesOf(machine: Machine): readonly string[] {
  return machine.node.report.status().failover!.obstacles.map(({ kind }) => kind);
}

export function reasonsOf(machine: Machine): string {
  return machine.node.report
    .status()
    .failover!.obstacles.map(({ reason }) => reason)
    .join('; ');
}
