/** The calls that follow a flip. Each throws if the node refuses it, and `WrongResult` if it succeeds wrongly. */
import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect, isDeepStrictEqual } from 'node:util';
import Database from 'better-sqlite3';
import { createSandbox } from 'sinon';
import { isPageKey } from '../../../lib/protocol/pages.ts';
import type { KeyedRow, RowContent } from '../../../lib/protocol/row.ts';
import type { KeyListRequest, ListedEntry } from '../../../lib/services/read-api.ts';
import { VALUE_FIELD } from '../../../lib/storage/sqlite/format/row-columns.ts';
import { unlessDamaged } from '../../../lib/storage/table/check/table-damage.ts';
import { EvictionPass } from '../../../lib/write/background/eviction-pass.ts';
import { startLocalGateway } from '../../redis/local-gateway.ts';
import { Wire } from '../../redis/wire.ts';
import type { LoggedNode } from './logged-node.ts';
import { PREFIXES, type SampleTable, increment } from './sample-table.ts';

export class WrongResult extends Error {}

export type JudgedCall = (logged: LoggedNode, sample: SampleTable) => Promise<void> | void;

const PAGE_KEYS = 700;

/** These change nothing. The reads come last, because they leave hints from which a listing could profit. */
export const READS = {
  listing: (logged) => list(logged, { detail: 'key' }),
  'listing, reverse': (logged) => list(logged, { detail: 'key', isReverse: true }),
  'listing, delimiter': listFolders,
  'listing, values': (logged) => list(logged, { detail: 'value' }),
  count,
  export: (logged) => exportRows(logged, ''),
  'export, prefix': (logged) => exportRows(logged, PREFIXES.small),
  // An export reads so few rows through the index.
  'export, one key': (logged) => exportRows(logged, logged.liveRows(PREFIXES.evicted)[0]!.key),
  backup,
  "archive's copy": copyForArchive,
  expiry,
  read: (logged) => read(logged, logged.loggedRows()),
} satisfies Record<string, JudgedCall>;

/** One of these may stop the node, so their order varies. */
export const WRITES = {
  delete: (logged) => deleteByPrefix(logged, PREFIXES.small),
  'delete, large': (logged) => deleteByPrefix(logged, PREFIXES.large),
  FLUSHDB: flush,
  eviction: evict,
  undo,
  retry,
} satisfies Record<string, JudgedCall>;

async function list(logged: LoggedNode, request: Omit<KeyListRequest, 'limit'>): Promise<void> {
  const hasValues = request.detail === 'value';
  const expected = listedRows(logged).map((row) => (hasValues ? row : row.key));
  const found = (await entriesOf(logged, request)).map(({ key, value, position, expiresAtMs }) =>
    hasValues ? { key, value, lsn: position?.lsn, expiresAtMs } : key,
  );
  expectSame(found, request.isReverse === true ? expected.reverse() : expected);
}

async function listFolders(logged: LoggedNode): Promise<void> {
  for (const prefix of ['', 'customer/', PREFIXES.small]) {
    const folderOf = ({ key }: KeyedRow): string => key.slice(0, key.indexOf('/', prefix.length) + 1) || key;
    const found = await entriesOf(logged, { prefix, delimiter: '/', detail: 'key' });
    expectSame(keysOf(found), [...new Set(listedRows(logged, prefix).map(folderOf))]);
  }
}

async function entriesOf(
  { node }: LoggedNode,
  request: Omit<KeyListRequest, 'limit'>,
): Promise<ListedEntry[]> {
  const entries: ListedEntry[] = [];
  while (entries.length < 10 * PAGE_KEYS) {
    const after = entries.at(-1)?.key;
    const page = await node.reads.listKeys({
      ...request,
      limit: PAGE_KEYS,
      ...(after !== undefined && { after }),
    });
    entries.push(...page.entries);
    if (page.isLast) return entries;
  }
  throw new WrongResult('the pages do not end');
}

async function count(logged: LoggedNode): Promise<void> {
  for (const prefix of ['', PREFIXES.large, PREFIXES.flushed]) {
    expectSame([(await logged.node.reads.countKeys({ prefix })).count], [listedRows(logged, prefix).length]);
  }
}

