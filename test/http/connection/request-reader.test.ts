import { expect } from 'chai';

import { type ByteRange, textOf } from '../../../lib/protocol/operation-codec.ts';
import { AccessGuard } from '../../../lib/http/access/access-guard.ts';
import { WriteGuard } from '../../../lib/http/access/write-guard.ts';
import {
  BODY_BYTES_MAX,
  HEAD_BYTES_MAX,
  type KnownHeads,
  RequestReader,
  startsOf,
} from '../../../lib/http/connection/request-reader.ts';
import type { DataRequest, Requester } from '../../../lib/http/data/data-request.ts';
import { VALUE_BOUNDS } from '../../../lib/http/request/value.ts';
import { CLIENT_HEADS } from './client-heads.ts';
import { dataCalls } from '../../../lib/http/data/data-calls.ts';

const STARTS = startsOf(dataCalls());

const GET = 'GET /get/key HTTP/1.1\r\n';
const SET = 'POST /set/key HTTP/1.1\r\n';
const HOST = 'Host: localhost\r\n';
const LENGTH = 'Content-Length: 5\r\n';
const SOURCE: Requester = {
  address: null,
  isGone: false,
  onAnswer: () => {},
  onGone: () => () => {},
  access: () => OPEN,
};
const OPEN = new AccessGuard(undefined);
const GUARD = new WriteGuard([]);

