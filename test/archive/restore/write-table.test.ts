import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { createSandbox } from 'sinon';
import { ArchiveReader } from '../../../lib/archive/archive-reader.ts';
import { planRestore } from '../../../lib/archive/restore-plan.ts';
import {
  type TableWork,
  writeByReplay,
  writeBySorting,
  writeTable,
} from '../../../lib/archive/restore/write-table.ts';
import { DiskFullError } from '../../../lib/base/errors.ts';
import { MIB } from '../../../lib/base/limits.ts';
import { RealDisk } from '../../../lib/env/disk/real-disk.ts';
import type { IdempotencyOperation, Operation } from '../../../lib/protocol/operation.ts';
import { pageKeyOf } from '../../../lib/protocol/pages.ts';
import { hashOfValue } from '../../../lib/protocol/renewal.ts';
import type { Value } from '../../../lib/protocol/value.ts';
import { readAppliedRecord } from '../../../lib/storage/sqlite/format/schema.ts';
import { openReader } from '../../../lib/storage/sqlite/format/sqlite-connection.ts';
import { SqliteStore } from '../../../lib/storage/sqlite/sqlite-store.ts';
import { EVERY_BYTE } from '../../support/binary-values.ts';
import { effort } from '../../support/effort.ts';
import { ArchivedLog, failureOf, put, signal } from '../archived-log.ts';

