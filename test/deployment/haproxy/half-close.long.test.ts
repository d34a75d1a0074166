import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { type Server, createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';

import { RawClient } from '../../http/raw-client.ts';
import { freePort } from '../../support/free-port.ts';
import { requires } from '../../support/requires.ts';
import { CONFIG, HaproxyProcess, withPorts } from './haproxy-process.ts';

const FILES = [
  { file: 'haproxy.cfg', front: '127.0.0.1:4400', backends: ['primary'] },
  { file: 'haproxy-clusters.cfg', front: '127.0.0.1:4401', backends: ['shop_primary'] },
  { file: 'haproxy-clusters.cfg', front: '127.0.0.1:4402', backends: ['sessions_primary'] },
];

for (const { file, front, backends } of FILES) {
  describe(`HAProxy with ${file}, at ${front}`, () => {
    let directory: string;
    let primary: Server;
    let haproxy: HaproxyProcess | undefined;
    let port: number;

    before(async function () {
      requires(this, 'haproxy');
      directory = mkdtempSync(join(tmpdir(), 'shiplog-test-'));
      primary = createServer((_req, res) => res.end('OK'));
      await once(primary.listen(0, '127.0.0.1'), 'listening');
      const path = join(CONFIG, '..', file);
      const ports: Record<string, number> = {};
      for (const address of readFileSync(path, 'utf8').match(/127\.0\.0\.1:\d+/g)!) {
        ports[address] ??= address.endsWith('455')
          ? (primary.address() as AddressInfo).port
          : await freePort();
      }
      port = ports[front]!;
      haproxy = await HaproxyProcess.launch({ directory, config: withPorts(path, ports), port, backends });
    });

    after(async () => {
      if (haproxy === undefined) return;
      await haproxy.stop();
      primary.close();
      rmSync(directory, { recursive: true });
    });

    it('answers writes whose client has closed its sending side', async () => {
      for (let round = 0; round < 200; round += 1) {
        // The frozen proxy finds the request and the close together, as a busy one does.
        process.kill(haproxy!.pid, 'SIGSTOP');
        const client = await RawClient.open(port);
        client.socket.end('POST /set/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx');
        await once(client.socket, 'finish');
        process.kill(haproxy!.pid, 'SIGCONT');
        expect(await client.answer()).to.include({ status: 200, body: 'OK' });
      }
    });
  });
}