describe('RequestReader', () => {
  it('frames a read, whatever key, query and headers it has', () => {
    const text = `GET /get/a%20b?min=1.c04d-3 HTTP/1.1\r\n${HOST}Accept: application/json\r\nX-Any: \xe9\r\n\r\n`;
    const request = framed(`${text}rest`);
    expect(request).to.include({ end: text.length, bodyBytes: 0, target: '/get/a%20b?min=1.c04d-3' });
    expect([request.head.method, textOf(request.key)]).to.deep.equal(['GET', 'a b']);
    expect(request.head.search).to.equal('?min=1.c04d-3');
    expect(request.head.headers).to.include({
      host: 'localhost',
      accept: 'application/json',
      'x-any': '\xe9',
    });
    expect(framed(`HEAD /get/a/b!"$ HTTP/1.1\r\nhOsT:localhost\r\n\r\nrest`).head.method).to.equal('HEAD');
  });

  it('frames writes, and says where their bodies are', () => {
    const text = `${SET}${HOST}${LENGTH}Content-Type: application/json\r\n\r\n`;
    const request = framed(`${text}"abc"rest`);
    expect(request).to.nested.include({ 'head.method': 'POST', bodyBytes: 5, end: text.length + 5 });
    expect(textOf(request.body(VALUE_BOUNDS.text) as ByteRange)).to.equal('"abc"');
    expect(framed(`PUT /set/k HTTP/1.1\r\n${HOST}Content-Length: 0\r\n\r\n`)).to.nested.include({
      'head.method': 'PUT',
      bodyBytes: 0,
    });
    expect(framed(`DELETE /del/k HTTP/1.1\r\n${HOST}Content-Length: 0\r\n\r\n`)).to.nested.include({
      'head.method': 'DELETE',
      bodyBytes: 0,
    });
    for (const route of ['/mget', '/batch']) {
      expect(framed(`POST ${route}?min=1.c04d-3 HTTP/1.1\r\n${HOST}${LENGTH}\r\nhello`).call.path).to.equal(
        route,
      );
    }
  });

  it('starts at the given index, and keeps a parsed head when the input is overwritten', () => {
    const first = `${GET}${HOST}\r\n`;
    const bytes = Buffer.from(`${first}${SET}${HOST}${LENGTH}\r\nhello`, 'latin1');
    const request = reader().next(bytes, first.length) as DataRequest;
    void request.key;
    request.keep();
    request.keep();
    bytes.fill('x');
    expect([
      textOf(request.key),
      textOf(request.body(VALUE_BOUNDS.text) as ByteRange),
      request.target,
    ]).to.deep.equal(['key', 'hello', '/set/key']);
  });

  for (const { client, get, set } of CLIENT_HEADS) {
    it(`takes what ${client} sends, and no beginning of it for anything else`, () => {
      expect(framed(get).head.method).to.equal('GET');
      expect(framed(`${set}hello`).bodyBytes).to.equal(5);
      for (const text of [get, set]) {
        for (let length = 0; length < text.length; length += 1) {
          expect(read(text.slice(0, length)), text.slice(0, length)).to.equal('partial');
        }
      }
    });
  }

  it('remembers the last head, and no more of it than is the same', () => {
    const remembering = reader();
    const next = (text: string): DataRequest =>
      remembering.next(Buffer.from(text, 'latin1'), 0) as DataRequest;
    const { head } = next(`${GET}${HOST}\r\n`);
    expect(next(`GET /get/other HTTP/1.1\r\n${HOST}\r\n`).head).to.equal(head);
    expect(next(`GET /get/other?min=1.c04d-3 HTTP/1.1\r\n${HOST}\r\n`).head).to.include({
      search: '?min=1.c04d-3',
      headers: head.headers,
    });
    expect(next(`${GET}${HOST}If-Match: *\r\n\r\n`).head.headers['if-match']).to.equal('*');
    expect(next(`${GET}${HOST}\r\n`).head.headers['if-match']).to.equal(undefined);
    expect(next(`${SET}${HOST}\r\n`)).to.equal('length');
    expect(next(`${SET}${HOST}${LENGTH}\r\nhello`).bodyBytes).to.equal(5);
    expect(next(`${SET}${HOST}Content-Length: 3\r\n\r\nabc`).bodyBytes).to.equal(3);
    expect(next(`${GET}${HOST}${LENGTH}\r\nhello`)).to.equal('length');
  });

  it('shares heads with other connections, but neither idempotency keys nor what a guard has judged of another head', () => {
    const known: KnownHeads = new Map();
    const guard = new AccessGuard([{ scope: 'client-write', secret: 'good' }]);
    const next = (name: string, token: string): ReturnType<RequestReader['next']> =>
      new RequestReader(STARTS, HEAD_BYTES_MAX, { ...SOURCE, access: () => guard }, () => GUARD, known).next(
        Buffer.from(
          `${SET}${HOST}Idempotency-Key: ${name}\r\nAuthorization: Bearer ${token}\r\n${LENGTH}\r\nhello`,
        ),
        0,
      );
    const [first, second] = [next('one', 'good'), next('other', 'good')] as [DataRequest, DataRequest];
    expect(second.head).to.equal(first.head);
    expect([
      first.idempotencyKey,
      second.idempotencyKey,
      textOf(second.body(VALUE_BOUNDS.text) as ByteRange),
    ]).to.deep.equal(['one', 'other', 'hello']);
    expect(next('one', 'evil')).to.equal('token');
  });

  it('keeps a bounded number of heads', () => {
    const known: KnownHeads = new Map();
    const shared = new RequestReader(STARTS, HEAD_BYTES_MAX, SOURCE, () => GUARD, known);
    for (let lsn = 0; lsn < 3_000; lsn += 1) {
      shared.next(Buffer.from(`GET /get/k?min=1.c04d-${lsn} HTTP/1.1\r\n${HOST}\r\n`), 0);
    }
    expect(known.size).to.be.within(1, 512);
  });

  const foreign: readonly (readonly [reason: string, text: string])[] = [
    ['method', `get /get/key HTTP/1.1\r\n${HOST}\r\n`],
    ['method', '\r\n'],
    ['method', '\x16\x03\x01'],
    ['method', ' GET'],
    ['target', `GET /set/key HTTP/1.1\r\n${HOST}\r\n`],
    ['target', `GET http://localhost/get/key HTTP/1.1\r\n${HOST}\r\n`],
    ['target', `GET /healthz`],
    ['target', `GET /get/a?b#c HTTP/1.1\r\n${HOST}\r\n`],
    ['target', `POST /mgets HTTP/1.1\r\n${HOST}${LENGTH}\r\nhello`],
    ['target', `GET /get/a#b HTTP/1.1\r\n${HOST}\r\n`],
    ['target', `GET /get/\xe9 HTTP/1.1\r\n${HOST}\r\n`],
    ['target', `GET /get/a\tb HTTP/1.1\r\n${HOST}\r\n`],
    ['target', `GET /get/a\r\nX: HTTP/1.1\r\n${HOST}\r\n`],
    ['version', `GET /get/key HTTP/1.0\r\n${HOST}\r\n`],
    ['version', `GET /get/key  HTTP/1.1\r\n${HOST}\r\n`],
    ['version', `GET /get/key HTTP/1.1\n${HOST}\r\n\r\n\r\n`],
    ['field', `${GET}${HOST}Accept: */*\r\nAccept: */*\r\n\r\n`],
    ['field', `${GET}${HOST}${HOST}\r\n`],
    ['field', `${GET}${HOST}Via : a\r\n\r\n`],
    ['field', `${GET}${HOST}Via: a\nVia: b\r\n\r\n`],
    ['field', `${GET}${HOST}Via: a\r\n b\r\n\r\n`],
    ['field', `${GET}${HOST}Via: a\0\r\n\r\n`],
    ['field', `${GET}${HOST}Via\r\n\r\n`],
    ['field', `${SET}${HOST}${LENGTH}Transfer-Encoding: chunked\r\n\r\n`],
    ['field', `${SET}${HOST}${LENGTH}Expect: 100-continue\r\n\r\n`],
    ['field', `${SET}${HOST}${LENGTH}${LENGTH}\r\nhello`],
    ['field', `${GET}${HOST}Proxy-Connection: close\r\n\r\n`],
    ['field', `${GET}${HOST}Connection: keep-alive\r\nUpgrade: websocket\r\n\r\n`],
    [
      'field',
      `${SET}${HOST}${LENGTH}Content-Type: text/plain\r\ncontent-type: application/json\r\n\r\nhello`,
    ],
    ['host', `${GET}\r\n`],
    ['host', `${SET}Host: elsewhere.example\r\n${LENGTH}\r\nhello`],
    ['host', `${GET}Host:\r\n\r\n`],
    ['connection', `${GET}${HOST}Connection: close\r\n\r\n${GET}`],
    ['connection', `${GET}${HOST}Connection: upgrade\r\n\r\n`],
    ['length', `${SET}${HOST}\r\n`],
    ['length', `${SET}${HOST}Content-Length: 05\r\n\r\nhello`],
    ['length', `${SET}${HOST}Content-Length: +5\r\n\r\nhello`],
    ['length', `${SET}${HOST}Content-Length:\r\n\r\n`],
    ['large-body', `${SET}${HOST}Content-Length: ${BODY_BYTES_MAX + 1}\r\n\r\n`],
    ['large-head', `${GET}${HOST}Cookie: ${'c'.repeat(HEAD_BYTES_MAX)}\r\n\r\n`],
    ['large-head', `${GET}${HOST}Cookie: ${'c'.repeat(HEAD_BYTES_MAX)}`],
    ['large-head', `GET /get/${'k'.repeat(HEAD_BYTES_MAX)}`],
  ];
  for (const [reason, text] of foreign) {
    it(`leaves ${JSON.stringify(text.length > 80 ? `${text.slice(0, 60)}…` : text)} to others: ${reason}`, () => {
      expect(read(text)).to.equal(reason);
    });
  }
});

function reader(): RequestReader {
  return new RequestReader(STARTS, HEAD_BYTES_MAX, SOURCE, () => GUARD);
}

function read(text: string): ReturnType<RequestReader['next']> {
  return reader().next(Buffer.from(text, 'latin1'), 0);
}

function framed(text: string): DataRequest {
  return read(text) as DataRequest;
}