describe('a table that is restored from a sorted log', () => {
  const disk = new RealDisk();
  const sandbox = createSandbox();
  let directory: string;
  let tableCount = 0;

  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'shiplog-sorted-'))));

  afterEach(() => {
    sandbox.restore();
    rmSync(directory, { recursive: true });
  });

  async function workOf(log: ArchivedLog): Promise<TableWork> {
    const catalog = await log.catalog();
    tableCount += 1;
    return {
      disk,
      signal,
      plan: planRestore(catalog),
      newReader: () => new ArchiveReader({ store: log.store, catalog, signal }),
      target: { databasePath: join(directory, `table-${tableCount}`), clusterId: 'd'.repeat(32) },
    };
  }

  function inTable<Result>(
    { target }: TableWork,
    read: (database: ReturnType<typeof openReader>) => Result,
  ): Result {
    const database = openReader(target.databasePath);
    try {
      return read(database);
    } finally {
      database.close();
    }
  }

  const contentOf = (work: TableWork): unknown =>
    inTable(work, (database) => [
      database.pragma('integrity_check', { simple: true }),
      readAppliedRecord(database),
      database.prepare('SELECT hex(key), hex(value), lsn, expires_at_ms, digest FROM kv ORDER BY key').all(),
      database.prepare('SELECT lsn, request_id, fingerprint, outcome FROM answers').all(),
    ]);

  function renewal(key: string, value: Value, expiresAtMs?: number): Operation {
    const renewed = { key, valueBytes: Buffer.byteLength(value), valueHash: hashOfValue(value) };
    return { kind: 'renew', ...renewed, ...(expiresAtMs !== undefined && { expiresAtMs }) };
  }

  function answer(id: number): IdempotencyOperation {
    return {
      kind: 'answer',
      requestId: String(id).padStart(32, '1'),
      fingerprint: 'f'.repeat(16),
      outcome: `${id}`,
    };
  }

  async function logAfterEmptySnapshot(operations: readonly Operation[]): Promise<ArchivedLog> {
    const log = new ArchivedLog();
    await log.putSnapshot(1);
    for (const operation of operations) {
      log.write([operation]);
      log.putLog(log.lsn, log.lsn);
    }
    return log;
  }

  it('equals the replayed one, for random writes and runs of any size (slow)', async function () {
    this.timeout(300_000);
    const step = fc.record({
      kind: fc.constantFrom('put', 'put', 'put', 'renew', 'renew', 'delete', 'answer', 'epoch'),
      key: fc.constantFrom('a', 'a\0', 'ab', 'b', 'é', '\uffff', '🚢', 'z', pageKeyOf('a', '0'.repeat(32))),
      value: fc.constantFrom<Value>('', 'text', 'ü\0', EVERY_BYTE, 'long'.repeat(40_000)),
      expiresAtMs: fc.option(fc.integer({ min: 1, max: 2 ** 30 }), { nil: undefined }),
    });
    const steps = fc.array(step, { maxLength: 60, size: 'max' });
    await fc.assert(
      fc.asyncProperty(
        steps,
        steps,
        fc.constantFrom(1, 1_000, 400_000, 9 * MIB),
        async (early, late, runBytes) => {
          const log = new ArchivedLog();
          const values = new Map<string, Value>();
          const write = ({ kind, key, value, expiresAtMs }: (typeof early)[number]): void => {
            if (kind === 'epoch') log.beginEpoch(log.history.current!.number + 1);
            else if (kind === 'answer') log.write([answer(log.lsn)]);
            else if (kind === 'delete') log.write([{ kind, key }]);
            else if (kind === 'renew' && (values.get(key)?.length ?? 0) > 0) {
              log.write([renewal(key, values.get(key)!, expiresAtMs)]);
            } else {
              log.write([put(key, value, expiresAtMs)]);
              values.set(key, value);
            }
            if (kind === 'delete') values.delete(key);
            log.putLog(log.lsn, log.lsn);
          };
          early.forEach(write);
          await log.putSnapshot(log.lsn);
          late.forEach(write);
          log.write([answer(log.lsn)]);
          log.putLog(log.lsn, log.lsn);
          const [sorted, replayed] = [await workOf(log), await workOf(log)];
          expect(await writeBySorting(sorted, runBytes)).to.deep.equal(await writeByReplay(replayed));
          expect(contentOf(sorted)).to.deep.equal(contentOf(replayed));
        },
      ),
      { numRuns: effort({ quick: 5, full: 15 }) },
    );
  });

  it('is given up while the disk still has room for other programs', async () => {
    const work = await workOf(await logAfterEmptySnapshot([put('a', 'v'.repeat(100_000))]));
    sandbox.stub(disk, 'freeBytes').resolves(150_000);
    expect(await writeBySorting(work, 1).catch((error: unknown) => error)).to.be.instanceOf(DiskFullError);
    expect(readdirSync(directory)).to.deep.equal([]);
  });

  it('is refused if the log renews a missing key', async () => {
    const work = await workOf(await logAfterEmptySnapshot([renewal('a', '1')]));
    expect(await failureOf(writeBySorting(work))).to.equal(
      'archive-damaged: the log renews a key at LSN 2 that the snapshot lacks',
    );
  });

  it('is given up if the disk changes the sorted log', async () => {
    const open = disk.open.bind(disk);
    sandbox.stub(disk, 'open').callsFake(async (path, options) => {
      const file = await open(path, options);
      sandbox.stub(file, 'readAt').callsFake(async (_offset, into) => into.fill(0).length);
      return file;
    });
    const work = await workOf(await logAfterEmptySnapshot([put('a', '1')]));
    expect(await failureOf(writeBySorting(work))).to.match(/^store-failed: .*check the disk/);
  });

  it('is replayed instead if the disk has no room to sort a long log (slow)', async () => {
    const log = await logAfterEmptySnapshot(['a', 'b', 'c'].map((key) => put(key, randomBytes(6 * MIB))));
    const apply = sandbox.spy(SqliteStore.prototype, 'apply');
    expect(await writeTable(await workOf(log))).to.include({ rowCount: 3 });
    expect(apply.called).to.equal(false);
    sandbox.stub(disk, 'open').rejects(new DiskFullError('no room'));
    expect(await writeTable(await workOf(log))).to.include({ rowCount: 3 });
    expect(apply.called).to.equal(true);
  });
});
