import { expect } from 'chai';
import { differenceOf } from '../../lib/console/difference.ts';
import type { StoredValue } from '../../lib/console/stored-value.ts';

describe('the difference between two values', () => {
  const changesOf = (before: StoredValue, after: StoredValue): readonly string[] =>
    differenceOf(before, after)
      .lines.filter(({ kind }) => kind !== 'same')
      .map(({ kind, parts }) => `${kind} ${parts.join('|')}`);

  it('marks the changed words in indented JSON', () => {
    expect(changesOf('{"a":1,"b":"is open"}', '{"a":1,"b":"is paid"}')).to.deep.equal([
      'removed   "b": "is |open|"',
      'added   "b": "is |paid|"',
    ]);
  });

  it('keeps a field of a hash on one line with its value', () => {
    const hash = '{"~shiplog-c7f3e19a/hash":[\n["user","ann"]\n]}';
    expect(changesOf(hash, hash.replace('ann', 'bob'))).to.deep.equal([
      'removed ["user","|ann|"]',
      'added ["user","|bob|"]',
    ]);
  });

  it('shows a change that is only in the white space', () => {
    expect(changesOf('[1,2]', '[1, 2]')).to.deep.equal(['removed [1,||2]', 'added [1,| |2]']);
    expect(changesOf('a', 'a\n')).to.deep.equal(['added ']);
  });

  it('skips long runs of equal lines', () => {
    const lines = 'line\n'.repeat(100);
    expect(changesOf(`${lines}a`, `${lines}b`)).to.deep.equal([
      'skipped 84 equal lines',
      'removed |a|',
      'added |b|',
    ]);
  });

  it('finds a change deep in a large binary value', () => {
    const before = new Uint8Array(100_000).fill(0xff);
    const after = before.with(0x10001, 0x41);
    expect(changesOf(before, after)[1]).to.equal('added 10000  ff |41 ff ff ff ff ff ff  .A|......');
    expect(differenceOf(before, after).remark).to.equal(
      'This excerpt begins at byte 65,473. The rest is equal.',
    );
  });

  it('says that large values differ beyond the excerpt, or not at all', () => {
    const large = 'x'.repeat(60_000);
    expect(differenceOf(`a${large}a`, `b${large}b`).remark).to.contain('More differences follow');
    expect(differenceOf(large, `${large}x`).remark).to.contain('The rest is equal');
    expect(differenceOf(large, large).remark).to.equal('The values do not differ.');
  });

  it('replaces all lines if too many differ', () => {
    expect(changesOf('a\n'.repeat(600), 'b\n'.repeat(600))).to.have.length(2 * 601);
  });
});
