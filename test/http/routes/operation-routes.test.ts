import { expect } from 'chai';
import { DiskFullError } from '../../../lib/base/errors.ts';
import { TestServer, problemOf, rawProblemOf } from '../test-server.ts';

describe('POST /promote', () => {
  let server: TestServer;
  beforeEach(async () => {
    server = await TestServer.start();
  });
  afterEach(async () => {
    await server.stop();
  });

  function promote(body: string): ReturnType<TestServer['raw']> {
    return server.raw(
      `POST /promote HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ` +
        `${body.length}\r\n\r\n${body}`,
    );
  }

  it('hands on what is wanted, and up to which kind', async () => {
    expect((await promote(''))!.status).to.equal(200);
    expect(
      (await promote('{"force":true,"acceptLoss":12,"dryRun":true,"expectKind":"forced"}'))!.status,
    ).to.equal(200);
    expect(server.node.promotions).to.deep.equal([
      { force: false, isDryRun: false, acceptLoss: null, expectKind: undefined },
      { force: true, isDryRun: true, acceptLoss: 12, expectKind: 'forced' },
    ]);
  });

  for (const body of [
    '{"expectKind":"gently"}',
    '{"expectKind":null}',
    '{"expectKind":1}',
    '{"force":"yes"}',
    '{"acceptLoss":-1}',
    '{"haste":true}',
    'null',
  ]) {
    it(`refuses ${body}`, async () => {
      rawProblemOf(await promote(body), 400, 'bad-request');
      expect(server.node.promotions).to.deep.equal([]);
    });
  }
});

describe('POST /forget', () => {
  it('says that the disk is full where the node is, and names no file', async () => {
    const server = await TestServer.start();
    server.node.forget = () => Promise.reject(new DiskFullError('can not write to /data/members.json'));
    const answer = await server.raw(
      'POST /forget?node=b HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n',
    );
    expect(rawProblemOf(answer, 507, 'disk-full')['detail']).not.to.contain('/data');
    await server.stop();
  });

  it('calls an unknown node no key', async () => {
    const server = await TestServer.start();
    const answer = await server.raw(
      'POST /forget?node=b HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n',
    );
    expect(rawProblemOf(answer, 404, 'not-found')['title']).not.to.contain('key');
    await server.stop();
  });
});

describe('POST /admin/failover/pause and /admin/failover/resume', () => {
  let server: TestServer;
  beforeEach(async () => {
    server = await TestServer.start();
  });
  afterEach(() => server.stop());

  const post = (action: string): Promise<Response> =>
    server.fetch(`/admin/failover/${action}`, { method: 'POST' });

  it('answer with the new state and the members that were not reached', async () => {
    server.node.setFailoverPaused = async (isPaused) => ({ isPaused, unreached: ['b'] });
    expect(await (await post('pause')).json()).to.deep.equal({ isPaused: true, unreached: ['b'] });
    expect(await (await post('resume')).json()).to.deep.equal({ isPaused: false, unreached: ['b'] });
  });

  it('refuse a parameter, and a node without an arbiter', async () => {
    await problemOf(await post('pause?for=1h'), 400, 'unknown-parameter');
    await problemOf(await post('pause'), 400, 'bad-request');
  });
});
