/**
 * Connections that are served in the same turn share the memory that they receive into and that their answers
 * are put together in. Whatever each of them does meanwhile, it gets its own answers, whole and in order.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';

import { KIB } from '../../../lib/base/limits.ts';
import { NO_TLS, type TlsCredentials } from '../../../lib/env/network/tls-credentials.ts';
import { requires } from '../../support/requires.ts';
import { TestCa, identityIn } from '../../support/test-ca.ts';
import { RawClient } from '../raw-client.ts';
import { TestServer } from '../test-server.ts';

const HOST = 'Host: localhost\r\n';
const KEY_COUNT = 200;
const CONNECTION_COUNT = 60;
const ROUNDS = 25;

/** Most are short, some nearly fill the buffer of answers. */
function valueOf(index: number): string {
  const length = index % 20 === 0 ? 30 * KIB + index * 100 : (index * 13) % 300;
  return `${index}:${String.fromCharCode(97 + (index % 26)).repeat(length)}`;
}

for (const isSecure of [false, true]) {
  describe(`connections on the fast path${isSecure ? ', over TLS' : ''}`, () => {
    let server: TestServer;

    beforeEach(async function () {
      if (isSecure) requires(this, 'openssl');
      server = await TestServer.start({
        // The cache holds only some of the rows as bytes.
        node: { cacheBytes: 256 * KIB },
        ...(isSecure && { tls: issuedCredentials() }),
      });
      await server.memory.putAll(
        Array.from({ length: KEY_COUNT }, (_, index) => ({ key: `k${index}`, value: valueOf(index) })),
      );
    });

    afterEach(() => server?.stop());

    /** TLS can't be reset. */
    const breakOff = (socket: Socket): void => void (isSecure ? socket.destroy() : socket.resetAndDestroy());
    const open = (): Promise<RawClient> =>
      RawClient.open(server.port, isSecure ? { rejectUnauthorized: false } : undefined);

    it('each get their own answers, while others write, read slowly, leave or break', async () => {
      let seed = 7;
      const next = (bound: number): number => {
        seed = (Math.imul(seed, 48_271) >>> 0) % 0x7fffffff;
        return seed % bound;
      };
      let clients: RawClient[] = await Promise.all(Array.from({ length: CONNECTION_COUNT }, open));
      let checked = 0;
      for (let round = 0; round < ROUNDS; round += 1) {
        // All are sent before the server sees the first of them.
        const plans = clients.map((client) => ({
          client,
          ...planOf(next),
          doesBreak: next(40) === 0,
          isSlow: next(10) === 0,
        }));
        for (const { client, requests, isSlow } of plans) {
          if (isSlow) client.socket.pause();
          void client.send(requests);
        }
        for (const { client, doesBreak } of plans) if (doesBreak) breakOff(client.socket);
        clients = await Promise.all(
          plans.map(async ({ client, bodies, doesBreak, isSlow }) => {
            if (doesBreak) return await open();
            if (isSlow) setTimeout(() => client.socket.resume(), 20);
            for (const body of bodies) {
              const answer = await client.answer();
              expect(
                answer?.body === body,
                `expected ${body.slice(0, 20)}, got ${answer?.body.slice(0, 20)}`,
              ).to.equal(true);
              checked += 1;
            }
            return client;
          }),
        );
      }
      for (const client of clients) client.close();
      const { fastRequests, koaRequests } = server.listener.counts;
      expect(checked).to.be.greaterThan(5_000);
      expect(fastRequests).to.be.greaterThan(2_000);
      expect(koaRequests, 'of those that left for a while').to.be.greaterThan(10);
    });
  });
}

function issuedCredentials(): TlsCredentials {
  const directory = mkdtempSync(join(tmpdir(), 'shiplog-connections-'));
  try {
    return { ...NO_TLS, identity: identityIn(new TestCa(directory).issue('server')) };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Some requests of one connection, and the bodies of their answers. */
function planOf(next: (bound: number) => number): {
  readonly requests: string;
  readonly bodies: readonly string[];
} {
  const count = next(8) === 0 ? 40 : 1 + next(6);
  let requests = '';
  const bodies: string[] = [];
  for (let index = 0; index < count; index += 1) {
    if (next(6) === 0) {
      requests += `POST /set/written HTTP/1.1\r\n${HOST}Content-Length: 5\r\n\r\nhello`;
      bodies.push('OK');
      continue;
    }
    const key = next(KEY_COUNT);
    const isOdd = next(50) === 0;
    requests += `GET ${isOdd ? 'http://localhost' : ''}/get/k${key} HTTP/1.1\r\n${HOST}\r\n`;
    bodies.push(valueOf(key));
  }
  return { requests, bodies };
}
