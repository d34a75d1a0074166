import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type Server, createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type FakeNode, startFakeNode, tableRoute } from '../client/admin/fake-node.ts';
import { TestCa, identityIn } from '../support/test-ca.ts';
import { type Finished, shiplog } from '../cli/shiplog-process.ts';
import { requires } from '../support/requires.ts';

const TOKEN = '1'.repeat(32);

describe('an http:// member that an https:// node lists', () => {
  let directory: string;
  let ca: TestCa;
  let secure: Server;
  let secureUrl: string;
  let secureRole: 'primary' | 'replica';
  let plain: FakeNode;
  /** The `Authorization` header of each request that the member has received. */
  let received: (string | undefined)[];

  before(async function () {
    requires(this, 'openssl');
    directory = mkdtempSync(join(tmpdir(), 'shiplog-withheld-token-'));
    writeFileSync(join(directory, 'token'), TOKEN, { mode: 0o600 });
    ca = new TestCa(directory);
    plain = await startFakeNode((request, response, body) => {
      received.push(request.headers.authorization);
      tableRoute({ name: 'plain' })(request, response, body);
    });
    const { certificates: cert, key } = identityIn(ca.issue('node'));
    secure = createServer({ cert, key }, (request, response) => {
      const members = [{ nodeId: 'plain', name: 'plain', url: plain.url }];
      tableRoute({ status: { url: secureUrl, role: secureRole, members } })(request, response, '');
    });
    await once(secure.listen(0, '127.0.0.1'), 'listening');
    secureUrl = `https://127.0.0.1:${(secure.address() as AddressInfo).port}`;
  });
  beforeEach(() => {
    [received, secureRole] = [[], 'replica'];
  });
  after(async () => {
    if (directory === undefined) return;
    secure.close();
    await plain.close();
    rmSync(directory, { recursive: true });
  });

  function run(...args: readonly string[]): Promise<Finished> {
    const files = ['--ca-file', ca.certFile, '--token-file', join(directory, 'token')];
    return shiplog([...args, ...files], { variables: { SHIPLOG_URL: secureUrl } });
  }

  for (const [role, exitCode, ...command] of [
    ['replica', 77, 'status'],
    ['primary', 2, 'promote', '--dry-run'],
    ['replica', 78, 'forget', 'other'],
    ['replica', 78, 'rejoin', 'plain', '--yes'],
  ] as const) {
    it(`gets no token from ${command[0]}, which says so`, async () => {
      secureRole = role;
      const { code, stderr } = await run(...command);
      expect(received).to.deep.equal([]);
      expect(stderr).to.include('from https to http').and.not.include('none of the');
      expect(code).to.equal(exitCode);
    });
  }

  it('gets no token in plain text if the user gives its address without a scheme', async () => {
    const { stderr } = await run('get', 'key', '--url', `127.0.0.1:${plain.port}`);
    expect(received).to.deep.equal([]);
    expect(stderr).to.include(`https://127.0.0.1:${plain.port}`);
  });

  it('gets the token if the user names it', async () => {
    await run('status', secureUrl, plain.url);
    // The command asks the primary for its status, and then for its queues.
    expect(received).to.deep.equal([`Bearer ${TOKEN}`, `Bearer ${TOKEN}`]);
  });

  it('is asked by a command that has no token', async () => {
    await shiplog(['status', secureUrl, '--ca-file', ca.certFile]);
    expect(received).to.deep.equal([undefined, undefined]);
  });
});
