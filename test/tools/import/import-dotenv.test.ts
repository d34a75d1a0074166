import { expect } from 'chai';
import { dotenvEntries } from '../../../lib/tools/import/import-dotenv.ts';

describe('the quotation marks of a dotenv file', () => {
  for (const [text, ...values] of [
    ['K="v"#note', 'v'],
    [String.raw`K="{\"color\":\"#fff\"}" # note`, '{"color":"#fff"}'],
    [String.raw`K="say \"#1\""`, 'say "#1"'],
    [String.raw`K="\"a\\nb\"\nc"`, '"a\\nb"\nc'],
    [String.raw`K='it\'s'`, "it's"],
    [String.raw`K='{\"a\"}'`, String.raw`{\"a\"}`],
    [String.raw`K="\\host\share"`, String.raw`\\host\share`],
    ['K="C:\\dir\\"\nL="#fff"', 'C:\\dir\\', '#fff'],
    ['K="{\r\n\\"a\\": 1\r\n}"\r\nL=', '{\n"a": 1\n}', ''],
  ] as const) {
    it(`are read as meant in ${JSON.stringify(text)}`, () => {
      expect(dotenvEntries(text).map(({ value }) => value)).to.deep.equal(values);
    });
  }

  it('are blamed only where they are wrong', () => {
    expect(() => dotenvEntries('A=1\nK="{"a":1}"')).to.throw(/^line 2 .* text after the closing one/);
    expect(() => dotenvEntries('A=1\nK: "v"')).to.throw(/^line 2 .* is not like NAME=value$/);
  });
});
