/**
 * The real node behind a `TestServer`, on a memory disk. Its table begins empty at the position `1.c04d-41`,
 * so tests can spell out positions. Its clock stands still, unless it has replicas.
 */
import { createSandbox } from 'sinon';
import { executeBatch } from '../../lib/services/write-api.ts';
import type { WriteService } from '../../lib/services/write-service.ts';
import type { NodeOptions } from '../../lib/node/node-options.ts';
import type { Node } from '../../lib/node/node.ts';
import type { RequestedOperation } from '../../lib/protocol/requested-operation.ts';
import type { Value } from '../../lib/protocol/value.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { MemoryCluster, handlerOf } from '../support/memory-cluster.ts';
import { until } from '../support/until.ts';

export interface MemoryNodeOptions extends Partial<NodeOptions> {
  readonly replicaCount?: number;
}

/** This node never finds its primary, so it has no data to serve. */
export const WITHOUT_DATA: MemoryNodeOptions = { follow: 'http://nobody' };

const FIRST_LSN = 41;
const DEFAULTS: Partial<NodeOptions> = {
  segmentBytes: 1 << 20,
  checkpointOperations: 5_000,
  live: {
    readyLagMs: 5_000,
    forwardTimeoutMs: 5_000,
    queueBytesMax: 1 << 26,
    ackDefault: 'local',
    ackMinimum: 'memory',
  },
};

export class MemoryNode {
  readonly node: Node;
  readonly clock: FakeClock;
  /** A test's own writes pass by the stubs that it installs later. */
  readonly #writes: Pick<WriteService, 'execute'>;
  #ticker: NodeJS.Timeout | undefined;

  private constructor(node: Node, clock: FakeClock) {
    this.node = node;
    this.clock = clock;
    this.#writes = { execute: node.writes.execute.bind(node.writes) };
  }

  static async start({ replicaCount = 0, ...options }: MemoryNodeOptions = {}): Promise<MemoryNode> {
    const cluster = new MemoryCluster(1, handlerOf, FakeClock.withRealTurns());
    const machine = cluster.machine('a', { ...DEFAULTS, ...options });
    // The default sandbox would keep every node in memory.
    const ids = createSandbox();
    ids.stub(machine.random, 'bytes').callsFake((count) => Buffer.alloc(count, 'c04d', 'hex'));
    const started = new MemoryNode(await machine.starting(), cluster.clock);
    ids.restore();
    if (options.follow === undefined) await started.advanceTo(FIRST_LSN);
    if (replicaCount === 0) return started;
    started.#ticker = setInterval(() => cluster.clock.advanceSync(1), 1).unref();
    for (let index = 0; index < replicaCount; index += 1) {
      const replica = await cluster
        .machine(`replica${index}`, { ...DEFAULTS, follow: machine.url })
        .starting();
      await until(
        () => replica.report.readiness().ok && started.node.report.status().members.length > index + 1,
      );
    }
    return started;
  }

  get lsn(): number {
    return this.node.reads.visiblePosition().lsn;
  }

  get(key: string): Value | undefined {
    return this.node.reads.read(key)?.value;
  }

  async keys(): Promise<string[]> {
    const { entries } = await this.node.reads.listKeys({ limit: 100_000, detail: 'key' });
    return entries.map(({ key }) => key);
  }

  put(key: string, value: Value): Promise<void> {
    return this.putAll([{ key, value }]);
  }

  putAll(rows: readonly { readonly key: string; readonly value: Value }[]): Promise<void> {
    return this.#write(rows.map(({ key, value }) => ({ kind: 'put', key, value })));
  }

  async clear(): Promise<void> {
    await this.#write((await this.keys()).map((key) => ({ kind: 'delete', key })));
  }

  /** Moves the log on by at least two operations, and leaves the table as it is. */
  advanceTo(lsn: number): Promise<void> {
    const puts = Array.from(
      { length: lsn - this.lsn - 1 },
      () => ({ kind: 'put', key: 'filler', value: '' }) as const,
    );
    return this.#write([...puts, { kind: 'delete', key: 'filler' }]);
  }

  /** Stops the clock. The node holds nothing else that would keep the process alive. */
  stop(): void {
    clearInterval(this.#ticker);
  }

  async #write(operations: readonly RequestedOperation[]): Promise<void> {
    if (operations.length === 0) return;
    await executeBatch(
      this.#writes,
      operations.map((operation) => ({ operation, condition: {} })),
    );
  }
}
