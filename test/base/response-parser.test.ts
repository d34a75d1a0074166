import { expect } from 'chai';
import { ResponseHead, ResponseParser, type ResponseParserOptions } from '../../lib/base/response-parser.ts';

const OK = 'HTTP/1.1 200 OK\r\n';
const HELLO = `${OK}Content-Length: 5\r\n\r\nhello`;
const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`;

function parse(pieces: Iterable<string>, options: ResponseParserOptions = {}): string {
  let events = '';
  const parser = new ResponseParser(
    {
      onHead: ({ status }) => (events += `${status} `),
      onContent: (bytes, start, end) => (events += bytes.toString('latin1', start, end)),
      onComplete: (isReusable) => (events += isReusable ? ' reusable;' : ' last;'),
    },
    options,
  );
  for (const piece of pieces) {
    const memory = Buffer.from(piece);
    parser.push(memory);
    // A socket uses its memory again for the next read.
    memory.fill(0xff);
  }
  return events;
}

describe('ResponseParser', () => {
  for (const [kind, response, expected, options] of [
    ['a length', HELLO, '200 hello reusable;'],
    [
      'chunks, extensions and a trailer',
      `${CHUNKED}A;x=1\r\n0123456789\r\n00b ;a="b"\r\nabcdefghi\r\n\r\n0\r\nA: b\r\n\r\n`,
      '200 0123456789abcdefghi\r\n reusable;',
    ],
    ...['1a', '1A', '0000001a'].map(
      (size) =>
        [
          `a chunk of size ${size}`,
          `${CHUNKED}${size}\r\n${'x'.repeat(26)}\r\n1\r\ny`,
          `200 ${'x'.repeat(26)}y`,
        ] as const,
    ),
    ['an unfinished last chunk', `${CHUNKED}1\r\na\r\n0`, '200 a'],
    ['an interim head', `HTTP/1.1 100 Continue\r\n\r\n${HELLO}`, '200 hello reusable;'],
    ['no body after HEAD', `${OK}Content-Length: 5\r\n\r\n`, '200  reusable;', { method: 'HEAD' }],
    ['the version 1.0', HELLO.replace('1.1', '1.0'), '200 hello last;'],
    ['the wish to close', `${OK}Connection: close\r\nContent-Length: 0\r\n\r\n`, '200  last;'],
    [
      'a body that looks like a head',
      `${OK}Content-Length-Hint: 3\r\nCONTENT-LENGTH:   19\r\n\r\n${OK}\r\n`,
      `200 ${OK}\r\n reusable;`,
    ],
    [
      'others behind it',
      `${HELLO}HTTP/1.1 404 Not Found\r\ncontent-length:0\r\n\r\n${HELLO}`,
      '200 hello reusable;404  reusable;200 hello reusable;',
      { readsMany: true },
    ],
  ] as const) {
    it(`reads a response with ${kind}, wherever it is cut`, () => {
      for (let cut = 0; cut < response.length; cut += 1) {
        expect(parse([response.slice(0, cut), response.slice(cut)], options)).to.equal(expected);
      }
      expect(parse(response, options), 'byte by byte').to.equal(expected);
    });
  }

  it('gives up a connection that sends more than the response', () => {
    expect(parse([HELLO + HELLO])).to.equal('200 hello last;');
  });

  for (const [what, response, reason] of [
    ['another protocol', '-ERR unknown command\r\n', 'no status line'],
    ['the head of another protocol', 'SSH-2.0-OpenSSH\r\n\r\n', 'no status line'],
    ['an endless head', OK + 'x'.repeat(70_000), 'too long'],
    ['a header without a name', `${OK}: 1\r\n\r\n`, 'has no name'],
    ['two lengths', `${OK}Content-Length: 1\r\nContent-Length: 2\r\n\r\n`, 'length is unclear'],
    ['a length and chunks', `${OK}Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n`, 'is unclear'],
    ['a chunk without a size', `${CHUNKED}\r\n`, 'has no size'],
    ['a negative size', `${CHUNKED}-1\r\n`, 'has no size'],
    ['a size that is not hexadecimal', `${CHUNKED}1g\r\n`, 'has no size'],
    ['a size with too many digits', `${CHUNKED}${'1'.repeat(13)}\r\n`, 'has no size'],
    ['an endless extension', `${CHUNKED}1;${'x'.repeat(70_000)}`, 'too long'],
    ['more content than announced', `${CHUNKED}1\r\nab\r\n`, 'longer than its size'],
  ] as const) {
    it(`refuses ${what}`, () => expect(() => parse([response])).to.throw(reason));
  }

  it('finds a header in any case, and joins its values', () => {
    const head = new ResponseHead(`${OK}Vary: A\r\nX-Vary: B\r\nvary:C `);
    expect([head.get('vary'), head.get('ary')]).to.deep.equal(['A, C', undefined]);
  });
});
