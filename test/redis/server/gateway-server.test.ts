import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo, Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { GATEWAY_DEFAULTS, GatewayServer, stopsStart } from '../../../lib/redis/server/gateway-server.ts';
import { connect } from '../../../lib/client/index.ts';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';
import { requires } from '../../support/requires.ts';
import { TestCa } from '../../support/test-ca.ts';

describe('the start of a gateway', () => {
  const servers: Server[] = [];
  afterEach(() => servers.splice(0).forEach((server) => server.close()));

  async function addressOf(server: Server): Promise<string> {
    servers.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  /** Returns the error that stops the start, or `started`. */
  async function outcomeOf(url: string, prefix: string = GATEWAY_DEFAULTS.prefix): Promise<string> {
    const terminal = { warn: () => {}, note: () => {} };
    const context = { environment: createRealEnvironment(), terminal, version: '0.0.0' };
    const options = { ...GATEWAY_DEFAULTS, prefix, settings: { urls: [url] }, addresses: [] };
    return GatewayServer.start(context, options).then(
      (server) => server.close().then(() => 'started'),
      String,
    );
  }

  it("fails if the nodes' certificate is of another CA, or if their URL lacks https", async function () {
    requires(this, 'openssl');
    const directory = mkdtempSync(join(tmpdir(), 'shiplog-gateway-ca-'));
    const { certFile, keyFile } = new TestCa(directory).issue('node');
    const identity = { cert: readFileSync(certFile), key: readFileSync(keyFile) };
    rmSync(directory, { recursive: true });
    const address = await addressOf(createTlsServer(identity));
    expect(await outcomeOf(`https://${address}`)).to.include('check the certificate');
    expect(await outcomeOf(`http://${address}`)).to.include('begins with https://');
  });

  it('fails if the URL says https, and the nodes speak no TLS', async () => {
    expect(await outcomeOf(`https://${await addressOf(createServer())}`)).to.include('begins with http://');
  });

  it('names --prefix if the token is limited to other keys', async () => {
    const problem = {
      code: 'prefix-required',
      status: 403,
      detail: 'the access token is limited to "shop/"',
    };
    const node = createServer((_request, response) => {
      response.writeHead(403, { 'content-type': 'application/problem+json' }).end(JSON.stringify(problem));
    });
    const outcome = await outcomeOf(`http://${await addressOf(node)}`);
    expect(outcome).to.include(problem.detail);
    expect(outcome).to.include('--prefix');
  });

  it('fails with a prefix among the keys of a default gateway, and with no other', async () => {
    const node = createServer((_request, response) => response.writeHead(403).end());
    const url = `http://${await addressOf(node)}`;
    for (const prefix of ['redis/42/', 'redis/0/shop/', 'redis/1023/', 'redis/4', 'redis/cursors/']) {
      expect(await outcomeOf(url, prefix), prefix).to.include('choose a prefix outside redis/');
    }
    // These get as far as the node's refusal.
    for (const prefix of ['redis/', 'redis/1024/', 'redis/007/', 'redis/shop/', 'shop/42/']) {
      expect(await outcomeOf(url, prefix), prefix).to.include('403');
    }
  });

  it("goes on if the nodes' name is not in DNS yet, or if they refuse connections", async () => {
    for (const code of ['ENOTFOUND', 'ECONNREFUSED']) {
      const fetch = (): Promise<Response> => Promise.reject(Object.assign(new Error(code), { code }));
      const client = connect('http://node', { fetch, timeout: '20ms' });
      const error = await client.get('key').catch((failure: unknown) => failure);
      expect(error).to.be.an('error');
      expect(stopsStart(error), code).to.equal(false);
    }
  });
});
