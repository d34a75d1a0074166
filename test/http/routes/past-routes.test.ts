import { expect } from 'chai';
import { formatPosition } from '../../../lib/protocol/position.ts';
import { UndoPair, NO_KEYS, del, engineOf, put } from '../../services/past/undo-pair.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { readToEnd } from '../../support/read-to-break.ts';
import { until } from '../../support/until.ts';
import { TestServer, problemOf } from '../test-server.ts';

type Line = Record<string, unknown>;

describe('POST /undo and GET /history/KEY', () => {
  let cluster: UndoPair;
  let server: TestServer;
  /** The position at which `k/1` and `k/é` exist. Both are deleted afterwards. */
  let good: string;

  const serve = async ({ node }: Machine): Promise<TestServer> =>
    await TestServer.start({ clock: cluster.clock, isFast: false, app: { node } });

  beforeEach(async () => {
    cluster = await UndoPair.start();
    await cluster.write(put('k/1', 'one'), put('k/é', 'two'));
    good = formatPosition(cluster.primary.node.reads.visiblePosition());
    await cluster.clock.advance(3_000);
    await cluster.write(del('k/1'), del('k/é'));
    server = await serve(cluster.primary);
  });

  afterEach(async () => {
    await server.stop();
    await cluster.stopAll();
  });

  /** Sends a request, and lets the cluster's time pass while the node works on it. */
  async function ask(method: string, target: string): Promise<Response> {
    let answer: Response | undefined;
    const asking = server.fetch(target, { method }).then(async (response) => {
      const { text, isComplete } = await readToEnd(response);
      expect(isComplete, text).to.equal(!text.includes('"type":"failed"'));
      answer = new Response(text, response);
    });
    const hasEnded = { value: false };
    void asking.catch(() => {}).then(() => (hasEnded.value = true));
    while (!hasEnded.value) await cluster.clock.advance(server.streams.responses().length > 0 ? 2 : 0);
    await asking;
    return answer!;
  }

  async function linesOf(method: string, target: string): Promise<Line[]> {
    const response = await ask(method, target);
    const text = await response.text();
    expect(response.headers.get('content-type'), text).to.equal('application/x-ndjson');
    return text
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as Line);
  }

  it('names the position that takes an undo back before it writes, and reports at the end', async () => {
    const head = formatPosition(cluster.primary.node.reads.visiblePosition());
    const lines = await linesOf('POST', `/undo?prefix=k/&to=${good}`);
    const report = { isDryRun: false, to: good, toTime: null, until: head, positionBefore: head };
    expect(lines[0]).to.deep.include({ type: 'progress', ...report, position: head, counts: NO_KEYS });
    expect(lines.at(-1)).to.deep.include({
      type: 'done',
      ...report,
      position: formatPosition(cluster.primary.node.reads.visiblePosition()),
      counts: { ...NO_KEYS, restored: 2 },
    });
    expect(lines.at(-1)!['samples']).to.have.length(2);
  });

  it('takes a key, an age, and a time whose plus sign is not escaped', async () => {
    const inBerlin = new Date(cluster.clock.wallMs() - 2_000 + 3_600_000)
      .toISOString()
      .replace('Z', '+01:00');
    for (const to of ['2s+ago', inBerlin]) {
      const done = (await linesOf('POST', `/undo?key=k/%C3%A9&dry-run=true&to=${to}`)).at(-1);
      expect(done).to.deep.include({ isDryRun: true, to: good, counts: { ...NO_KEYS, restored: 1 } });
    }
    expect(cluster.primary.get('k/é')).to.equal(undefined);
  });

  it('reports progress while an undo waits, and ends with the error of a write', async () => {
    await cluster.replica.stop();
    engineOf(cluster.primary).throttle.waitForBulk = () =>
      new Promise((resolve) => cluster.clock.setTimer(1_100, resolve));
    const lines = await linesOf('POST', `/undo?all=yes&to=${good}&ack=1&timeout=10ms`);
    expect(lines[1]).to.include({ type: 'progress', phase: 'writing', keysFound: 2 });
    expect(lines.at(-1)).to.include({ type: 'failed', positionBefore: lines[0]!['positionBefore'] });
    expect(lines.at(-1)!['code']).to.be.oneOf(['ack-timeout', 'too-few-replicas']);
  });

  it('answers an undo once with progress=false, and a late failure with its status', async () => {
    const target = `/undo?all=yes&to=${good}&progress=false`;
    expect((await linesOf('POST', `${target}&dry-run=true`)).map(({ type }) => type)).to.deep.equal(['done']);
    const positionBefore = formatPosition(cluster.primary.node.reads.visiblePosition());
    await cluster.replica.stop();
    const response = await ask('POST', `${target}&ack=1&timeout=10ms`);
    expect(await problemOf(response, 504, 'ack-timeout')).to.include({ to: good, positionBefore });
  });

  it('leaves a history incomplete that fails late', async () => {
    expect((await linesOf('GET', '/history/k/1?progress=false')).at(-1)).to.include({ type: 'done' });
    const { past } = cluster.primary.node;
    const history = past.history.bind(past);
    past.history = (...given) => history(...given).then(() => Promise.reject(new Error('late')));
    for (const query of ['', '?progress=false']) {
      expect((await linesOf('GET', `/history/k/1${query}`)).at(-1)).to.include({ type: 'failed' });
    }
  });

  it('logs no whole key of an undo, a range delete, a failed history or a failed import', async () => {
    const logged: unknown[] = [];
    const log = (...line: unknown[]): void => void logged.push(line);
    await server.stop();
    const app = { node: cluster.primary.node, logger: { debug: log, info: log, warn: log, error: log } };
    server = await TestServer.start({ clock: cluster.clock, isFast: false, app });
    await cluster.write({ kind: 'put', key: 'k/secret', value: Buffer.of(0xff) }, put('k/secret', 'text'));
    expect((await linesOf('GET', '/history/k/secret')).at(-1)).to.include({ code: 'binary-value' });
    await linesOf('POST', `/undo?key=k/secret&to=${good}`);
    await linesOf('DELETE', '/keys?prefix=k/secret');
    const secret = 't'.repeat(40);
    server.useTokens([{ secret, scope: 'client-write', name: 'shop', prefixes: ['shop/'] }]);
    await problemOf(
      await server.post('/import', '{"del":"k/secret"}', { authorization: `Bearer ${secret}` }),
      403,
      'prefix-required',
    );
    expect(JSON.stringify(logged)).to.include('k/#').and.not.include('secret');
  });

  it('stops an undo as soon as its client has closed the connection', async () => {
    const mayWrite = Promise.withResolvers<void>();
    engineOf(cluster.primary).throttle.waitForBulk = () => mayWrite.promise;
    const head = cluster.primary.node.reads.visiblePosition();
    const client = await server.open();
    await client.send(`POST /undo?all=yes&to=${good} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    while (server.streams.responses().length === 0) await cluster.clock.advance(0);
    client.socket.end();
    await until(() => server.streams.responses().length === 0);
    mayWrite.resolve();
    await cluster.clock.advance(1_000);
    expect(cluster.primary.node.reads.visiblePosition()).to.deep.equal(head);
  });

  it('refuses a bad request with a status, before any line', async () => {
    for (const [method, target, status, code, detail] of [
      ['POST', `/undo?to=${good}`, 400, 'bad-request', 'all=yes'],
      ['POST', `/undo?prefix=&to=${good}`, 400, 'bad-request', 'all=yes'],
      ['POST', `/undo?key=&to=${good}`, 400, 'bad-key', 'empty'],
      ['POST', `/undo?key=k&prefix=k&to=${good}`, 400, 'bad-request', "can't be combined"],
      ['POST', '/undo?prefix=k', 400, 'bad-request', 'to is missing'],
      ['POST', '/undo?prefix=k&to=2027-01-05T09:30', 400, 'bad-request', 'a time with its zone'],
      ['POST', '/undo?prefix=k&to=5+ago', 400, 'bad-request', 'needs its unit'],
      ['POST', `/undo?prefix=k&to=${good}&ack=memory`, 400, 'bad-request', 'always syncs'],
      ['POST', `/undo?prefix=k&to=${good}&dryrun=true`, 400, 'unknown-parameter', 'dryrun'],
      ['POST', '/undo?prefix=k&to=999999999999999d+ago', 410, 'not-archived', 'or later'],
      ['GET', '/history/', 400, 'bad-key', 'empty'],
      ['GET', '/history/k?limit=0', 400, 'bad-request', 'from 1 to 10000'],
      ['GET', '/history/k?limit=10001', 400, 'bad-request', 'from 1 to 10000'],
      ['GET', '/history/k?until=1d+ago', 410, 'not-archived', 'or later'],
    ] as const) {
      expect((await problemOf(await ask(method, target), status, code))['detail'], target).to.contain(detail);
    }
  });

  it('lists the history of a key on a replica', async () => {
    await server.stop();
    server = await serve(cluster.replica);
    await cluster.clock.advance(100);
    const [removal, done] = await linesOf('GET', '/history/k/%C3%A9?limit=1');
    expect(removal).to.include({ type: 'delete' });
    const rest = await linesOf('GET', `/history/k/%C3%A9?until=${String(done!['next'])}`);
    expect(rest).to.have.length(2);
    expect(rest[0]).to.include({ type: 'set', position: good, value: 'two' });
    expect(rest[1]).to.include({ type: 'done', count: 1, next: null });
  });
});
