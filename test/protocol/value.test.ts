import { expect } from 'chai';
import * as fc from 'fast-check';
import { LIMITS } from '../../lib/base/limits.ts';
import {
  isBase64,
  isSameValue,
  valueDocumentOf,
  valueInDocument,
  valueOf,
} from '../../lib/protocol/value.ts';
import { BINARY, binaryValue } from '../support/binary-values.ts';

describe('a value', () => {
  it('is a string exactly if its bytes are UTF-8', () => {
    for (const text of ['', '\0', '\uFEFF', '\uFFFD', '🚢'.repeat(100)]) {
      expect(valueOf(Buffer.from(text))).to.equal(text);
    }
    // These are a lone continuation byte, an overlong NUL, a surrogate and a character that is cut off.
    for (const hex of ['80', 'c080', 'eda080', 'f09f9a']) {
      expect(valueOf(Buffer.from(hex, 'hex'))).to.deep.equal(Buffer.from(hex, 'hex'));
    }
  });

  it('shares no memory with its source, and holds no more than its own bytes', () => {
    const source = Buffer.concat([Buffer.from('ab'), BINARY, Buffer.from('c')]);
    const value = valueOf(source, 2, 5) as Buffer;
    source.fill(0);
    expect([value, value.buffer.byteLength]).to.deep.equal([BINARY, 3]);
  });

  it('is the same as another only if the bytes are', () => {
    expect([isSameValue(BINARY, Buffer.from(BINARY)), isSameValue('a', 'a')]).to.deep.equal([true, true]);
    for (const other of [Buffer.from([0xfe, 0x00, 0x80]), BINARY.toString(), undefined]) {
      expect(isSameValue(BINARY, other)).to.equal(false);
    }
  });

  it('comes back the same from JSON, in which only a binary one is base64', () => {
    expect(['a', BINARY].map(valueDocumentOf)).to.deep.equal([{ value: 'a' }, { base64: '/wCA' }]);
    expect(valueInDocument({ base64: 'YQ==' })).to.equal('a');
    fc.assert(
      fc.property(binaryValue, (value) => {
        const document = valueDocumentOf(value);
        expect(isBase64(document.base64!)).to.equal(true);
        expect(valueInDocument(document)).to.deep.equal(value);
      }),
    );
  });
});

describe('isBase64', () => {
  it('refuses what a decoder would skip or guess', () => {
    for (const text of ['YQ', 'YQ=', 'YQ=Q', 'Y===', '====', 'YQ==YQ==', 'YWJ\n', 'YW J', '-_-_']) {
      expect(isBase64(text), text).to.equal(false);
    }
  });

  it('takes an empty value and the largest one', () => {
    const largest = Buffer.alloc(LIMITS.valueBytesMax, 0xff).toString('base64');
    expect([isBase64(''), isBase64(largest)]).to.deep.equal([true, true]);
  });
});
