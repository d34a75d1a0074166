import { expect } from 'chai';
import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { KIB, MIB } from '../../../lib/base/limits.ts';
import { ExportDownload } from '../../../lib/client/admin/export-download.ts';
import { openAccess } from '../../../lib/client/node-index.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { collectionOf } from '../../support/paged-collection.ts';
import { readToBreak } from '../../support/read-to-break.ts';
import { WITHOUT_DATA } from '../memory-node.ts';
import { TestServer, problemOf } from '../test-server.ts';

describe('the export route', () => {
  let server: TestServer;
  let openExports: number;

  async function start(options: Parameters<typeof TestServer.start>[0] = {}): Promise<void> {
    server = await TestServer.start(options);
    openExports = 0;
    const { reads } = server.node;
    const exportTable = reads.exportTable.bind(reads);
    reads.exportTable = async (prefix) => {
      const opened = await exportTable(prefix);
      openExports += 1;
      return { ...opened, close: () => opened.close().then(() => void (openExports -= 1)) };
    };
  }

  afterEach(async () => {
    await server.stop();
    expect(openExports, 'exports that were not closed').to.equal(0);
  });

  async function fill(count: number, value = 'v'): Promise<void> {
    const rows = Array.from({ length: count }, (_, index) => ({
      key: `k${index}`,
      value: `${value}${index}`,
    }));
    // One batch would be too large for the biggest tables.
    while (rows.length > 0) await server.memory.putAll(rows.splice(0, Math.ceil(MIB / value.length)));
  }

  const linesOf = (text: string): unknown[] => {
    expect(text.endsWith('\n')).to.equal(true);
    return text
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as unknown);
  };

  it('answers a header, a line for each key, and a footer with their count', async () => {
    await start();
    await server.memory.put('a\0"\n', '\u2028é\uFEFF');
    await fill(2);
    const response = await server.fetch('/export');
    expect(Object.fromEntries(response.headers)).to.include({
      'content-type': 'application/x-ndjson',
      'shiplog-position': '1.c04d-44',
      'cache-control': 'no-cache, no-transform',
    });
    expect(linesOf(await response.text())).to.deep.equal([
      { type: 'header', format: 1, clusterId: server.node.clusterId, position: '1.c04d-44', keys: 3 },
      { key: 'a\0"\n', value: '\u2028é\uFEFF' },
      { key: 'k0', value: 'v0' },
      { key: 'k1', value: 'v1' },
      { type: 'footer', count: 3, position: '1.c04d-44' },
    ]);
    await server.memory.clear();
    expect(linesOf(await (await server.fetch('/export')).text())).to.have.length(2);
  });

  it('gives only the keys with a prefix, and says so', async () => {
    await start();
    await fill(12);
    const lines = linesOf(await (await server.fetch('/export?prefix=k1')).text());
    expect(lines).to.have.length(5);
    expect(lines[0]).to.include({ prefix: 'k1', keys: 12 });
    expect(lines.at(-1)).to.include({ type: 'footer', count: 3 });
    await problemOf(await server.fetch('/export?prefix=%zz'), 400, 'bad-request');
    await problemOf(await server.fetch('/export?before=x'), 400, 'unknown-parameter');
  });

  it('gives the pages of a head, and counts them in the footer', async () => {
    await start();
    const { root, pages } = collectionOf('big', ['a']);
    await server.memory.putAll([...pages, root]);
    const lines = linesOf(await (await server.fetch('/export?prefix=big')).text());
    expect(lines.at(-1)).to.include({ count: 3, pages: 2 });
  });

  it('waits for a position, and says what a node that has no table says', async () => {
    await start();
    const late = await server.memory.clock.stepUntil(server.fetch('/export?min=1.c04d-99&wait=1ms'));
    expect(late.headers.get('shiplog-position')).to.equal('1.c04d-41');
    await problemOf(late, 503, 'position-not-reached');
    const joining = await TestServer.start({ node: WITHOUT_DATA });
    await problemOf(await joining.fetch('/export'), 503, 'not-ready');
    await joining.stop();
    const head = await server.fetch('/export', { method: 'HEAD' });
    expect([head.status, head.headers.get('content-type')]).to.deep.equal([200, 'application/x-ndjson']);
    await problemOf(await server.post('/export', ''), 405, 'method-not-allowed');
  });

  it('ends with a line that says so where the node fails in the middle, and with no footer', async () => {
    await start();
    await fill(5);
    for (const [error, code] of [
      [new ShiplogError('store-failed', 'secret path'), 'internal'],
      [new ShiplogError('overloaded', 'too much'), 'overloaded'],
    ] as const) {
      let rows = 0;
      server.stubs.beforeRow(() => ((rows += 1) === 4 ? Promise.reject(error) : Promise.resolve()));
      const lines = linesOf(await readToBreak(await server.fetch('/export')));
      expect(lines).to.have.length(5);
      expect(lines.at(-1)).to.include({ type: 'failed', code });
      expect(JSON.stringify(lines.at(-1))).not.to.contain('secret');
    }
  });

  it("lets the commands' download name the cause of a late failure", async () => {
    await start();
    await fill(5);
    server.stubs.beforeRow(() => Promise.reject(new ShiplogError('overloaded', 'too much')));
    const download = new ExportDownload({ ...openAccess(), url: server.url });
    expect(await buffer(download.chunks()).catch(String)).to.include('the export broke off: too much');
  });

  it('leaves the response incomplete if it fails late with progress=false', async () => {
    await start();
    await fill(5);
    const download = async (): Promise<string> => await (await server.fetch('/export?progress=false')).text();
    expect(linesOf(await download()).at(-1)).to.include({ type: 'footer' });
    server.stubs.beforeRow(() => Promise.reject(new ShiplogError('overloaded', 'too much')));
    expect(await download().catch(String)).to.contain('terminated');
  });

  async function open(path: string): Promise<{ response: IncomingMessage; leave: () => void }> {
    const sent = request(`${server.url}${path}`).end();
    sent.on('error', () => {});
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    response.on('error', () => {});
    return { response, leave: () => void sent.destroy() };
  }

  it('reads on only as its client does, and no more once the client has left (slow)', async () => {
    await start();
    await fill(4_000, 'x'.repeat(16 * KIB));
    let rows = 0;
    server.stubs.beforeRow(() => {
      rows += 1;
      return Promise.resolve();
    });
    const { response, leave } = await open('/export');
    let before = -1;
    while (rows === 0 || rows !== before) {
      before = rows;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    expect(rows, 'what the kernel and one chunk hold').to.be.below(1_500);
    response.once('readable', () => response.read());
    leave();
    while (openExports > 0) await new Promise((resolve) => setTimeout(resolve, 5));
    expect(rows).to.be.below(1_600);
  });

  it('drops a client that takes nothing for a while (slow)', async () => {
    const clock = FakeClock.withRealTurns();
    await start({ clock, app: { answerIdleMs: 1_000 } });
    await fill(64, 'x'.repeat(MIB));
    const { response } = await open('/export');
    const closed = new Promise((resolve) => response.once('close', resolve));
    while (openExports > 0) {
      await new Promise((resolve) => setTimeout(resolve, 20));
      clock.advanceSync(600);
    }
    response.resume();
    await closed;
    expect(response.complete).to.equal(false);
  });

  it('ends at once, and says that it is not all, where the node stops', async () => {
    await start();
    await fill(10);
    const gate = Promise.withResolvers<void>();
    let rows = 0;
    server.stubs.beforeRow(() => ((rows += 1) < 5 ? Promise.resolve() : gate.promise));
    const answer = server.fetch('/export').then(readToBreak);
    while (rows < 5) await new Promise((resolve) => setTimeout(resolve, 5));
    const stopped = server.listener.close({ graceMs: 5_000, endStreams: () => gate.resolve() });
    const lines = linesOf(await answer);
    expect(lines.at(-1)).to.include({ type: 'failed', code: 'stopping' });
    expect(lines).to.have.length.below(10);
    await stopped;
  });

  it('does not tell a limited token the size of the table when the disk is too small', async () => {
    const [plain, limited] = ['p'.repeat(40), 'l'.repeat(40)];
    await start({
      tokens: [
        { scope: 'client-read', secret: plain },
        { scope: 'client-read', prefixes: ['k'], secret: limited },
      ],
    });
    server.node.reads.exportTable = () =>
      Promise.reject(new ShiplogError('disk-full', 'needs 12345 free bytes'));
    const detailFor = async (secret: string): Promise<unknown> => {
      const headers = { authorization: `Bearer ${secret}` };
      return (await problemOf(await server.fetch('/export?prefix=k', { headers }), 507, 'disk-full'))[
        'detail'
      ];
    };
    expect(await detailFor(plain)).to.include('12345');
    expect(await detailFor(limited)).not.to.include('12345');
  });
});
