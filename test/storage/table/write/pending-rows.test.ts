import { expect } from 'chai';
import * as fc from 'fast-check';
import type { DataOperation } from '../../../../lib/protocol/operation.ts';
import { operationsOf } from '../../../../lib/protocol/operation-codec.ts';
import { valueOf } from '../../../../lib/protocol/value.ts';
import { hashOfKey } from '../../../../lib/storage/table/key-hash.ts';
import { PendingRows } from '../../../../lib/storage/table/write/pending-rows.ts';
import { dataOperations } from '../../../protocol/operation-samples.ts';
import { LogWriter, answer, del, put, row } from '../../../support/log-writer.ts';
import { BINARY } from '../../../support/binary-values.ts';

const ignore = (): void => {};

function find(rows: PendingRows, key: string): ReturnType<PendingRows['get']> {
  const bytes = Buffer.from(`…${key}…`);
  const [start, end] = [3, bytes.length - 3];
  return rows.get(bytes, start, end, hashOfKey(bytes, start, end));
}

describe('PendingRows', () => {
  it('has of each key its last operation, null where that deletes it, and knows nothing of others', () => {
    const log = new LogWriter();
    const rows = new PendingRows();
    for (const batch of [
      log.write(put('a', '1'), put('b', '1')),
      log.write(del('b'), put('a', 'žluť 🐎', 7)),
    ]) {
      rows.add(batch, ignore);
    }
    expect(find(rows, 'a')).to.deep.equal(row('žluť 🐎', 4, 7));
    expect(find(rows, 'b')).to.equal(null);
    expect(find(rows, 'c')).to.equal(undefined);
  });

  it('returns a binary value that does not change when the buffer is reused', () => {
    const log = new LogWriter();
    const rows = new PendingRows();
    rows.add(log.write(put('a', BINARY)), ignore);
    const found = find(rows, 'a');
    rows.clear();
    rows.add(log.write(put('a', 'text')), ignore);
    expect(found).to.deep.equal(row(BINARY, 1));
  });

  it('has the answers to requests apart from keys of the same bytes', () => {
    const log = new LogWriter();
    const rows = new PendingRows();
    // 16 bytes that are text, too.
    const key = 'request id as is';
    const requestId = Buffer.from(key).toString('hex');
    rows.add(
      log.write(put(key, '1'), { ...answer('a', '{"absent":true}'), requestId }, put('b', '2')),
      ignore,
    );
    expect(rows.idempotencyRecordOf(Buffer.from(key))).to.deep.equal({
      lsn: 2,
      fingerprint: '0'.repeat(16),
      outcome: '{"absent":true}',
    });
    expect(find(rows, key)).to.deep.equal(row('1', 1));
    expect(rows.idempotencyRecordOf(Buffer.from('0'.repeat(16)))).to.equal(undefined);
    rows.add(log.write(del(key)), ignore);
    expect([find(rows, key), rows.idempotencyRecordOf(Buffer.from(key))?.lsn]).to.deep.equal([null, 2]);
  });

  it('gives back its batches as they were, and says of each row where it stands', () => {
    fc.assert(
      fc.property(fc.array(dataOperations, { minLength: 1, maxLength: 10 }), (batches) => {
        const log = new LogWriter();
        const rows = new PendingRows();
        const heard: Partial<DataOperation>[] = [];
        for (const operations of batches) {
          rows.add(log.write(...operations), (bytes, { isPut, keyStart, valueStart, end }) => {
            const key = bytes.toString('utf8', keyStart, valueStart);
            heard.push(
              isPut ? { kind: 'put', key, value: valueOf(bytes, valueStart, end) } : { kind: 'delete', key },
            );
          });
        }
        expect(rows.unapplied).to.deep.equal(log.batches);
        expect(rows.unapplied.flatMap(operationsOf)).to.deep.equal(batches.flat());
        expect(heard).to.deep.equal(
          batches
            .flat()
            .map((operation) =>
              operation.kind === 'put'
                ? { kind: 'put', key: operation.key, value: operation.value }
                : { kind: 'delete', key: operation.key },
            ),
        );
      }),
      { numRuns: 50 },
    );
  });

  it('finds every one of many keys while it grows, and none of them once it is cleared', () => {
    const log = new LogWriter();
    const rows = new PendingRows();
    for (const round of [1, 2]) {
      const firstLsn = log.lsn + 1;
      for (let index = 0; index < 20_000; index += 100) {
        rows.add(
          log.write(
            ...Array.from({ length: 100 }, (_, offset) =>
              put(`key ${(index + offset) % 15_000}`, `${round}.${index + offset}`),
            ),
          ),
          ignore,
        );
      }
      expect([rows.operationCount, rows.unapplied.length]).to.deep.equal([20_000, 200]);
      for (let index = 5_000; index < 20_000; index += 1) {
        expect(find(rows, `key ${index % 15_000}`)).to.deep.equal(row(`${round}.${index}`, firstLsn + index));
      }
      rows.clear();
      expect([rows.isEmpty, rows.operationCount, rows.payloadBytes]).to.deep.equal([true, 0, 0]);
      for (const index of [0, 7, 14_999]) expect(find(rows, `key ${index}`)).to.equal(undefined);
    }
  });

  it('keeps its batches until the store has the last of them', () => {
    const log = new LogWriter();
    const rows = new PendingRows();
    for (const value of ['1', '2', '3']) rows.add(log.write(put('a', value)), ignore);
    expect(rows.noteApplied(2)).to.equal(false);
    expect(rows.unapplied).to.deep.equal(log.batches.slice(2));
    expect(find(rows, 'a')).to.deep.equal(row('3', 3));
    expect(rows.noteApplied(3)).to.equal(true);
  });
});
