import { expect } from 'chai';
import * as fc from 'fast-check';
import { compactJson, indentJson, isJsonDocument } from '../../lib/console/json-text.ts';
import { ANY_CHARACTER } from '../support/any-character.ts';

describe('JSON in the console', () => {
  it('is indented and compacted as JSON.stringify does it', () => {
    fc.assert(
      fc.property(fc.array(fc.jsonValue({ maxDepth: 4, stringUnit: ANY_CHARACTER })), (value) => {
        const [compact, indented] = [JSON.stringify(value), JSON.stringify(value, null, 2)];
        expect([indentJson(compact), compactJson(indented)]).to.deep.equal([indented, compact]);
      }),
    );
  });

  it('keeps large numbers, escapes, repeated names and their order', () => {
    const text = String.raw`{"2":12345678901234567890,"1":1.0,"1":"\u00e9\"\\"}`;
    expect(compactJson(indentJson(text))).to.equal(text);
  });

  it('grows only in proportion if it is nested deeply', () => {
    const text = '['.repeat(2_000) + ']'.repeat(2_000);
    expect(indentJson(text).length).to.be.below(50 * text.length);
  });

  it('is only an object or an array', () => {
    expect([' {}', '[1]', '1', '"a"', '{a}', ''].filter(isJsonDocument)).to.deep.equal([' {}', '[1]']);
  });
});
