import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { ExternalSort } from '../../../../lib/tools/import/sort/external-sort.ts';
import { ScratchError } from '../../../../lib/tools/import/sort/scratch-file.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

const CHARACTERS = ['\0', 'a', 'b', 'é', '\uffff', '😀'];

describe('an external sort', () => {
  let directory: string;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-test-'));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  for (const runBytes of [1, 500, 20_000, 10_000_000]) {
    it(`orders by the bytes of the keys, and keeps the order of equal keys, in runs of ${runBytes} bytes`, () => {
      const random = new SeededRandom(runBytes);
      const records = Array.from({ length: 1_000 }, (_, index) => ({
        key: Array.from({ length: random.below(4) }, () => random.pick(CHARACTERS)).join(''),
        value: random.bytes(random.below(random.chance(0.01) ? 30_000 : 40)),
        tag: index * 2 ** 32,
      }));
      using sort = new ExternalSort({ directory, runBytes });
      for (const { key, value, tag } of records) sort.add(key, value, tag);
      const expected = records
        .toSorted((one, other) => Buffer.from(one.key).compare(Buffer.from(other.key)))
        .map(({ value, tag }) => ({ value, tag }));
      expect([...sort.sorted()]).to.deep.equal(expected);
      expect([...sort.sorted()]).to.deep.equal(expected);
    });
  }

  it('gives its file no name, so that even a killed process leaves nothing behind', () => {
    using sort = new ExternalSort({ directory, runBytes: 1 });
    for (const key of ['b', 'a']) sort.add(key, Buffer.from(key));
    expect(readdirSync(directory)).to.deep.equal([]);
  });

  it('needs its directory only for a second run, and keeps its records if that is unusable', () => {
    using sort = new ExternalSort({ directory: join(directory, 'missing'), runBytes: 30 });
    for (const key of ['b', 'a']) sort.add(key, Buffer.from(key));
    expect(() => sort.add('c', Buffer.from('c'))).to.throw(ScratchError, /missing: .*ENOENT.*--scratch-dir/);
    expect([...sort.sorted()].map(({ value }) => value.toString())).to.deep.equal(['a', 'b']);
  });
});
