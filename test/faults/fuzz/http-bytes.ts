/** Bytes at a listener: every connection gets answers or is closed, and the next client is served. */
import { expect } from 'chai';
import * as fc from 'fast-check';

import { documentOf } from '../../redis/primary/commands/redis-request.ts';
import { TestServer } from '../../http/test-server.ts';
import { hotRequest, oddRequest } from '../../http/connection/request-arbitraries.ts';
import { type FuzzTarget, alwaysInTheEnd } from './fuzz-target.ts';
import { type Json, spoiledBytes, spoiledJson } from './spoiled.ts';

function post(path: string, body: string, headers = ''): Buffer {
  return Buffer.from(
    `POST ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Type: application/json\r\nContent-Length: ` +
      `${Buffer.byteLength(body)}\r\n\r\n${body}`,
  );
}

const BATCH: Json = {
  operations: [
    { set: 'a', value: 'b', ifMatch: '1.c04d-42' },
    { del: 'c' },
    { set: 'd', value: '', ifAbsent: true },
  ],
};
const KEYS: Json = { keys: ['a', 'b'] };
const LINE: Json = { key: 'a', value: 'b' };

const SAMPLES = [
  post('/batch', JSON.stringify(BATCH)),
  post('/mget', JSON.stringify(KEYS)),
  post('/redis', JSON.stringify(documentOf(['append a b'])), 'Idempotency-Key: one\r\n'),
  Buffer.from(
    'POST /import HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: ' +
      'chunked\r\n\r\n18\r\n{"key":"a","value":"b"}\n\r\n0\r\n\r\n',
  ),
  Buffer.from(
    'GET /get/a?min=1.c04d-1&wait=1ms HTTP/1.1\r\nHost: localhost\r\nIf-None-Match: "1.c04d-1"\r\n\r\n',
  ),
  Buffer.from(
    'GET /collection/a?order=falling&limit=2&cursor=1-0&match=b HTTP/1.1\r\nHost: localhost\r\n\r\n',
  ),
  Buffer.from('DELETE /del/a?ack=local&timeout=1ms HTTP/1.1\r\nHost: localhost\r\n\r\n'),
];

const bytes = fc.oneof(
  spoiledBytes(SAMPLES),
  spoiledJson([BATCH]).map((document) => post('/batch', JSON.stringify(document))),
  spoiledJson([KEYS]).map((document) => post('/mget', JSON.stringify(document))),
  fc
    .array(spoiledJson([LINE]), { minLength: 1, maxLength: 3 })
    .map((lines) => post('/import', lines.map((line) => JSON.stringify(line)).join('\n'))),
  fc
    .array(fc.oneof(oddRequest, hotRequest), { minLength: 1, maxLength: 3 })
    .map((requests) => Buffer.from(requests.join(''), 'latin1')),
  fc.uint8Array({ minLength: 1, maxLength: 300 }).map((random) => Buffer.from(random)),
);

const WAIT_TIMEOUT_MS = 500;

export const http: FuzzTarget = {
  name: 'http',
  cases: 1_250,
  open: async () => {
    const server = await TestServer.start({
      limits: { headersTimeoutMs: 400 },
      app: { lingerMs: 50, bodyIdleMs: 400 },
    });
    server.stubs.whenMissing();
    server.stubs.serve(() => Promise.resolve({ status: 200, headers: {}, body: (async function* () {})() }));
    return {
      property: alwaysInTheEnd(fc.tuple(bytes, fc.boolean()), async ([sent, isHalfClosed]) => {
        const { inFlightCount } = server.listener;
        const client = await server.open();
        await client.send(sent);
        if (!isHalfClosed) {
          await client.send('GET /get/last HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n');
        }
        // What came before may have swallowed that request, and an idle connection is kept.
        const leaving = setTimeout(() => client.socket.end(), isHalfClosed ? 0 : WAIT_TIMEOUT_MS);
        const answers = await client.ended();
        clearTimeout(leaving);
        // Gone without a last word: addresses would run out where every one has to be remembered for a
        // minute.
        client.socket.resetAndDestroy();
        expect(answers).to.match(/^(HTTP\/1\.1 \d{3} |$)/);
        expect(server.errors, 'logged as an error').to.deep.equal([]);
        await server.memory.clear();
        // Requests that are never over fill the node up in the end.
        await untilTrue(
          () => server.listener.inFlightCount <= inFlightCount,
          'a request is under way though its client is gone',
        );
      }),
      close: async () => {
        await server.expectAlive();
        await server.stop();
      },
    };
  },
};

async function untilTrue(condition: () => boolean, complaint: string): Promise<void> {
  for (let wait = 0; !condition(); wait += 1) {
    if (wait === 200) throw new Error(complaint);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}
