import { expect } from 'chai';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';

import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { readToBreak } from '../../support/read-to-break.ts';
import { requires } from '../../support/requires.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { TestCa } from '../../support/test-ca.ts';
import { checkFates } from '../../faults/torture/checks/fate-check.ts';
import { verifyNodes } from '../../faults/torture/checks/final-check.ts';
import { History } from '../../faults/torture/clients/history.ts';
import { readLog, readSalvage } from '../../faults/torture/checks/logged-operation.ts';
import { promoteFurthest, runPromote } from '../../faults/torture/clients/promotion.ts';
import { Workload } from '../../faults/torture/clients/workload.ts';
import type { Load } from '../../faults/torture/clients/load.ts';
import { CONFIG, HAPROXY_ENVIRONMENT, HaproxyProcess } from './haproxy-process.ts';
import { WatchingPage } from './watching-page.ts';

const ROUND = 1;
const WRITES_BETWEEN = 300;
const LOAD_TIMEOUT_MS = 60_000;
/** As the shipped configurations of nodes have it. */
const IN_STEP = { 'ack-default': 'step' };
const ONE_ORDER = 'data: {"key":"order/1","value":"paid","position":"1.abcd-1"}\n\n';
const EVENT_STREAM = { headers: { accept: 'text/event-stream' } };