async function exportRows(logged: LoggedNode, prefix: string): Promise<void> {
  const { reads } = logged.node;
  const table = await reads.exportTable(prefix);
  try {
    expectSame((await allOf(table.rows())).map(contentOf), logged.liveRows(prefix).map(contentOf));
    expectSame([table.clusterId, table.position], [logged.node.clusterId, reads.visiblePosition()]);
  } finally {
    await table.close();
  }
}

/** A new replica gets the same file. It must have each row and each idempotency record, also by their indexes. */
async function backup(logged: LoggedNode, { directory, history }: SampleTable): Promise<void> {
  const { store } = logged.engine;
  const path = `${directory}/backup`;
  const snapshot = await store.exportSnapshot(path);
  await snapshot.sha256;
  const copy = new Database(path, { readonly: true });
  try {
    const rows = `SELECT key, ${VALUE_FIELD} AS value, lsn, expires_at_ms AS expiresAtMs FROM kv ORDER BY key`;
    expectSame(copy.prepare(rows).all(), logged.loggedRows());
    const records = copy.prepare('SELECT lower(hex(request_id)) FROM answers ORDER BY lsn').pluck().all();
    expectSame(
      records,
      history.requests.map(({ request }) => request.requestId),
    );
    expectAtEnd(logged, snapshot);
  } finally {
    copy.close();
    rmSync(path);
  }
}

async function copyForArchive(logged: LoggedNode, { directory }: SampleTable): Promise<void> {
  const copy = await logged.engine.store.copyTable(`${directory}/copy`);
  try {
    expectSame(await allOf(copy.rows()), logged.loggedRows());
    expectAtEnd(logged, copy);
    expectSame(copy.history.epochs, logged.engine.history.epochs);
  } finally {
    await copy.close();
  }
}

/** The primary deletes the keys that this search finds. One that it misses stays hidden, and waits for the scan. */
async function expiry(logged: LoggedNode): Promise<void> {
  const due = new Set(keysOf(await logged.engine.table.expiredKeys(1_000)));
  expectSame(
    keysOf(logged.liveRows()).filter((key) => due.has(key)),
    [],
  );
  if (due.size < logged.loggedRows().length - logged.liveRows().length) throw new Error('some keys stay');
}

/** Reads each of the keys, even after a refusal. */
function read(logged: LoggedNode, keys: readonly { readonly key: string }[]): void {
  const live = new Map(logged.liveRows().map((row) => [row.key, row]));
  const found = keys.flatMap(({ key }) => {
    const row = unlessDamaged(() => logged.node.reads.read(key), 'refused');
    if (row === 'refused') return [];
    return {
      key,
      row: row && { key, value: row.value, lsn: row.position.lsn, expiresAtMs: row.expiresAtMs ?? null },
    };
  });
  expectSame(
    found.map(({ row }) => row),
    found.map(({ key }) => live.get(key)),
  );
  if (found.length < keys.length) throw new Error('some reads are refused');
}

async function deleteByPrefix(logged: LoggedNode, prefix: string): Promise<void> {
  await removal(logged, prefix, async () => {
    const response = await fetch(`${logged.served.url}/keys?prefix=${prefix}&progress=false`, {
      method: 'DELETE',
      headers: { connection: 'close' },
    });
    const answer = await response.text();
    if (!answer.includes('"done"')) throw new Error(answer);
  });
}

async function flush(logged: LoggedNode): Promise<void> {
  const { served, environment } = logged;
  await removal(logged, PREFIXES.flushed, async () => {
    await using gateway = await startLocalGateway([served], { environment, hasNearCache: false });
    using wire = new Wire(gateway.port);
    const reply = await wire.call('flushdb');
    if (reply !== '+OK') throw new Error(reply);
  });
}

async function removal(logged: LoggedNode, prefix: string, remove: () => Promise<void>): Promise<void> {
  const keys = logged.liveRows(prefix);
  await sparingOthers(logged, prefix, remove);
  expectSame(keysOf(logged.liveRows(prefix)), []);
  const { table } = logged.engine;
  await logged.unlessStuck(table.appliedThrough(table.visible.lsn));
  read(logged, keys);
}

