import { ShiplogError } from '../../../lib/base/errors.ts';
import type { Position } from '../../../lib/protocol/position.ts';
import type { WriteRoute } from '../../../lib/cluster/forwarding/forwarded-write.ts';
import type {
  Batch,
  BatchResult,
  PlainSet,
  WriteCondition,
  WriteDurability,
  WriteRequest,
  WriteResult,
} from '../../../lib/services/write-api.ts';
import type { CachedRow, HotReads } from '../../../lib/storage/hot-reads.ts';
import type { ReadResult } from '../../../lib/services/read-api.ts';
import type { RequestedOperation } from '../../../lib/protocol/requested-operation.ts';
import { textOf, valueOfRange } from '../../../lib/protocol/operation-codec.ts';
import { hashOfKey } from '../../../lib/storage/table/key-hash.ts';
import { RowCache } from '../../../lib/storage/table/cache/row-cache.ts';
import { EpochHistory } from '../../../lib/protocol/epoch-history.ts';
import type { TestServer } from '../test-server.ts';

/**
 * Stubs a node so that nothing changes it: what a request gets depends on its key alone, not on what else is
 * under way. So two servers that serve the same requests have to give the same answers, whatever the timing.
 */
export class StillNode {
  readonly written: RequestedOperation[] = [];
  ready = true;
  route: WriteRoute = { kind: 'local' };
  hotReadCount = 0;
  readonly #rows = new StillRows();
  readonly #position: Position;

  constructor({ node, stubs }: TestServer) {
    this.#position = node.reads.visiblePosition();
    node.reads.hotReads = () => this.#hotReads();
    node.reads.read = (key) => this.#read(key);
    node.writes.execute = (write) => this.#execute(write);
    node.routing.writeRoute = () => {
      this.#requireReady();
      return this.route;
    };
    stubs.whenMissing();
    stubs.forwardAnswer(() => Promise.reject(new ShiplogError('no-primary', 'no primary here')));
  }

  #requireReady(): void {
    if (!this.ready) throw new ShiplogError('not-ready', 'still loading the first snapshot');
  }

  #hotReads(): HotReads | undefined {
    if (!this.ready) return undefined;
    return {
      rows: this.#rows,
      history: HISTORY,
      visibleLsn: this.#position.lsn,
      prefetchFromDisk: () => undefined,
      timeOfDay: { shownDeadline: (ms) => ms },
      noteRead: () => {
        this.hotReadCount += 1;
      },
    };
  }

  #read(key: string): ReadResult | undefined {
    this.#requireReady();
    if (key.startsWith('missing')) return undefined;
    if (key.startsWith('boom')) throw new Error('the fake broke');
    if (key.startsWith('unready')) throw new ShiplogError('not-ready', 'the ä is missing');
    return { value: valueOf(key), position: positionOf(key) };
  }

  #execute(write: WriteRequest): void {
    if (write.kind === 'plain-set') this.#put(write);
    else if (write.kind === 'batch') this.#writeBatch(write).then(write.onResult, write.onFailed);
    else this.#write(write.operation, write.condition, write.durability).then(write.onResult, write.onFailed);
  }

  #put({ key, value, listener, durability, ttlMs }: PlainSet): void {
    const content = { key: textOf(key), value: valueOfRange(value) };
    this.#write(
      ttlMs === undefined
        ? { kind: 'put', ...content }
        : { kind: 'timed-put', ...content, expiry: { ttlMs } },
      {},
      durability,
    ).then(
      (result) => {
        if (result.outcome === 'written' && result.position !== null && result.ack === 'local') {
          listener.onSynced(result.position.lsn, HISTORY);
        } else {
          listener.onResult(result);
        }
      },
      (error: unknown) => listener.onFailed(error),
    );
  }

  async #write(
    operation: RequestedOperation,
    condition: WriteCondition,
    durability: WriteDurability = {},
  ): Promise<WriteResult> {
    this.written.push(operation);
    const { key } = operation;
    if (key.startsWith('slow')) await new Promise((resolve) => setImmediate(resolve));
    if (key.startsWith('overloaded')) {
      throw new ShiplogError('overloaded', 'the queue is full', { retryAfterS: 3 });
    }
    if (key.startsWith('full')) throw new ShiplogError('disk-full', 'no space left');
    if (key.startsWith('unknown')) {
      throw new ShiplogError('outcome-unknown', 'fenced meanwhile', { extra: { position: '1.c04d-7' } });
    }
    if (key.startsWith('boom')) throw new Error('the fake broke');
    if (operation.kind === 'delete') return { outcome: 'absent' };
    if (Object.keys(condition).length > 0) {
      return { outcome: 'precondition-failed', current: positionOf(key) };
    }
    const counted = countOf(operation);
    if (key.startsWith('memory')) return { outcome: 'written', position: null, ack: 'memory', ...counted };
    return {
      ...counted,
      outcome: 'written',
      position: positionOf(key),
      ack: key.startsWith('acked') ? 2 : ((durability.ack ?? 'local') as 'local'),
    };
  }

  /** A batch is decided as on an empty table. */
  async #writeBatch({ writes, durability }: Batch): Promise<BatchResult> {
    const index =
      'payload' in writes ? -1 : writes.findIndex(({ condition }) => condition.ifMatch !== undefined);
    if (index !== -1) return { outcome: 'precondition-failed', index, current: null };
    const position = durability.ack === 'memory' ? null : this.#position;
    const results =
      'payload' in writes
        ? Array.from({ length: writes.operationCount }, () => ({ outcome: 'written', position }) as const)
        : writes.map(({ operation }) =>
            operation.kind === 'delete'
              ? ({ outcome: 'absent' } as const)
              : ({ outcome: 'written', position, ...countOf(operation) } as const),
          );
    return { outcome: 'written', position, ack: position === null ? 'memory' : 'local', results };
  }
}

function countOf(operation: RequestedOperation): { readonly count?: string } {
  return operation.kind === 'increment' ? { count: String(operation.by) } : {};
}

/** Every second row that there is has been read before. */
class StillRows extends RowCache {
  constructor() {
    super(4_000_000, () => 0);
  }

  override find(source: Uint8Array, start: number, end: number): CachedRow | undefined {
    const key = Buffer.from(source).toString('latin1', start, end);
    const { lsn } = positionOf(key);
    if (lsn % 2 === 0 && !NOT_FOUND.test(key) && super.find(source, start, end) === undefined) {
      this.keep(Buffer.from(key), 0, key.length, hashOfKey(source, start, end), {
        value: valueOf(key),
        lsn,
        expiresAtMs: null,
      });
    }
    return super.find(source, start, end);
  }
}

const NOT_FOUND = /^(?:missing|boom|unready)/;
const HISTORY = EpochHistory.EMPTY.opened({ number: 1, id: 'c04d'.repeat(8) }, { lsn: 0, chain: 0 });

/** Some are beyond what the node shows. */
function positionOf(key: string): Position {
  return { epochNumber: 1, epochTag: 'c04d', lsn: key.startsWith('ahead') ? 1_000 : key.length };
}

function valueOf(key: string): string | Buffer {
  if (key.startsWith('binary')) return Buffer.from([0xff, 0x00, 0x0d, 0x0a]);
  if (key.startsWith('empty')) return '';
  if (key.startsWith('huge')) return 'h'.repeat(70_000);
  if (key.startsWith('unicode')) return 'žluťoučký 🐎';
  if (key.startsWith('latin')) return 'café';
  return `value of ${key.slice(0, 100)}`;
}
