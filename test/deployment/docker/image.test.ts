import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { type RequestListener, type Server, createServer } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect } from 'chai';
import lock from '../../../package-lock.json' with { type: 'json' };
import { makeTemporaryDirectory } from '../../env/temporary-directory.ts';
import { freePort } from '../../support/free-port.ts';
import { requires } from '../../support/requires.ts';
import { TestCa, identityIn } from '../../support/test-ca.ts';
import { IMAGE, PROJECT, instructionsNamed } from './image.ts';

describe('the Dockerfile', () => {
  it('copies files that exist, and .dockerignore lets exactly those through', () => {
    const sources = instructionsNamed('COPY')
      .filter((instruction) => !instruction.startsWith('--from='))
      .flatMap((instruction) => instruction.split(' ').slice(0, -1));
    const patterns = readFileSync(join(PROJECT, '.dockerignore'), 'utf8').match(/^[^#\n].*/gm);

    expect(sources.filter((source) => !existsSync(join(PROJECT, source)))).to.deep.equal([]);
    expect(patterns).to.have.members(['*', ...sources.map((source) => `!${source}`)]);
  });

  it('gets the compiler although it omits the development packages', () => {
    expect(lock.packages[''].dependencies).to.have.property('valibot');
    expect(lock.packages['node_modules/valibot'].peerDependencies).to.have.property('typescript');
  });
});

describe("the image's health check", () => {
  let server: Server | undefined;
  afterEach(() => server?.close());

  function answering(status: number, body: string): RequestListener {
    return (request, response) => response.writeHead(request.url === '/healthz' ? status : 404).end(body);
  }

  async function listen(created: Server): Promise<number> {
    server = created.listen(0, '127.0.0.1');
    await once(server, 'listening');
    return (server.address() as AddressInfo).port;
  }

  function check(port: number): Promise<{ exitCode: number | null; output: string }> {
    const env = { SHIPLOG_HOST: '127.0.0.1', SHIPLOG_PORT: String(port) };
    return new Promise((resolve) => {
      const child = execFile(process.execPath, IMAGE.healthCheck.slice(1), { env }, (_error, output) =>
        resolve({ exitCode: child.exitCode, output }),
      );
    });
  }

  it('passes when /healthz is 200', async () => {
    const port = await listen(createServer(answering(200, 'OK')));
    expect(await check(port)).to.deep.equal({ exitCode: 0, output: '200 OK\n' });
  });

  it('passes over TLS, whichever names the certificate has', async function () {
    requires(this, 'openssl');
    const directory = await makeTemporaryDirectory();
    const issued = new TestCa(directory.path).issue('node', { altNames: 'DNS:db1.internal' });
    const { certificates: cert, key } = identityIn(issued);
    await directory.remove();

    const port = await listen(createSecureServer({ cert, key }, answering(200, 'OK')));
    expect(await check(port)).to.deep.equal({ exitCode: 0, output: '200 OK\n' });
  });

  it('fails and prints the answer when /healthz is 503', async () => {
    const port = await listen(createServer(answering(503, 'recovering')));
    expect(await check(port)).to.deep.equal({ exitCode: 1, output: '503 recovering\n' });
  });

  it('fails by itself when the node is silent (slow)', async () => {
    const port = await listen(createServer(() => {}));
    expect(await check(port)).to.include({ exitCode: 1 });
  });

  it('fails and names the port when nothing listens', async () => {
    const port = await freePort();
    const { exitCode, output } = await check(port);
    expect(exitCode).to.equal(1);
    expect(output).to.include(`no answer on port ${port}: connect ECONNREFUSED`);
  });
});
