import { once } from 'node:events';
import { type AddressInfo, type Socket, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import { RealTransport } from '../../../lib/env/network/real-transport.ts';
import { readBody } from '../../../lib/env/network/transport.ts';

describe('RealTransport and a server that says for how long it keeps an idle connection', () => {
  it('sends no write on a connection that is being closed', async () => {
    const sockets = new Set<Socket>();
    const server = createServer((socket) => {
      sockets.add(socket);
      let idleSinceMs: number | undefined;
      socket.on('error', () => {});
      socket.on('data', () => {
        // Closed a moment ago, which the client can't know yet: its bytes are answered with a reset.
        if (idleSinceMs !== undefined && performance.now() - idleSinceMs > 1_900) {
          socket.resetAndDestroy();
          return;
        }
        socket.write(
          'HTTP/1.1 200 OK\r\nConnection: keep-alive\r\nKeep-Alive: timeout=2\r\nContent-Length: 2\r\n\r\nOK',
        );
        idleSinceMs = performance.now();
      });
    });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const transport = new RealTransport({ clock: new RealClock(), connectTimeoutMs: 1_000 });
    const write = async (): Promise<string> => {
      const answer = await transport.request(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {
        method: 'POST',
        target: '/set/a',
        headers: {},
        body: Buffer.from('x'),
      });
      return (await readBody(answer.body, 10)).toString();
    };
    try {
      expect(await write()).to.equal('OK');
      await sleep(1_950);
      expect(await write()).to.equal('OK');
    } finally {
      await transport.close();
      for (const socket of sockets) socket.destroy();
      server.close();
    }
  });
});
