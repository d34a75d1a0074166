/**
 * What answers at a node's address speaks no proper HTTP: the one who asked hears an error, or what was
 * announced, and lives.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect } from 'chai';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import { RealTransport } from '../../../lib/env/network/real-transport.ts';
import { TransportError } from '../../../lib/env/network/transport.ts';

const BYTES = 2_000_000;
const BODY = 'x'.repeat(BYTES);
const OK = 'HTTP/1.1 200 OK\r\n';

/** What it sends, and how many bytes of body are taken for good; undefined: none, and an error. */
const ANSWERS: Readonly<Record<string, readonly [sent: string, takenBytes: number | undefined]>> = {
  'more than it announced': [`${OK}Content-Length: 10\r\n\r\n${BODY}`, 10],
  'less than it announced': [`${OK}Content-Length: ${2 * BYTES}\r\n\r\n${BODY}`, undefined],
  'a length and chunks': [`${OK}Content-Length: 10\r\nTransfer-Encoding: chunked\r\n\r\n${BODY}`, undefined],
  'a length below zero': [`${OK}Content-Length: -5\r\n\r\n${BODY}`, undefined],
  'a head without end': [OK + 'X-A: b\r\n'.repeat(100_000), undefined],
  'very many heads before the one that counts': [
    `${'HTTP/1.1 100 Continue\r\n\r\n'.repeat(20_000)}${OK}Content-Length: ${BYTES}\r\n\r\n${BODY}`,
    BYTES,
  ],
  'another protocol': [
    `HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: evil\r\n\r\n${BODY}`,
    undefined,
  ],
  'no HTTP at all': [BODY, undefined],
};

describe('a hostile server', () => {
  const transport = new RealTransport({ clock: new RealClock(), connectTimeoutMs: 1_000 });
  after(() => transport.close());

  for (const [what, [sent, takenBytes]] of Object.entries(ANSWERS)) {
    for (const borrowsBody of [false, true]) {
      it(`that sends ${what} does no harm${borrowsBody ? ' to who takes a snapshot' : ''}`, async () => {
        const server = createServer((socket) => {
          socket.on('error', () => {});
          socket.once('data', () => socket.end(sent));
        }).listen(0, '127.0.0.1');
        await once(server, 'listening');
        const { port } = server.address() as AddressInfo;
        const read = async (): Promise<number> => {
          const { body } = await transport.request(`http://127.0.0.1:${port}`, {
            method: 'GET',
            target: '/snapshot',
            headers: {},
            ...(borrowsBody && { borrowsBody }),
          });
          let bytes = 0;
          for await (const chunk of body) bytes += chunk.length;
          return bytes;
        };
        const outcome = await read().catch((error: unknown) => error);
        if (takenBytes === undefined) expect(outcome).to.be.instanceOf(TransportError);
        else expect(outcome).to.equal(takenBytes);
        server.close();
      });
    }
  }
});