describe('HAProxy with config/haproxy.cfg', function () {
  let cluster: TestCluster;
  let one: NodeProcess;
  let two: NodeProcess;
  let haproxy: HaproxyProcess;

  before(function () {
    requires(this, 'haproxy');
  });

  beforeEach(async () => {
    cluster = await TestCluster.create();
    one = await cluster.start('one', IN_STEP);
    two = await cluster.start('two', { ...IN_STEP, follow: one.url });
    await eventually(async () => (await two.status()).inStep);
    haproxy = await HaproxyProcess.start({
      directory: cluster.directory,
      port: await freePort(),
      nodePorts: [one.port, two.port],
    });
  });

  afterEach(async () => {
    await haproxy?.stop();
    await cluster.dispose();
  });

  it('finds nothing wrong with the file as it is shipped', () => {
    const output = execFileSync('haproxy', ['-c', '-f', CONFIG], {
      encoding: 'utf8',
      env: HAPROXY_ENVIRONMENT,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    expect(output.trim()).to.equal('Configuration file is valid');
  });

  it('loses no acknowledged write and carries none out twice across a switchover and a failover, and finds each new primary', async () => {
    const history = new History();
    const workload = new Workload({
      urls: [haproxy.url],
      ack: 1,
      history,
      random: new SeededRandom(1),
    });
    const load = workload.start(ROUND);
    try {
      await moreWrites(load);
      await seenAsPrimary('node1');

      expect(await runPromote(two.url, process.env)).to.include({ type: 'promoted', kind: 'switchover' });
      await moreWrites(load);
      await seenAsPrimary('node2');
      await expectWritesOnlyAt('node2', load);

      await two.kill();
      expect((await promoteFurthest(one.url, process.env)).end.kind).to.equal('failover');
      await two.restart();
      await moreWrites(load);
      await seenAsPrimary('node1');
      await expectWritesOnlyAt('node1', load);
    } finally {
      await load.stop();
    }

    await two.caughtUpWith(one);
    const { history: epochs, positions } = await one.status();
    const { findings } = checkFates({
      writes: history.records,
      surviving: readLog(one.dataDirectory, {
        afterLsn: 0,
        throughLsn: Number(positions.visible.split('-')[1]),
        epochTags: new Map(
          (epochs as unknown as { number: number; id: string }[]).map(({ number, id }) => [
            number,
            `${number}.${id.slice(0, 4)}`,
          ]),
        ),
      }),
      setAside: [one, two].flatMap(({ dataDirectory }) =>
        existsSync(join(dataDirectory, 'salvage')) ? readSalvage(dataDirectory) : [],
      ),
      mayBeSetAside: false,
    });
    expect(findings).to.deep.equal([]);
    expect(load.counts.ok).to.be.at.least(5 * WRITES_BETWEEN);
    expect(await verifyNodes([one.url, two.url])).to.deep.equal([]);
  });

  it('lets the old primary finish the writes that are under way when it hands over', async () => {
    const body = new PassThrough();
    const answer = fetch(`${haproxy.url}/set/key`, {
      method: 'POST',
      body: Readable.toWeb(body) as ReadableStream,
      duplex: 'half',
    }).then(({ status }) => status, String);
    body.write('long ');
    await runPromote(two.url, process.env);
    await eventually(async () => {
      // The node gives up a body that stands still.
      body.write('and ');
      return !(await haproxy.countsOf('primary'))['node1']!.isUp;
    });
    body.end('longer');
    expect(await answer).to.equal(200);
    expect(await two.get('key')).to.match(/^long (and )+longer$/);
  });

  it('lets replicas answer reads, and the primary where no replica can', async () => {
    await one.set('key', 'value');
    await two.caughtUpWith(one);
    for (let reads = 0; reads < 10; reads += 1) {
      expect(await (await fetch(`${haproxy.url}/get/key`)).text()).to.equal('value');
    }
    const counts = await haproxy.countsOf('replicas');
    expect(counts['node2']).to.include({ isUp: true, succeeded: 10 });
    expect(counts['node1']).to.include({ isUp: false, succeeded: 0 });

    await two.kill();
    await eventually(async () => !(await haproxy.countsOf('replicas'))['node2']!.isUp);
    expect(await (await fetch(`${haproxy.url}/get/key`)).text()).to.equal('value');
  });

  it('lets replicas that are behind answer only reads with read=any while there is no primary', async () => {
    await one.set('key', 'value');
    await two.caughtUpWith(one);
    await one.kill();
    // Without a primary the replica does not know any more that it has everything.
    await eventually(async () => !(await haproxy.countsOf('replicas'))['node2']!.isUp);
    const answers = await Promise.all([
      fetch(`${haproxy.url}/get/key?read=any`),
      fetch(`${haproxy.url}/mget?read=any`, { method: 'POST', body: '{"keys":["key"]}' }),
      fetch(`${haproxy.url}/import?id=x`),
      fetch(`${haproxy.url}/get/key?wait=100ms`),
    ]);
    expect(answers.map(({ status }) => status)).to.deep.equal([200, 200, 503, 503]);
    expect(await answers[0].text()).to.equal('value');
  });

  it('sends batches and imports to the primary, and reads of many keys to replicas', async () => {
    const ask = async (path: string, body?: string): Promise<string> =>
      (await fetch(`${haproxy.url}${path}`, body === undefined ? {} : { method: 'POST', body })).text();
    expect(await ask('/batch', '{"operations":[{"set":"a","value":"1"},{"set":"b","value":"2"}]}')).to.match(
      /"outcome":"written"/,
    );
    expect(await ask('/import?id=x', '{"key":"c","value":"3"}\n')).to.match(/"type":"done","lines":1/);
    await two.caughtUpWith(one);
    const before = (await haproxy.countsOf('replicas'))['node2']!.succeeded;
    expect(await ask('/mget', '{"keys":["a","c"]}')).to.match(/"value":"1".*"value":"3"/);
    expect(await ask('/export')).to.match(/"count":3/);
    expect(await ask('/import?id=x')).to.match(/"state":"done","lines":1/);
    expect((await haproxy.countsOf('replicas'))['node2']!.succeeded - before, 'mget and export').to.equal(2);
  });

  it('passes on the last line of a failed stream, and that the stream is incomplete', async () => {
    const response = await fetch(`${haproxy.url}/watch?key=bytes`);
    await fetch(`${haproxy.url}/set/bytes`, { method: 'POST', body: Uint8Array.of(0xff) });
    expect(await readToBreak(response)).to.include('"code":"binary-value"');
  });

  it('answers 503 to a write while there is no primary, which was carried out nowhere', async () => {
    await one.kill();
    await eventually(async () => !(await haproxy.countsOf('primary'))['node1']!.isUp);
    const answer = await fetch(`${haproxy.url}/set/key`, { method: 'POST', body: 'value' });
    await answer.text();
    expect(answer.status).to.equal(503);
    expect((await two.request('GET', '/get/key?read=any')).status).to.equal(404);
  });

  it('refuses the calls that promote, forget, fetch logs or ask peers', async () => {
    for (const [method, path] of [
      ['POST', '/promote'],
      ['POST', '/forget?node=two'],
      ['POST', '/rejoin'],
      ['POST', '/peer/state'],
      ['GET', '/wal'],
      ['GET', '/snapshot'],
      ['GET', '/status'],
    ] as const) {
      const answer = await fetch(`${haproxy.url}${path}`, { method });
      await answer.text();
      expect(answer.status, path).to.equal(404);
    }
    expect((await one.status()).members.length).to.equal(2);
    expect((await one.status()).state).to.equal('primary');
  });

  it('answers an event stream with 200 and a problem event while no node is up', async () => {
    await Promise.all([one.kill(), two.kill()]);
    await allSeenDown();
    const answer = await fetch(`${haproxy.url}/watch`, EVENT_STREAM);
    expect(answer.status).to.equal(200);
    expect(answer.headers.get('content-type')).to.equal('text/event-stream');
    const [, problem] = /^retry: 1000\nevent: problem\ndata: (.*)\n\n$/.exec(await answer.text())!;
    expect(JSON.parse(problem!)).to.include({ code: 'no-primary', status: 503 });

    const others = [fetch(`${haproxy.url}/watch`), fetch(`${haproxy.url}/get/key`, EVENT_STREAM)];
    expect((await Promise.all(others)).map(({ status }) => status)).to.deep.equal([503, 503]);
  });

  it('answers an event stream with 200 before its checks notice that the nodes are gone', async () => {
    await Promise.all([one.kill(), two.kill()]);
    const answer = await fetch(`${haproxy.url}/watch`, EVENT_STREAM);
    await answer.text();
    expect(answer.status).to.equal(200);
    expect(answer.headers.get('content-type')).to.equal('text/event-stream');
  });

  it('keeps the status of an event stream that a node refuses with 4xx', async () => {
    const answer = await fetch(`${haproxy.url}/watch?after=0.abcd-1`, EVENT_STREAM);
    expect(answer.status).to.equal(410);
    expect(await answer.json()).to.include({ code: 'position-lost' });
  });

  it("keeps the EventSource of the manual's page open through a restart of the cluster", async () => {
    await one.set('order/1', 'paid');
    await using page = new WatchingPage(haproxy.url);
    await page.untilPrinted('[["order/1","paid"]]');

    await Promise.all([one.stop(), two.stop()]);
    await page.untilPrinted('no node is up behind the proxy');
    await Promise.all([one.restart(), two.restart()]);
    await eventually(async () => (await two.status()).inStep);
    await one.set('order/2', 'new');

    await page.untilPrinted('[["order/1","paid"],["order/2","new"]]');
    expect(page.sourceCount).to.equal(1);
  });

  it('does not ask the kernel to hold back the changes of a watch', async function () {
    requires(this, 'strace', 'root');
    const strace = spawn('strace', [
      '-f',
      '-s',
      '4096',
      '-e',
      'trace=sendto,sendmsg',
      '-p',
      String(haproxy.pid),
    ]);
    const ended = once(strace, 'exit');
    let trace = '';
    strace.stderr.on('data', (data: Buffer) => (trace += data.toString()));
    const abort = new AbortController();
    try {
      await eventually(async () => trace.includes('attached'));
      await fetch(`${haproxy.url}/watch`, { signal: abort.signal });
      await one.set('key', 'at-once');
      await eventually(async () => /at-once.*\n/.test(trace));
      // Linux holds what is sent with MSG_MORE for 200 ms.
      expect(/at-once.*/.exec(trace)![0])
        .to.include('MSG_NOSIGNAL')
        .and.not.include('MSG_MORE');
    } finally {
      abort.abort();
      strace.kill();
      await ended;
    }
  });

  async function allSeenDown(): Promise<void> {
    await eventually(async () => {
      const backends = await Promise.all(
        ['primary', 'replicas', 'stale'].map((name) => haproxy.countsOf(name)),
      );
      return backends.flatMap((servers) => Object.values(servers)).every(({ isUp }) => !isUp);
    });
  }

  function moreWrites(load: Load): Promise<void> {
    return load.acknowledged(load.counts.ok + WRITES_BETWEEN, LOAD_TIMEOUT_MS);
  }

  /**
   * Resolves when it is the one server that is up in the backend for writes, and the others have finished
   * what they had.
   */
  async function seenAsPrimary(name: string): Promise<void> {
    await eventually(async () => {
      const counts = Object.entries(await haproxy.countsOf('primary'));
      return counts.every(([server, { isUp, underWay }]) =>
        server === name ? isUp : !isUp && underWay === 0,
      );
    });
  }

  async function expectWritesOnlyAt(name: string, load: Load): Promise<void> {
    const before = await haproxy.countsOf('primary');
    await moreWrites(load);
    const after = await haproxy.countsOf('primary');
    for (const [server, { succeeded }] of Object.entries(after)) {
      const more = succeeded - before[server]!.succeeded;
      if (server === name) expect(more, server).to.be.at.least(WRITES_BETWEEN / 2);
      else expect(more, server).to.equal(0);
    }
  }
});

describe("the manual's page behind another proxy", () => {
  it('opens a new EventSource after the proxy has answered 502', async () => {
    let requestCount = 0;
    await using proxy = createServer((_request, response) => {
      requestCount += 1;
      if (requestCount === 1) response.writeHead(502).end();
      else response.writeHead(200, { 'Content-Type': 'text/event-stream' }).end(ONE_ORDER);
    });
    const port = await freePort();
    await once(proxy.listen(port, '127.0.0.1'), 'listening');

    await using page = new WatchingPage(`http://127.0.0.1:${port}`);
    await page.untilPrinted('[["order/1","paid"]]');
    expect(page.sourceCount).to.equal(2);
  });
});

describe('HAProxy in front of nodes with certificates', () => {
  it('finds them by their names, and passes reads and writes on', async function () {
    requires(this, 'haproxy', 'openssl');
    const cluster = await TestCluster.create();
    let haproxy: HaproxyProcess | undefined;
    try {
      const ca = new TestCa(cluster.directory);
      cluster.tls = { ca: ca.certificate };
      const { certFile, keyFile } = ca.issue('nodes', { altNames: 'IP:127.0.0.1,DNS:nodes.example' });
      const flags = { ...IN_STEP, 'cert-file': certFile, 'key-file': keyFile, 'ca-file': ca.certFile };
      const one = await cluster.start('one', flags);
      const two = await cluster.start('two', { ...flags, follow: one.url });
      await eventually(async () => (await two.status()).inStep);
      haproxy = await HaproxyProcess.start({
        directory: cluster.directory,
        port: await freePort(),
        nodePorts: [one.port, two.port],
        tls: { name: 'nodes.example', caFile: ca.certFile },
      });
      expect(
        (await fetch(`${haproxy.url}/set/key?ack=1`, { method: 'POST', body: 'through it' })).status,
      ).to.equal(200);
      expect(await (await fetch(`${haproxy.url}/get/key`)).text()).to.equal('through it');
    } finally {
      await haproxy?.stop();
      await cluster.dispose();
    }
  });
});
