import { readFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { connect } from 'node:tls';
import { expect } from 'chai';
import { NO_TLS } from '../../../lib/env/network/tls-credentials.ts';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';
import { GATEWAY_DEFAULTS, GatewayServer } from '../../../lib/redis/server/gateway-server.ts';
import { TestCluster } from '../../support/cluster.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { requires } from '../../support/requires.ts';
import { TestCa } from '../../support/test-ca.ts';

describe("a gateway's TLS listener", () => {
  it('replies to a client that has closed its sending side', async function () {
    requires(this, 'openssl');
    await using resources = new AsyncDisposableStack();
    const cluster = resources.adopt(await TestCluster.create(), (created) => created.dispose());
    const node = await cluster.start('node');
    const ca = new TestCa(cluster.directory);
    const { certFile, keyFile } = ca.issue('gateway');
    const identity = { certificates: readFileSync(certFile, 'utf8'), key: readFileSync(keyFile, 'utf8') };
    // The clock stands still, because the gateway takes a close 50 ms after the command for a timeout.
    const clock = FakeClock.withRealTurns();
    const terminal = { warn: () => {}, note: () => {} };
    const server = await GatewayServer.start(
      { environment: { ...createRealEnvironment(), clock }, terminal, version: '0.0.0' },
      {
        ...GATEWAY_DEFAULTS,
        settings: { urls: [node.url], tls: { ...NO_TLS, identity } },
        addresses: [{ host: '127.0.0.1', port: 0 }],
      },
    );
    resources.defer(() => clock.stepUntil(server.close()));

    const socket = connect({ host: '127.0.0.1', port: Number(new URL(server.url).port), ca: ca.certificate });
    expect(await text(socket.end('SET a 1\r\n'))).to.equal('+OK\r\n');
    expect(await node.get('redis/0/a')).to.equal('1');
  });
});
