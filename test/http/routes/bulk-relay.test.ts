import { expect } from 'chai';
import { stub } from 'sinon';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { forwardBulkRequest } from '../../../lib/cluster/forwarding/forwarded-bulk-request.ts';
import { RealTransport } from '../../../lib/env/network/real-transport.ts';
import { type Transport, bodyOf } from '../../../lib/env/network/transport.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { readToBreak } from '../../support/read-to-break.ts';
import { TcpProxy } from '../../support/tcp-proxy.ts';
import { until } from '../../support/until.ts';
import { TestServer, problemOf } from '../test-server.ts';

const lineOf = (key: string): string => `{"key":"${key}","value":"1"}\n`;

describe('an import, an undo or a range delete at a replica', () => {
  let clock: FakeClock;
  let primary: TestServer;
  let replica: TestServer;
  let link: TcpProxy;
  let transport: RealTransport;
  let answersProbes: boolean;
  let targets: string[];

  const peerTransport: Transport = {
    request: async () => {
      if (!answersProbes) throw new Error('silence');
      return { status: 200, headers: {}, body: bodyOf() };
    },
    close: async () => {},
  };

  beforeEach(async () => {
    clock = new FakeClock();
    primary = await TestServer.start({ clock });
    replica = await TestServer.start({ clock });
    link = await TcpProxy.to(primary.port);
    transport = new RealTransport({ clock });
    answersProbes = true;
    targets = [];
    replica.stubs.route({ kind: 'forward', primaryUrl: link.url });
    replica.stubs.whenMissing(async () => {});
    replica.node.routing.forwardBulkRequest = (primaryUrl, job) => {
      targets.push(job.target);
      const headers = { ...job.headers, 'shiplog-forwarded': 'replica' };
      return forwardBulkRequest(
        { clock, transport, peerTransport, primaryUrl, probeTimeoutMs: 5_000 },
        { ...job, headers },
      );
    };
  });

  afterEach(async () => {
    await transport.close();
    await link.close();
    const stopped = Promise.all([replica.stop(), primary.stop()]);
    await clock.advance(1_000);
    await stopped;
    expect(replica.errors).to.deep.equal([]);
  });

  /** Begins an import, and waits until the primary has written two lines and has had time to report them. */
  async function beginImport(query: string, server = replica) {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const writer = writable.getWriter();
    const send = (text: string): Promise<void> => writer.write(Buffer.from(text));
    const leave = new AbortController();
    const init: RequestInit = { method: 'POST', body: readable, duplex: 'half', signal: leave.signal };
    const response = server.fetch(`/import${query}`, init);
    const write = async (key: string): Promise<void> => {
      await send(lineOf(key));
      await until(() => primary.memory.get(key) !== undefined);
    };
    await write('a');
    await clock.advance(1_100);
    await write('b');
    return { response, send, write, leave, end: () => writer.close() };
  }

  it('runs on the primary, which never sees the parameter progress', async () => {
    const imported = await replica.post('/import?progress=false', lineOf('a b+/1') + lineOf('c'));
    const position = imported.headers.get('shiplog-position');
    expect(await imported.json()).to.deep.equal({ type: 'done', lines: 2, position });
    const deleted = await replica.fetch('/keys?prefix=a%20b%2B', { method: 'DELETE' });
    expect(await deleted.json()).to.include({ type: 'done', deleted: 1 });
    await problemOf(await replica.post('/undo?key=c&to=1s+ago', ''), 410, 'not-archived');
    expect(await primary.memory.keys()).to.deep.equal(['c']);
    expect(targets).to.deep.equal(['/import?', '/keys?prefix=a+b%2B', '/undo?key=c&to=1s+ago']);
  });

  it("is judged by the client's token", async () => {
    const token = 't'.repeat(40);
    primary.useTokens([{ secret: token, scope: 'client-write' }]);
    await problemOf(await replica.post('/import', lineOf('a')), 401, 'token-required');
    expect(
      (await replica.post('/import', lineOf('a'), { authorization: `Bearer ${token}` })).status,
    ).to.equal(200);
  });

  it('streams in both directions', async () => {
    const upload = await beginImport('');
    const response = await upload.response;
    await upload.write('c');
    await upload.end();
    expect(await response.text()).to.match(
      /^{"type":"progress","lines":2,.*\n{"type":"done","lines":3,.*\n$/,
    );
  });

  for (const node of ['primary', 'replica']) {
    it(`names a late failure, and then breaks the response off, at the ${node}`, async () => {
      const upload = await beginImport('', node === 'primary' ? primary : replica);
      const response = await upload.response;
      await upload.send('nonsense\n');
      expect(await clock.advanceSlowlyUntil(readToBreak(response), 50)).to.match(
        /{"type":"failed",.*"code":"bad-json".*\n$/,
      );
    });

    it(`refuses an empty import, at the ${node}`, async () => {
      for (const body of ['', '\n']) {
        const response = await (node === 'primary' ? primary : replica).post('/import', body);
        expect((await problemOf(response, 400, 'bad-request'))['detail']).to.include('the input is empty');
      }
    });

    it(`takes an empty import whose client allows that, at the ${node}`, async () => {
      const server = node === 'primary' ? primary : replica;
      expect((await server.post('/import', '\n', { 'shiplog-allow-empty': 'true' })).status).to.equal(200);
    });

    it(`gives a late failure its status with progress=false, at the ${node}`, async () => {
      const upload = await beginImport('?progress=false', node === 'primary' ? primary : replica);
      await upload.send('nonsense\n');
      expect(await problemOf(await upload.response, 400, 'bad-json')).to.include({ lines: 2, line: 3 });
    });
  }

  it('names the lines in doubt if the link breaks, and asks the primary for the exact count', async () => {
    const upload = await beginImport('?progress=false&id=job');
    await upload.write('c');
    link.cutAll();
    const problem = await problemOf(await upload.response, 504, 'outcome-unknown');
    expect(problem).to.include({ lines: 2, uncertainThroughLine: 3 });
    await until(() => primary.streams.responses().length === 0);
    expect(await (await replica.fetch('/import?id=job')).json()).to.include({ state: 'failed', lines: 3 });
  });

  it('leaves a begun response incomplete if the link breaks', async () => {
    const response = await (await beginImport('')).response;
    link.cutAll();
    expect(await clock.advanceSlowlyUntil(readToBreak(response), 50)).to.match(
      /"code":"outcome-unknown".*\n$/,
    );
  });

  it('gives up on a primary that falls silent, and sends it no further job', async () => {
    const upload = await beginImport('?progress=false');
    answersProbes = false;
    await clock.advance(3_000);
    await problemOf(await upload.response, 504, 'outcome-unknown');
    await problemOf(await replica.post('/import', lineOf('c')), 503, 'no-primary');
    expect(primary.memory.get('c')).to.equal(undefined);
  });

  it('takes no other answer for success', async () => {
    for (const [status, text, expected, code] of [
      [200, '', 504, 'outcome-unknown'],
      [200, '<html>\n', 504, 'outcome-unknown'],
      [200, '{"type":"done"}\n', 504, 'outcome-unknown'],
      [307, '', 504, 'outcome-unknown'],
      [421, '', 503, 'no-primary'],
    ] as const) {
      replica.node.routing.forwardBulkRequest = async () => ({
        status,
        headers: {},
        body: bodyOf(Buffer.from(text)),
      });
      await problemOf(await replica.fetch('/keys?all=yes', { method: 'DELETE' }), expected, code);
    }
  });

  it('fails on the primary if the client leaves', async () => {
    const upload = await beginImport('?id=job');
    await upload.response;
    upload.leave.abort();
    await until(() => primary.node.imports.account('job')?.state === 'failed');
  });

  it('stops a range delete with progress=false when its client closes the connection', async () => {
    await primary.post('/import', lineOf('a'));
    const mayWrite = Promise.withResolvers<void>();
    const writes = primary.node.writes;
    const executeGuarded = writes.executeGuarded.bind(writes);
    stub(writes, 'executeGuarded').callsFake((...given) =>
      mayWrite.promise.then(() => executeGuarded(...given)),
    );
    const client = await replica.open();
    await client.send('DELETE /keys?all=yes&progress=false HTTP/1.1\r\nHost: localhost\r\n\r\n');
    await until(() => primary.streams.responses().length === 1);
    client.socket.end();
    await until(() => primary.streams.responses().length === 0);
    mayWrite.resolve();
  });

  it('is done only when the replica shows it, and waits while the replica advances', async () => {
    let isAdvancing = true;
    replica.stubs.whenMissing(async () => {
      if (isAdvancing) await replica.memory.put('key', 'value');
      throw new ShiplogError('position-not-reached', 'late');
    });
    expect((await replica.post('/import', lineOf('a') + lineOf('b'))).status).to.equal(200);
    expect(replica.memory.lsn).to.equal(primary.memory.lsn);
    isAdvancing = false;
    expect(await problemOf(await replica.post('/import', lineOf('c')), 504, 'not-shown-yet')).to.include({
      lines: 1,
    });
    replica.stubs.whenMissing(() => Promise.reject(new ShiplogError('position-lost', 'lost')));
    await problemOf(await replica.post('/import', lineOf('d')), 410, 'position-lost');
  });

  it('reports the latest import of an id, wherever that ran', async () => {
    for (const lines of [1, 2, 3]) {
      replica.stubs.route(lines === 2 ? { kind: 'forward', primaryUrl: link.url } : { kind: 'local' });
      await (await replica.post('/import?id=job', lineOf('a').repeat(lines))).text();
      expect(await (await replica.fetch('/import?id=job')).json()).to.include({ state: 'done', lines });
    }
  });
});
