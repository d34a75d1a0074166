import { expect } from 'chai';
import { array, assert, constantFrom, property } from 'fast-check';
import { linesOfRelease, mergeLines } from './merged-lines.ts';

describe('the merged lines of several releases', () => {
  it('have each line once, with its first and last release', () => {
    const merged = mergeLines([
      { version: '0.9.0', lines: ['kept', 'lost'] },
      { version: '0.10.0', lines: ['added', 'kept', 'lost'] },
      { version: '0.11.0', lines: ['added', 'kept'] },
    ]);
    expect(merged).to.deep.equal(['0.10.0.. added', '0.9.0.. kept', '0.9.0..0.10.0 lost']);
  });

  it('give back the text of each release, even if lines repeat, move or return', () => {
    const text = array(constantFrom('a', 'b', '}', '', '  c', '1..2 d'));
    assert(
      property(array(text), (texts) => {
        const releases = texts.map((lines, index) => ({ version: `0.${index + 8}.0`, lines }));
        const merged = mergeLines(releases);
        expect(releases.map(({ version }) => linesOfRelease(merged, version))).to.deep.equal(texts);
      }),
    );
  });

  it('refuse a line that names no release', () => {
    expect(() => linesOfRelease(['shiplog get'], '0.9.0')).to.throw('found: shiplog get');
  });
});
