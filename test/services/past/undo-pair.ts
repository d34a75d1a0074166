/** A primary and a replica that archive, with the calls that the tests of undo and history share. */
import type { ShiplogError } from '../../../lib/base/errors.ts';
import type {
  HistoryRequest,
  RequestedMoment,
  RunningUndo,
  UndoRequest,
} from '../../../lib/services/past/past-api.ts';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import type { HistoryDone, HistoryEntry } from '../../../lib/protocol/history-document.ts';
import type { Position } from '../../../lib/protocol/position.ts';
import type { RequestedOperation } from '../../../lib/protocol/requested-operation.ts';
import type { UndoCounts } from '../../../lib/protocol/undo-document.ts';
import type { Engine } from '../../../lib/storage/engine.ts';
import { executeSingle } from '../../support/execute.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';

/** The nodes remove old log as soon as they may, so that requests need the archive. */
const SHORT_LOG = { bytesMin: 0, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 };

export const NO_KEYS: UndoCounts = {
  restored: 0,
  reverted: 0,
  deleted: 0,
  unchanged: 0,
  expired: 0,
  kept: 0,
};

export type AskedUndo = Pick<UndoRequest, 'to'> & Partial<UndoRequest>;

export interface UndoPairOptions {
  readonly seed?: number;
  /** Null starts the nodes without an archive. */
  readonly archive?: Machine['archive'] | null;
  /** The text of the nodes' key file. */
  readonly archiveKeys?: string;
  readonly node?: Partial<NodeOptions>;
}

export class UndoPair extends MemoryCluster {
  primary!: Machine;
  replica!: Machine;

  static async start({ seed, archive = {}, archiveKeys, node }: UndoPairOptions = {}): Promise<UndoPair> {
    const cluster = new UndoPair(seed);
    cluster.primary = cluster.machine('a', { retention: SHORT_LOG, ...node });
    cluster.replica = cluster.machine('b', { retention: SHORT_LOG, ...node, follow: cluster.primary.url });
    for (const machine of cluster.machines) {
      machine.archive = archive ?? undefined;
      machine.archiveKeys = archiveKeys;
      await machine.start();
    }
    await cluster.clock.untilTrue(() => cluster.replica.node.report.health().ok);
    await cluster.clock.advance(2_000);
    return cluster;
  }

  get now(): RequestedMoment {
    return at(this.primary.node.reads.visiblePosition());
  }

  async write(...operations: readonly RequestedOperation[]): Promise<void> {
    const { writes } = this.primary.node;
    await this.clock.until(Promise.all(operations.map((operation) => executeSingle(writes, operation, {}))));
  }

  /** Writes other keys until only the archive has the writes so far. */
  async outgrowLog(): Promise<void> {
    const { visibleLsn, wal } = engineOf(this.primary);
    for (let round = 0; wal.start.lsn < visibleLsn; round += 1) {
      if (round === 20) throw new Error('the primary does not remove its log');
      await this.primary.fill(5, 'filler/', 1_000);
      await this.clock.advance(1_500);
    }
  }

  undo(asked: AskedUndo, onBegun: (undo: RunningUndo) => unknown = () => {}): Promise<RunningUndo> {
    return this.clock.until(this.undoing(asked, onBegun));
  }

  /** As `undo`, without letting time pass. */
  async undoing(asked: AskedUndo, onBegun: (undo: RunningUndo) => unknown = () => {}): Promise<RunningUndo> {
    const { signal } = new AbortController();
    const request = { range: { prefix: 'k' }, until: undefined, isDryRun: false, durability: {}, signal };
    let running: RunningUndo | undefined;
    await this.primary.node.past.undo({ ...request, ...asked }, async (undo) => {
      running = undo;
      await onBegun(undo);
    });
    return running!;
  }

  async history(
    asked: Pick<HistoryRequest, 'key'> & Partial<HistoryRequest>,
    machine = this.primary,
  ): Promise<Omit<HistoryDone, 'type'> & { readonly entries: readonly HistoryEntry[] }> {
    const entries: HistoryEntry[] = [];
    const done = await this.clock.until(
      machine.node.past.history(
        { until: undefined, limit: 100, signal: new AbortController().signal, ...asked },
        { onEntry: (entry) => Promise.resolve(void entries.push(entry)), onProgress: () => {} },
      ),
    );
    return { ...done, entries };
  }

  /** Makes the replica the primary. */
  async promote(force = false): Promise<void> {
    const promoting = async (): Promise<void> => {
      const options = { force, acceptLoss: force ? ('unknown' as const) : null, isDryRun: false };
      for await (const event of this.replica.node.admin.promote(options)) {
        if (event.type === 'refused') throw new Error(JSON.stringify(event));
      }
    };
    await this.clock.until(promoting());
    [this.primary, this.replica] = [this.replica, this.primary];
  }
}

export function engineOf(machine: Machine): Engine {
  return machine.node.reads.hotReads() as Engine;
}

export function at(position: Position): RequestedMoment {
  return { kind: 'position', position };
}

export function put(key: string, value: string, expiresAtMs?: number): RequestedOperation {
  return { kind: 'put', key, value, ...(expiresAtMs !== undefined && { expiresAtMs }) };
}

export function del(key: string): RequestedOperation {
  return { kind: 'delete', key };
}

export async function failureOf(promise: Promise<unknown>): Promise<ShiplogError> {
  try {
    await promise;
  } catch (error) {
    return error as ShiplogError;
  }
  throw new Error('the call has succeeded');
}
