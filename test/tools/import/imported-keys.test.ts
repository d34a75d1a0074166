import { Readable } from 'node:stream';
import { expect } from 'chai';
import { ImportedKeys } from '../../../lib/tools/import/imported-keys.ts';

describe('the keys that the undo of a resumed import covers', () => {
  for (const [text, prefix] of [
    ['{"type":"header"}\n\n', undefined],
    ['\uFEFF{"key":"a/bc"}\r\n{"key":"a/bcd"}\n{ "value":"", "key":"a/bd"}\n{"del":"a/c"}', 'a/'],
    ['{"key":"a😀"}\n{"key":"a😁"}\n', 'a'],
    ['{"key":"a\\u0000b"}\n', 'a'],
    ['{"key":"a"}\n{"key":"b"}\n', ''],
    ['{"key":"a"}\nnonsense\n', ''],
  ] as const) {
    it(`begin with ${JSON.stringify(prefix)} for ${JSON.stringify(text)}, byte by byte`, async () => {
      const keys = new ImportedKeys();
      const chunks = Array.from(Buffer.from(text), (byte) => Buffer.of(byte));
      expect(await Readable.from(keys.noting(Readable.from(chunks))).toArray()).to.deep.equal(chunks);
      expect(keys.prefix).to.equal(prefix);
    });
  }
});
