/** A pair after a failover, in which the old primary `a` has a tail with every kind of change. */
import { expect } from 'chai';
import { readBody } from '../../../lib/env/network/transport.ts';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import type { IdempotentRequest } from '../../../lib/protocol/idempotency-record.ts';
import type { RequestedOperation } from '../../../lib/protocol/requested-operation.ts';
import { executeSingle } from '../../support/execute.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import type { MemoryDiskOptions } from '../../support/memory-disk.ts';
import { promote, untilEqual, untilMembers } from '../promotion/three-nodes.ts';

export const SHARED_REQUEST = { requestId: '1'.repeat(32), fingerprint: '1'.repeat(16) };
export const TAIL_REQUEST = { requestId: '2'.repeat(32), fingerprint: '2'.repeat(16) };
const HOUR_MS = 3_600_000;

/** What `a` shows before it returns. */
export const OLD_STATE = {
  untouched: 'shared',
  overwritten: 'tail',
  deleted: undefined,
  created: 'tail',
  expiring: 'tail',
  'set-by-both': 'tail',
  'deleted-by-b': 'tail',
  'created-by-b': undefined,
};

/** What the new primary `b` shows. */
export const NEW_STATE = {
  untouched: 'shared',
  overwritten: 'shared',
  deleted: 'shared',
  created: undefined,
  expiring: 'shared',
  'set-by-both': 'b',
  'deleted-by-b': undefined,
  'created-by-b': 'b',
};

export class ForkedPair {
  readonly cluster = new MemoryCluster();
  readonly a: Machine;
  readonly b: Machine;
  /** The paths that `a` has asked `b` for. */
  readonly asked: string[] = [];

  constructor(options: Partial<NodeOptions> = {}, disk: Partial<MemoryDiskOptions> = {}) {
    this.a = this.cluster.machine('a', options, disk);
    this.b = this.cluster.machine('b', { ...options, follow: this.a.url });
    this.cluster.network.faultOf = ({ from, target }) => {
      if (from === this.a.url) this.asked.push(target.split('?')[0]!);
      return undefined;
    };
  }

  /** Returns a pair whose `a` is still running, but cut off. */
  static async create(
    options: Partial<NodeOptions> = {},
    disk: Partial<MemoryDiskOptions> = {},
  ): Promise<ForkedPair> {
    const pair = new ForkedPair(options, disk);
    await pair.writeShared();
    await pair.writeTail();
    await pair.failOver();
    return pair;
  }

  async writeShared(): Promise<void> {
    const { cluster, a, b } = this;
    await a.start();
    await b.start();
    await untilMembers(cluster, 2, a, b);
    for (const key of ['overwritten', 'deleted', 'set-by-both', 'deleted-by-b']) {
      await this.put(a, key, 'shared');
    }
    await this.write(a, { kind: 'put', key: 'untouched', value: 'shared' }, SHARED_REQUEST);
    await this.write(a, { kind: 'timed-put', key: 'expiring', value: 'shared', expiry: { ttlMs: HOUR_MS } });
    await untilEqual(cluster, a, b);
  }

  /** The tail spans several segments. */
  async writeTail(): Promise<void> {
    const { cluster, a, b } = this;
    cluster.network.partition(a.url, b.url);
    for (const key of ['overwritten', 'expiring', 'set-by-both', 'deleted-by-b']) {
      await this.put(a, key, 'tail');
    }
    await this.write(a, { kind: 'delete', key: 'deleted' });
    await this.write(a, { kind: 'put', key: 'created', value: 'tail' }, TAIL_REQUEST);
    for (const key of ['long1', 'long2', 'long3']) await this.put(a, key, 'v'.repeat(4_000));
  }

  /** The new epoch spans several segments, too. */
  async failOver(): Promise<void> {
    const { cluster, b } = this;
    await cluster.clock.advance(4_000);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await this.put(b, 'long4', 'v'.repeat(4_000));
    for (const key of ['set-by-both', 'created-by-b']) await this.put(b, key, 'b');
    await this.write(b, { kind: 'delete', key: 'deleted-by-b' });
  }

  put(machine: Machine, key: string, value: string): Promise<unknown> {
    return this.write(machine, { kind: 'put', key, value });
  }

  write(
    machine: Machine,
    operation: RequestedOperation,
    request?: IdempotentRequest,
  ): ReturnType<typeof executeSingle> {
    return this.cluster.clock.until(executeSingle(machine.node.writes, operation, {}, {}, request));
  }

  /** Waits until `a` follows, and checks that both tables are equal in every row, LSN and deadline. */
  async expectEqual(): Promise<void> {
    const { cluster, a, b } = this;
    await untilEqual(cluster, a, b);
    expect(await this.#digestOf(a)).to.deep.equal(await this.#digestOf(b));
  }

  async #digestOf({ node }: Machine): Promise<unknown> {
    const target = `/peer/digest?at=${node.reads.visiblePosition().lsn}`;
    const { body } = await this.cluster.clock.until(
      node.peers.servePeer({ method: 'GET', target, headers: {} }),
    );
    const { position, chain, sha256 } = JSON.parse(String(await readBody(body, 1_000))) as Record<
      string,
      unknown
    >;
    return { position, chain, sha256 };
  }
}

export function valuesOf(machine: Machine): Record<string, string | undefined> {
  return Object.fromEntries(Object.keys(OLD_STATE).map((key) => [key, machine.get(key)]));
}

export function generationsOf({ disk }: Machine): string[] {
  return disk.directories('/data/node').filter((path) => /gen-\d{6}$/.test(path));
}
