import { expect } from 'chai';
import * as fc from 'fast-check';
import { CommandParser } from '../../../lib/redis/gateway/connection/command-parser.ts';
import type { Argv } from '../../../lib/redis/evaluator/resp/argv.ts';
import { ReplyError } from '../../../lib/redis/evaluator/resp/reply.ts';
import { encodeCommand } from '../wire.ts';
import { effort } from '../../support/effort.ts';

const BYTES = fc.uint8Array().map((bytes) => Buffer.from(bytes).toString('latin1'));
const COMMAND = fc.array(BYTES, { minLength: 1 });
const CHUNK_LENGTH = fc.integer({ min: 1, max: 40 });

/** Returns the commands, followed by the message of an error if there is one. */
function parse(input: string, chunkLength = input.length): (Argv | string)[] {
  const parser = new CommandParser();
  const results = [];
  try {
    for (let start = 0; start < input.length; start += chunkLength) {
      parser.push(input.slice(start, start + chunkLength));
      for (let argv = parser.next(1_000); argv; argv = parser.next(1_000)) results.push(argv);
    }
  } catch (error) {
    if (!(error instanceof ReplyError)) throw error;
    results.push(error.message);
  }
  return results;
}

describe("the gateway's parser", () => {
  it('reads any commands, however they are cut', () => {
    fc.assert(
      fc.property(fc.array(COMMAND), CHUNK_LENGTH, (commands, chunkLength) => {
        expect(parse(commands.map(encodeCommand).join(''), chunkLength)).to.deep.equal(commands);
      }),
    );
  });

  it('holds no bytes after a count that is no number', () => {
    const parser = new CommandParser();
    parser.push('*x\r\n');
    expect(() => parser.next(1_000)).to.throw('invalid multibulk length');
    expect(parser.heldBytes).to.equal(0);
  });

  it('gives commands or a protocol error for any bytes, and the same however they are cut', () => {
    const syntax = fc.constantFrom(
      '*',
      '$',
      '\r\n',
      '\n',
      '-',
      '1',
      '0',
      '9999999999',
      '"',
      "'",
      '\\',
      ' ',
      '*2\r\n',
      '$1\r\n',
    );
    const pieces = fc.array(fc.oneof(syntax, syntax, BYTES, COMMAND.map(encodeCommand)), { size: 'medium' });
    fc.assert(
      fc.property(pieces, CHUNK_LENGTH, (parts, chunkLength) => {
        const whole = parse(parts.join(''));
        expect(parse(parts.join(''), chunkLength)).to.deep.equal(whole);
        expect(whole).not.to.deep.include([]);
      }),
      { numRuns: effort({ quick: 300, full: 2_000 }) },
    );
  });

  it('reads an inline command, with quotes and escapes', () => {
    expect(parse(`\r\nset 'a b' "\\x41\\n" ""\n`)).to.deep.equal([['set', 'a b', 'A\n', '']]);
  });

  for (const [input, reason] of [
    ['*2147483647\r\n', 'invalid multibulk length'],
    ['*1\r\n$9999999999\r\n', 'invalid bulk length'],
    ['*1\r\n$-1\r\n', 'invalid bulk length'],
    ['*1\r\n$2000\r\n', 'more than 1000 bytes'],
    ['*1\r\n:1\r\n', "expected '$', got ':'"],
    ['*1\r\n$1\r\nabc', 'invalid CRLF'],
    ['get "a\n', 'unbalanced quotes'],
    ['x'.repeat(70_000), 'too big'],
  ] as const) {
    it(`refuses ${JSON.stringify(input.slice(0, 20))} without waiting for more`, () => {
      expect(parse(input)[0]).to.contain(reason);
    });
  }
});
