import { expect } from 'chai';
import { compressInThread } from '../../../lib/archive/format/compression.ts';
import { sha256Of } from '../../../lib/archive/format/envelope.ts';
import { decodeEpochObject, encodeEpochObject } from '../../../lib/archive/format/epoch-object.ts';
import { decodeLogObject } from '../../../lib/archive/format/log-object.ts';
import { decodeManifest } from '../../../lib/archive/format/manifest.ts';
import { parseObject } from '../../../lib/archive/format/object-names.ts';
import { decodePart, PartEncoder } from '../../../lib/archive/format/snapshot-part.ts';
import { LIMITS } from '../../../lib/base/limits.ts';
import { storedRowOf } from '../../../lib/services/past/archived-past.ts';
import { EVERY_BYTE } from '../../support/binary-values.ts';
import { testEpoch } from '../../support/log-writer.ts';
import { ArchivedLog, put } from '../archived-log.ts';
import { encodeLogObject } from '../encode-log-object.ts';

describe("the codecs of the archive's objects", () => {
  let log: ArchivedLog;
  beforeEach(() => {
    log = new ArchivedLog();
    log.writeThrough(4);
  });

  const encodeLog = (): ReturnType<typeof encodeLogObject> =>
    encodeLogObject(log.clusterId, testEpoch(1), { chainBefore: 0, batches: log.batches });

  it('names a log object by its range, its chain and the latest time of any of its frames', () => {
    log.write([put('after the clock', 'was set back')], 500);
    const { body, ...object } = encodeLog();
    expect(object).to.include({ firstLsn: 1, lastLsn: 5, chain: log.batches[4]!.chain, wallMs: 4_000 });
    expect(parseObject(object)).to.deep.equal(object);
    expect(decodeLogObject(object, body)).to.deep.equal({ chainBefore: 0, batches: log.batches });
  });

  it('ignores names that are not part of the format', () => {
    const { name } = encodeLog();
    for (const other of ['README', `${name}.tmp`, `copy/${name}`, `${log.clusterId}/index/1`]) {
      expect(parseObject({ name: other, sizeBytes: 1 }), other).to.equal(undefined);
    }
  });

  it('refuses to encode batches that do not continue the chain', () => {
    log.batches.splice(2, 1);
    expect(encodeLog).to.throw('the frame at LSN 4 gives the chain');
  });

  it('never decodes other frames from a log object with a flipped bit or a cut end', () => {
    const object = encodeLog();
    for (let index = 0; index < object.body.length; index += 1) {
      const flipped = Buffer.from(object.body);
      flipped[index]! ^= 1 << (index % 8);
      for (const body of [flipped, object.body.subarray(0, index)]) {
        let batches: unknown;
        try {
          ({ batches } = decodeLogObject(object, body));
        } catch (error) {
          expect(error).to.deep.include({ code: 'archive-damaged', extra: { object: object.name } });
          continue;
        }
        expect(batches, `byte ${index}`).to.deep.equal(log.batches);
      }
    }
  });

  it('refuses an object that was stored under the name of another', async () => {
    const [first, manifest] = [encodeLog(), (await log.putSnapshot(4)).at(-1)!];
    const epoch = encodeEpochObject(log.clusterId, log.history);
    log.writeThrough(5);
    expect(() => decodeLogObject(encodeLog(), first.body)).to.throw(`content of ${first.name}`);
    expect(() => decodeEpochObject('other', epoch.body)).to.throw(`content of ${epoch.name}`);
    expect(() => decodeManifest('other', log.store.objects.get(manifest)!)).to.throw(
      `content of ${manifest}`,
    );
  });

  it('asks for a newer Shiplog if an object has a later format', () => {
    const object = encodeLog();
    object.body.writeUInt32LE(2, 8);
    expect(() => decodeLogObject(object, object.body)).to.throw(/has format 2.*run the newer Shiplog/);
    expect(() => decodeEpochObject('epoch', documentOf({ format: 2 }))).to.throw('has format 2');
  });

  it('ignores unknown members of a document, and refuses a history with a hole', () => {
    log.beginEpoch(2);
    const { name } = encodeEpochObject(log.clusterId, log.history);
    const document = { format: 1, clusterId: log.clusterId, history: log.history, later: true };
    expect(decodeEpochObject(name, documentOf(document)).epochs).to.deep.equal(log.history.epochs);
    const history = log.history.epochs.map((epoch) => ({ ...epoch, firstLsn: epoch.firstLsn + 1 }));
    expect(() => decodeEpochObject(name, documentOf({ ...document, history }))).to.throw('a field is');
  });

  it('ends a part of small rows by their number, and writes no part for an empty table', async () => {
    const keys = Array.from({ length: 20_001 }, (_, index) => String(100_000 + index));
    const rows = keys.map((key) => ({ key, value: '', lsn: 2, expiresAtMs: null }));
    await log.putSnapshot(1);
    await log.putSnapshot(4, { rows, partBytes: Infinity });
    const { snapshots } = await log.catalog();
    const rowCounts = snapshots.map(({ manifest }) => manifest.parts.map(({ rowCount }) => rowCount));
    expect(rowCounts).to.eql([[], [20_000, 1]]);
  });

  it('keeps every kind of row in a part', async () => {
    const rows = [
      { key: 'binary', value: EVERY_BYTE, lsn: 2, expiresAtMs: 5 },
      { key: 'empty', value: '', lsn: 1, expiresAtMs: 0 },
      { key: 'largest', value: 'x'.repeat(LIMITS.valueBytesMax), lsn: 2 ** 40, expiresAtMs: 2 ** 45 },
      { key: 'nul \0 🚢', value: 'ü'.repeat(100), lsn: 3, expiresAtMs: null },
    ];
    const encoder = new PartEncoder();
    for (const row of rows) encoder.add(row);
    const { body, entry } = await encoder.take(compressInThread);
    expect(entry).to.include({ firstKey: 'binary', lastKey: 'nul \0 🚢', rowCount: 4 });
    const decoded = decodePart('part', body, entry);
    expect(decoded.map((row) => ({ key: String(row.key), ...storedRowOf(row) }))).to.eql(rows);
  });
});

function documentOf(document: object): Buffer {
  const line = `${JSON.stringify(document)}\n`;
  return Buffer.from(`${line}{"sha256":"${sha256Of(Buffer.from(line))}"}\n`);
}
