import { Readable } from 'node:stream';
import { expect } from 'chai';
import { ImportedKeys } from '../../../lib/tools/import/imported-keys.ts';

describe('the keys that the undo of an import covers', () => {
  for (const [text, range] of [
    ['{"type":"header"}\n\n', undefined],
    ['\uFEFF{"key":"a/bc"}\r\n{"key":"a/bcd"}\n{ "value":"", "key":"a/bd"}\n{"del":"a/c"}', { prefix: 'a/' }],
    ['{"key":"a😀"}\n{"key":"a😁"}\n', { prefix: 'a' }],
    ['{"key":"a\\u0000b"}\n', { prefix: 'a' }],
    ['{"key":"a"}\n{"key":"b"}\n', { all: 'yes' }],
    ['{"key":"a"}\nnonsense\n', { all: 'yes' }],
  ] as const) {
    it(`are ${JSON.stringify(range)} for ${JSON.stringify(text)}, byte by byte`, async () => {
      const keys = new ImportedKeys();
      const chunks = Array.from(Buffer.from(text), (byte) => Buffer.of(byte));
      expect(await Readable.from(keys.noting(Readable.from(chunks))).toArray()).to.deep.equal(chunks);
      expect(keys.range).to.deep.equal(range);
    });
  }
});