/** The bound takes about a third of the keys that have a deadline, the oldest first. */
async function evict(logged: LoggedNode): Promise<void> {
  const { served, config, environment } = logged;
  const before = logged.liveRows(PREFIXES.evicted).sort((one, other) => one.lsn - other.lsn);
  const oldest = before.filter(({ expiresAtMs }) => expiresAtMs !== null).slice(0, before.length / 2);
  const sandbox = createSandbox();
  const pass = sandbox.spy(EvictionPass.prototype, 'run');
  try {
    await sparingOthers(logged, PREFIXES.evicted, async () => {
      served.applyConfig({ ...config, evict: [`${PREFIXES.evicted}=3500B`] });
      for (let step = 0; step < 50 && !pass.called; step += 1) {
        await sleep(1);
        environment.clock.advanceSync(50);
      }
      if (!pass.called) throw new Error('no eviction begins');
      await logged.unlessStuck(pass.firstCall.returnValue);
    });
  } finally {
    sandbox.restore();
    served.applyConfig(config);
    const left = new Set(logged.liveRows(PREFIXES.evicted));
    expectSame(keysOf(before.filter((row) => !left.has(row) && !oldest.includes(row))), []);
  }
  if (logged.liveRows(PREFIXES.evicted).length === before.length) throw new Error('nothing is evicted');
}

async function undo(logged: LoggedNode, { history: { undone } }: SampleTable): Promise<void> {
  const prefix = PREFIXES.undone;
  const request = {
    range: { prefix },
    to: { kind: 'position', position: undone.position },
    until: undefined,
    isDryRun: false,
    durability: {},
    signal: new AbortController().signal,
  } as const;
  await sparingOthers(logged, prefix, () => logged.node.past.undo(request, () => Promise.resolve()));
  expectSame(logged.liveRows(prefix).map(contentOf), undone.rows.map(contentOf));
}

/** Repeats each request, even after a refusal. */
async function retry(logged: LoggedNode, { history: { requests } }: SampleTable): Promise<void> {
  let refusal: unknown;
  for (const { key, request, result } of requests) {
    logged.forgetDamage();
    const repeated = await increment(logged, key, request).catch((error: unknown) => void (refusal = error));
    if (repeated !== undefined) expectSame([repeated], [{ ...result, isReplayed: true }]);
  }
  if (refusal !== undefined) throw refusal as Error;
}

/** Even a call that fails must not change a key outside its prefix. */
async function sparingOthers(logged: LoggedNode, prefix: string, call: () => Promise<void>): Promise<void> {
  const others = (): KeyedRow[] => logged.liveRows().filter(({ key }) => !key.startsWith(prefix));
  const before = others();
  await call().finally(() => expectSame(others(), before));
}

function expectAtEnd(
  { engine }: LoggedNode,
  { clusterId, lsn, chain }: { readonly clusterId: string; readonly lsn: number; readonly chain: number },
): void {
  expectSame([clusterId, lsn, chain], [engine.clusterId, engine.wal.end.lsn, engine.wal.end.chain]);
}

function expectSame(found: readonly unknown[], expected: readonly unknown[]): void {
  for (let index = 0; index < Math.max(found.length, expected.length); index += 1) {
    if (isSame(found[index], expected[index])) continue;
    const [got, wanted] = [found, expected].map((items) =>
      inspect(items[index], { breakLength: Infinity, maxStringLength: 60 }),
    );
    throw new WrongResult(
      `item ${index} of ${found.length} is ${got}, expected ${wanted} of ${expected.length}`,
    );
  }
}

/** A round compares tens of thousands of flat rows, for which `isDeepStrictEqual` alone is slow. */
function isSame(found: unknown, expected: unknown): boolean {
  if (!(found instanceof Object && expected instanceof Object)) return found === expected;
  for (const name in expected) {
    const [one, other] = [found[name as never], expected[name as never]];
    if (one !== other && !isDeepStrictEqual(one, other)) return false;
  }
  return true;
}

function listedRows(logged: LoggedNode, prefix = ''): KeyedRow[] {
  return logged.liveRows(prefix).filter(({ key }) => !isPageKey(key));
}

async function allOf<Row>(rows: AsyncIterable<Row>): Promise<Row[]> {
  const all = [];
  for await (const row of rows) all.push(row);
  return all;
}

function keysOf(rows: readonly { readonly key: string }[]): string[] {
  return rows.map(({ key }) => key);
}

function contentOf({ key, value, expiresAtMs = null }: RowContent): RowContent {
  return { key, value, expiresAtMs };
}
