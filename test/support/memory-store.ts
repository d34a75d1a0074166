/**
 * A store that honours the contract of lib/storage/table/store.ts without SQLite: on any disk, in any
 * time, with a crash that loses as much as a real one may. Files that it writes are its own format.
 */
import { createHash } from 'node:crypto';
import type { DigestPoint } from '../../lib/protocol/digest-point.ts';
import { type Epoch, EpochHistory, type LogPoint } from '../../lib/protocol/epoch-history.ts';
import { assert, ShiplogError } from '../../lib/base/errors.ts';
import type { IdempotencyRecord } from '../../lib/protocol/idempotency-record.ts';
import type { Batch } from '../../lib/protocol/operation.ts';
import { operationsOf } from '../../lib/protocol/operation-codec.ts';
import { type KeyedRow, type StoredRow, digestOfRow, rowOf } from '../../lib/protocol/row.ts';
import { type ValueDocument, valueDocumentOf, valueInDocument } from '../../lib/protocol/value.ts';
import { type Clock, nextTurn } from '../../lib/env/time/clock.ts';
import { type Disk, readWhole, writeFully } from '../../lib/env/disk/disk.ts';
import { scannedRowsOf } from '../../lib/storage/table/cache/cache-fill.ts';
import { addDigests, formatDigest } from '../../lib/storage/table/check/rolling-digest.ts';
import type { ScanName, ScanRequest, ScanResult } from '../../lib/storage/table/read/scans.ts';
import type {
  AppliedState,
  DueKey,
  PrefixSizes,
  RowsCheck,
  ScannedRows,
  SnapshotFile,
  Store,
  TableCopy,
  TableDigest,
  TableRewind,
  RenewedValue,
  RenewedValueChanges,
} from '../../lib/storage/table/store.ts';
import { TableDigester } from '../../lib/storage/table/check/table-digest.ts';
import { storedOf } from './log-writer.ts';
import { rowIdOf, scansOf, sizedRowsOf } from './memory-scans.ts';
import { boundsOf } from '../../lib/protocol/key-range.ts';
import { isPageKey } from '../../lib/protocol/pages.ts';
import { ExpirySchedule } from '../../lib/storage/table/expiry/expiry-schedule.ts';
import { TableDamage } from '../../lib/storage/table/check/table-damage.ts';

/** One state of the table. Never changed: each transaction makes the next one. */
interface TableState {
  readonly applied: AppliedState;
  readonly rows: ReadonlyMap<string, StoredRow>;
  /** What writes have added to the sum of the rows' digests. */
  readonly digestChange: number;
  /** By the ids of their requests. */
  readonly answers: ReadonlyMap<string, IdempotencyRecord>;
  readonly renewed?: ReadonlyMap<string, RenewedValue>;
  readonly hasHadPages?: boolean;
}

interface SnapshotJson extends LogPoint {
  readonly format: 'memory-store';
  readonly clusterId: string;
  readonly epochs: readonly Epoch[];
  readonly rows: readonly (Omit<KeyedRow, 'value'> & ValueDocument)[];
  readonly answers?: readonly (readonly [string, IdempotencyRecord])[];
}

export interface MemoryStoreOptions {
  readonly disk: Disk;
  readonly clock: Clock;
}

export class MemoryStore implements Store {
  readonly #options: MemoryStoreOptions;
  /** What the last checkpoint made safe, then each transaction since. A crash leaves one of them. */
  #states: TableState[];
  readonly #expiries = new ExpirySchedule(this);
  /** Its rows can't be damaged. */
  readonly damage = new TableDamage();
  #metered: readonly string[] = [];
  #applying = false;
  #pinning = false;
  #closed = false;
  /** The sum of the rows' digests before all changes; undefined until the table was read. */
  #digestBase: number | undefined;
  /** A store that breaks its contract: a crash can part the rows of a transaction from its position. */
  partsTransactions = false;
  /** Another one: one row in forty is not there, though everything else of its transaction is. */
  losesRows = false;

  static create(
    options: MemoryStoreOptions & { readonly clusterId: string },
    start = { lsn: 0, chain: 0, history: EpochHistory.EMPTY },
  ): MemoryStore {
    const applied = { clusterId: options.clusterId, ...start };
    return new MemoryStore(options, [{ applied, rows: new Map(), digestChange: 0, answers: new Map() }]);
  }

