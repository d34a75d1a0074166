import { expect } from 'chai';
import * as fc from 'fast-check';
import { RedisRefusal, ReplyParser } from '../../../lib/redis/import/reply-parser.ts';

const REPLIES: readonly (readonly [wire: string, reply: unknown])[] = [
  ['+OK\r\n', 'OK'],
  ['-ERR no\r\n', new RedisRefusal('ERR no')],
  [':-2\r\n', -2],
  [':253402300799999\r\n', 253_402_300_799_999],
  ['$0\r\n\r\n', ''],
  ['$4\r\n\xff\r\n$\r\n', '\xff\r\n$'],
  ['$-1\r\n', null],
  ['*-1\r\n', null],
  ['*3\r\n*0\r\n*1\r\n_\r\n-ERR no\r\n', [[], [null], new RedisRefusal('ERR no')]],
  ['%1\r\n+proto\r\n:3\r\n', ['proto', 3]],
  ['=6\r\ntxt:up\r\n', 'txt:up'],
  ['>2\r\n+invalidate\r\n*1\r\n$1\r\nk\r\n', { push: ['invalidate', ['k']] }],
];

function parse(chunks: readonly string[]): readonly unknown[] {
  const parsed: unknown[] = [];
  const parser = new ReplyParser({
    onReply: (reply) => parsed.push(reply),
    onPush: (push) => parsed.push({ push }),
  });
  for (const chunk of chunks) parser.push(Buffer.from(chunk, 'latin1'));
  return parsed;
}

describe('ReplyParser', () => {
  it('finds the same replies wherever the input is cut', () => {
    const property = fc.property(
      fc.array(fc.constantFrom(...REPLIES)),
      fc.integer({ min: 1, max: 40 }),
      (replies, size) => {
        const input = replies.map(([wire]) => wire).join('');
        expect(parse(input.match(new RegExp(`[^]{1,${size}}`, 'g')) ?? [])).to.deep.equal(
          replies.map(([, reply]) => reply),
        );
      },
    );
    fc.assert(property);
  });

  for (const [what, input] of Object.entries({
    'an HTTP response': 'HTTP/1.1 400 Bad Request\r\n',
    'a length that is no number': '$x\r\n',
    'an endless line': '+'.repeat(70_000),
  })) {
    it(`refuses ${what}`, () => {
      expect(() => parse([input])).to.throw('it does not speak the protocol of Redis');
    });
  }
});
