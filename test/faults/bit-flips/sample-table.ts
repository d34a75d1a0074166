/** The small table that the campaign damages, in a data directory that it can put back as it was. */
import { readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { IdempotentRequest } from '../../../lib/protocol/idempotency-record.ts';
import type { DataOperation, PutOperation } from '../../../lib/protocol/operation.ts';
import type { Position } from '../../../lib/protocol/position.ts';
import type { KeyedRow } from '../../../lib/protocol/row.ts';
import { type WriteResult, executeBatch } from '../../../lib/services/write-api.ts';
import { executeSingle } from '../../support/execute.ts';
import { collectionOf } from '../../support/paged-collection.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { LoggedNode } from './logged-node.ts';

/** Each call that writes has its own keys. */
export const PREFIXES = {
  small: 'customer/2/',
  /** It has more keys than the first page of a delete, which goes on in row order. */
  large: 'log/',
  flushed: 'redis/0/',
  evicted: 'cache/',
  undone: 'doc/',
  counters: 'counter/',
} as const;

const SHORT_TTL_MS = 30_000;
const LONG_TTL_MS = 86_400_000;
const REQUEST_COUNT = 60;

export interface PastRequest {
  readonly key: string;
  readonly request: IdempotentRequest;
  readonly result: WriteResult;
}

export interface SampleHistory {
  /** An undo goes back to this position, and to these rows. */
  readonly undone: { readonly position: Position; readonly rows: readonly KeyedRow[] };
  readonly requests: readonly PastRequest[];
  readonly rows: readonly KeyedRow[];
}

export class SampleTable {
  readonly directory: string;
  readonly path: string;
  readonly history: SampleHistory;
  readonly #files: ReadonlyMap<string, Buffer>;

  static async create(directory: string): Promise<SampleTable> {
    return new SampleTable(directory, await writeHistory(directory));
  }

  private constructor(directory: string, history: SampleHistory) {
    this.directory = directory;
    this.history = history;
    this.#files = new Map(filesIn(directory).map((path) => [path, readFileSync(path)]));
    this.path = this.#files.keys().find((path) => path.endsWith('store.sqlite'))!;
  }

  /** The files stay the same ones, because a node would check a copied directory before it starts. */
  reset(): void {
    for (const path of filesIn(this.directory)) if (!this.#files.has(path)) rmSync(path);
    for (const [path, content] of this.#files) writeFileSync(path, content);
  }

  /** For this node the short TTLs are over, and their rows are still in the table. */
  start(): Promise<LoggedNode> {
    return LoggedNode.start({
      directory: this.directory,
      rows: this.history.rows,
      laterMs: 2 * SHORT_TTL_MS,
    });
  }
}

export function increment(
  { node }: LoggedNode,
  key: string,
  request: IdempotentRequest,
): Promise<WriteResult> {
  return executeSingle(node.writes, { kind: 'increment', key, by: 1n }, {}, {}, request);
}

async function writeHistory(directory: string): Promise<SampleHistory> {
  await using logged = await LoggedNode.start({ directory, rows: [], laterMs: 0 });
  const random = new SeededRandom(1);
  const write = (operations: readonly DataOperation[]): Promise<unknown> =>
    executeBatch(
      logged.node.writes,
      operations.map((operation) => ({ operation, condition: {} })),
    );
  await write(firstWrites(random, logged.environment.clock.wallMs()));
  const undone = { position: logged.node.reads.visiblePosition(), rows: logged.loggedRows(PREFIXES.undone) };
  await write(
    undone.rows.map(({ key }, index): DataOperation => {
      if (index % 3 === 0) return { kind: 'delete', key };
      return { kind: 'put', key: index % 3 === 1 ? key : `${key}-copy`, value: 'a mistake' };
    }),
  );
  const requests = [];
  for (let index = 0; index < REQUEST_COUNT; index += 1) {
    const key = `${PREFIXES.counters}${index % 10}`;
    const request = {
      requestId: random.bytes(16).toString('hex'),
      fingerprint: random.bytes(8).toString('hex'),
    };
    requests.push({ key, request, result: await increment(logged, key, request) });
  }
  return { undone, requests, rows: logged.loggedRows() };
}

/** The keys come in random order, so that the order of the rows is not that of the index. */
function firstWrites(random: SeededRandom, nowMs: number): readonly DataOperation[] {
  const puts = (prefix: string, count: number, ttlMs?: number): PutOperation[] =>
    Array.from({ length: count }, () => ({
      kind: 'put',
      key: prefix + random.bytes(4).toString('hex'),
      value: random.bytes(4 + random.below(12)).toString('hex'),
      ...(ttlMs !== undefined && { expiresAtMs: nowMs + ttlMs + random.below(1_000) }),
    }));
  const { root, pages } = collectionOf('redis/1/set', ['ann', 'bob', 'eve']);
  const rows: PutOperation[] = [
    ...puts(PREFIXES.large, 1_200),
    ...puts(PREFIXES.large, 20, LONG_TTL_MS),
    ...puts(PREFIXES.large, 10, SHORT_TTL_MS),
    ...[1, 2, 3].flatMap((customer) => puts(`customer/${customer}/order-`, 60)),
    ...puts(PREFIXES.small, 10, LONG_TTL_MS),
    ...puts(`${PREFIXES.flushed}session:`, 120, LONG_TTL_MS),
    ...puts(`${PREFIXES.flushed}session:`, 20, SHORT_TTL_MS),
    ...puts(`${PREFIXES.flushed}user:`, 30),
    ...puts(PREFIXES.evicted, 120, LONG_TTL_MS),
    ...puts(PREFIXES.evicted, 20),
    ...puts(PREFIXES.undone, 60),
    { kind: 'put', key: 'file/binary', value: Buffer.alloc(200, 0xff) },
    { kind: 'put', key: 'file/overflowing', value: 'v'.repeat(6_000) },
  ];
  const shuffled = rows.map((row) => ({ row, rank: random.uniform() }));
  return [...pages, root, ...shuffled.sort((one, other) => one.rank - other.rank).map(({ row }) => row)];
}

function filesIn(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
}