  /** Opens a file that `exportSnapshot` wrote. */
  static async fromSnapshot(options: MemoryStoreOptions, path: string): Promise<MemoryStore> {
    const json = JSON.parse((await readWhole(options.disk, path)).toString('utf8')) as SnapshotJson;
    assert(json.format === 'memory-store', `${path} is no snapshot of a memory store`);
    const { clusterId, lsn, chain } = json;
    return new MemoryStore(options, [
      {
        applied: { clusterId, lsn, chain, history: new EpochHistory(json.epochs) },
        rows: new Map(json.rows.map((row) => [row.key, storedOf({ ...row, value: valueInDocument(row) })])),
        digestChange: 0,
        answers: new Map(json.answers),
        hasHadPages: json.rows.some(({ key }) => isPageKey(key)),
      },
    ]);
  }

  private constructor(options: MemoryStoreOptions, states: TableState[]) {
    this.#options = options;
    this.#states = states;
  }

  get applied(): AppliedState {
    return this.#newest.applied;
  }

  get rollingDigest(): DigestPoint | undefined {
    if (this.#digestBase === undefined) return undefined;
    return {
      lsn: this.applied.lsn,
      digest: formatDigest(addDigests(this.#digestBase, this.#newest.digestChange)),
    };
  }

  get hasHadPages(): boolean {
    return this.#newest.hasHadPages === true;
  }

  /** Transactions that a crash may take. */
  get transactionsAtRisk(): number {
    return this.#states.length - 1;
  }

  /**
   * What a new process finds after a crash: the last checkpoint and the first `kept` transactions
   * after it. This store is dead from then on.
   */
  crash(kept: number): MemoryStore {
    assert(
      kept >= 0 && kept <= this.transactionsAtRisk,
      `can't keep ${kept} of ${this.transactionsAtRisk} transactions`,
    );
    this.#closed = true;
    return new MemoryStore(this.#options, [this.#states[kept]!]);
  }

  /** As the next process finds it where only the process went: what a power cut can take is still at risk. */
  reopened(options: MemoryStoreOptions): MemoryStore {
    this.#closed = true;
    return new MemoryStore(options, [...this.#states]);
  }

  /** Returns the table that `StoreProvider.rewind` leaves. No crash can undo the rewind. */
  rewound({ point, history, keys, rows: restored }: TableRewind): MemoryStore {
    const { applied, answers } = this.#newest;
    if (applied.lsn <= point.lsn) return this;
    const rows = new Map(this.#newest.rows);
    for (const key of keys) rows.delete(key);
    for (const row of restored) rows.set(row.key, storedOf(row));
    return new MemoryStore(this.#options, [
      {
        ...this.#newest,
        applied: { clusterId: applied.clusterId, ...point, history },
        rows,
        answers: new Map([...answers].filter(([, { lsn }]) => lsn <= point.lsn)),
      },
    ]);
  }

  /** As if the file had been copied at this moment. */
  copy(): MemoryStore {
    return new MemoryStore(this.#options, [...this.#states]);
  }

  readonly isCold = false;

  prefetch(): Promise<void> {
    return Promise.resolve();
  }

  get(key: string): StoredRow | undefined {
    this.#assertOpen();
    return this.#newest.rows.get(key);
  }

  has(key: string): boolean {
    return this.get(key) !== undefined;
  }

  async dueKeys(untilMs: number, countMax: number, lagMs = 0): Promise<readonly DueKey[]> {
    this.#assertOpen();
    return this.#expiries.dueKeys(untilMs, countMax, lagMs);
  }

  idempotencyRecordOf(requestId: Buffer): IdempotencyRecord | undefined {
    this.#assertOpen();
    return this.#newest.answers.get(requestId.toString('hex'));
  }

  renewedValue(id: string): RenewedValue['value'] | undefined {
    this.#assertOpen();
    return this.#newest.renewed?.get(id)?.value;
  }

  async apply(batches: readonly Batch[], renewed?: RenewedValueChanges): Promise<void> {
    this.#assertOpen();
    assert(!this.#applying, 'apply is called again before it returned');
    assert(!this.#pinning, 'apply is called before the digest had begun');
    if (batches.length === 0) return;
    this.#applying = true;
    try {
      const next = this.#withRenewed(this.#after(batches), renewed);
      await nextTurn(this.#options.clock);
      this.#assertOpen();
      if (this.partsTransactions) this.#states.push({ ...this.#newest, applied: next.applied });
      this.#states.push(next);
      for (const [key, { lsn, expiresAtMs }] of next.rows) {
        if (lsn >= batches[0]!.firstLsn && expiresAtMs !== null) {
          this.#expiries.noteWritten([expiresAtMs, rowIdOf(key)]);
        }
      }
    } finally {
      this.#applying = false;
    }
  }

  async checkRows(onRows?: (rows: ScannedRows) => void): Promise<RowsCheck | undefined> {
    this.#assertOpen();
    await nextTurn(this.#options.clock);
    this.#assertOpen();
    const { rows, digestChange } = this.#newest;
    onRows?.(
      scannedRowsOf(
        Array.from(rows, ([key, row]) => ({ key, ...row })),
        this.applied.lsn,
      ),
    );
    const sum = sumOf(rows);
    const isSound =
      this.#digestBase === undefined ? null : sum === addDigests(this.#digestBase, digestChange);
    this.#digestBase ??= addDigests(sum, -digestChange);
    return { ...this.rollingDigest!, rowCount: rows.size, isSound };
  }

  repairRow(): Promise<boolean> {
    return Promise.resolve(false);
  }

  async checkpoint(): Promise<LogPoint | undefined> {
    this.#assertOpen();
    const safe = this.#newest;
    await nextTurn(this.#options.clock);
    this.#assertOpen();
    // What was applied meanwhile is not covered.
    this.#states = this.#states.slice(this.#states.indexOf(safe));
    return { lsn: safe.applied.lsn, chain: safe.applied.chain };
  }

  sizeBytes(): number {
    let size = 4096;
    for (const [key, row] of this.#newest.rows) size += key.length + row.value.length + 32;
    return size;
  }

  /** Its disk tells those who ask. */
  readonly freeBytes = Infinity;

  growthBytes(): number {
    return 0;
  }

  unusedBytes(): number {
    return 0;
  }

  async exportSnapshot(path: string): Promise<SnapshotFile> {
    this.#assertOpen();
    const { applied, rows, answers } = this.#newest;
    const { clusterId, lsn, chain, history } = applied;
    assert(!(await this.#options.disk.exists(path)), `${path} exists already`);
    const json: SnapshotJson = {
      format: 'memory-store',
      clusterId,
      lsn,
      chain,
      epochs: history.epochs,
      rows: [...rows].map(([key, { value, ...row }]) => ({ key, ...valueDocumentOf(value), ...row })),
      ...(answers.size > 0 && { answers: [...answers] }),
    };
    const content = Buffer.from(JSON.stringify(json));
    const file = await this.#options.disk.open(path, { mode: 'create' });
    try {
      await writeFully(file, 0, content);
      await file.sync();
    } finally {
      await file.close();
    }
    const epoch = history.epochAt(lsn);
    return {
      path,
      lsn,
      chain,
      clusterId,
      sizeBytes: content.length,
      sha256: Promise.resolve(createHash('sha256').update(content).digest('hex')),
      epoch: epoch === undefined ? { number: 0, id: '0'.repeat(32) } : { number: epoch.number, id: epoch.id },
    };
  }

  beginDigest(): { readonly begun: Promise<void>; readonly digest: Promise<TableDigest> } {
    this.#assertOpen();
    const { applied, rows } = this.#newest;
    this.#pinning = true;
    const begun = nextTurn(this.#options.clock).then(() => {
      this.#pinning = false;
    });
    const digest = begun.then(() => ({ lsn: applied.lsn, chain: applied.chain, ...digestOf(rows) }));
    return { begun, digest };
  }

  endDigests(): void {
    // They keep no checkpoint waiting.
  }

  async scan<Name extends ScanName>(name: Name, request: ScanRequest<Name>): Promise<ScanResult<Name>> {
    this.#assertOpen();
    const { applied, rows } = this.#newest;
    await nextTurn(this.#options.clock);
    return scansOf(applied.lsn, rows)[name](request as never) as ScanResult<Name>;
  }

  get prefixSizes(): PrefixSizes {
    const bytesUnder = (prefix: string): number =>
      sizedRowsOf(this.#newest.rows, boundsOf({ prefix })).reduce((sum, [, bytes]) => sum + bytes, 0);
    return new Map(this.#metered.map((prefix) => [prefix, { bytes: bytesUnder(prefix), isCounting: false }]));
  }

  async meterPrefixes(prefixes: readonly string[]): Promise<void> {
    this.#assertOpen();
    await nextTurn(this.#options.clock);
    this.#metered = prefixes;
  }

  async *rowsAfter(afterLsn: number): AsyncGenerator<KeyedRow, void> {
    this.#assertOpen();
    const { rows } = this.#newest;
    await nextTurn(this.#options.clock);
    for (const [key, row] of rows) {
      this.#assertOpen();
      if (row.lsn > afterLsn) yield { key, ...row };
    }
  }

  async copyTable(path: string, prefix = ''): Promise<TableCopy> {
    this.#assertOpen();
    assert(!(await this.#options.disk.exists(path)), `${path} exists already`);
    const { applied, rows } = this.#newest;
    await nextTurn(this.#options.clock);
    this.#assertOpen();
    const open = (): void => this.#assertOpen();
    const inOrder = [...rows].sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
    return {
      ...applied,
      rowCount: rows.size,
      rows: async function* () {
        for (const [key, row] of inOrder) {
          open();
          if (key.startsWith(prefix)) yield { key, ...row };
        }
      },
      close: () => Promise.resolve(),
    };
  }

  async close(): Promise<void> {
    this.#closed = true;
    await nextTurn(this.#options.clock);
  }

  get #newest(): TableState {
    return this.#states.at(-1)!;
  }

  #withRenewed(state: TableState, changes: RenewedValueChanges | undefined): TableState {
    const { values = [], removedThroughLsn = 0 } = changes ?? {};
    const renewed = new Map(this.#newest.renewed);
    for (const each of values) {
      if (each.lastLsn > (renewed.get(each.id)?.lastLsn ?? 0)) renewed.set(each.id, each);
    }
    for (const { id, lastLsn } of renewed.values()) if (lastLsn <= removedThroughLsn) renewed.delete(id);
    return { ...state, renewed };
  }

  #after(batches: readonly Batch[]): TableState {
    const { clusterId } = this.applied;
    let { lsn, chain, history } = this.applied;
    const rows = new Map(this.#newest.rows);
    let { digestChange, hasHadPages = false } = this.#newest;
    let answers: Map<string, IdempotencyRecord> | undefined;
    for (const batch of batches) {
      assert(
        batch.firstLsn === lsn + 1,
        `the batch holds LSNs ${batch.firstLsn} to ${batch.lastLsn}, expected ${lsn + 1} and on`,
      );
      for (const [index, operation] of operationsOf(batch).entries()) {
        const operationLsn = lsn + 1 + index;
        const isLost = this.losesRows && operationLsn % 40 === 0;
        if (operation.kind === 'put' || operation.kind === 'delete') {
          const before = rows.get(operation.key);
          const added = operation.kind === 'put' ? digestOfRow(rowOf(operation, operationLsn)) : 0;
          digestChange = addDigests(
            digestChange,
            added - (before === undefined ? 0 : digestOfRow({ key: operation.key, ...before })),
          );
        }
        if (operation.kind === 'put' && !isLost) {
          rows.set(operation.key, storedOf(rowOf(operation, operationLsn)));
        } else if (operation.kind === 'put' || operation.kind === 'delete') rows.delete(operation.key);
        hasHadPages ||= operation.kind === 'put' && isPageKey(operation.key);
        if (operation.kind === 'answer') {
          answers ??= new Map(this.#newest.answers);
          answers.set(operation.requestId, {
            lsn: operationLsn,
            fingerprint: operation.fingerprint,
            outcome: operation.outcome,
          });
        }
        if (operation.kind === 'epoch-begin') {
          assert(
            operation.parentEnd.lsn === lsn && operation.parentEnd.chain === chain,
            'the epoch begins elsewhere',
          );
          history = history.opened(operation.epoch, operation.parentEnd);
        }
      }
      lsn = batch.lastLsn;
      chain = batch.chain;
    }
    return {
      applied: { clusterId, lsn, chain, history },
      rows,
      digestChange,
      answers: answers ?? this.#newest.answers,
      hasHadPages,
    };
  }

  #assertOpen(): void {
    if (this.#closed) throw new ShiplogError('store-failed', 'the store is closed');
  }
}

/** As SQLite orders and digests them. */
export function digestOf(rows: ReadonlyMap<string, StoredRow>): {
  readonly rowCount: number;
  readonly sha256: string;
} {
  const sorted = [...rows]
    .map(([key, row]) => ({ key: Buffer.from(key), row }))
    .sort((a, b) => Buffer.compare(a.key, b.key));
  const digester = new TableDigester();
  for (const { key, row } of sorted) digester.add(key, Buffer.from(row.value), row);
  return digester.finish();
}

/** What a store's rolling digest has to be once it holds exactly these rows. */
export function rollingDigestOf(rows: ReadonlyMap<string, StoredRow>): string {
  return formatDigest(sumOf(rows));
}

function sumOf(rows: ReadonlyMap<string, StoredRow>): number {
  let sum = 0;
  for (const [key, row] of rows) sum = addDigests(sum, digestOfRow({ key, ...row }));
  return sum;
}
