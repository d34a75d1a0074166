import { expect } from 'chai';
import { spy, stub } from 'sinon';

import type { NodeStatus } from '../../../lib/protocol/status-document.ts';
import { failoverStatus } from '../../support/failover-status.ts';
import { WITHOUT_DATA } from '../memory-node.ts';
import { RawClient } from '../raw-client.ts';
import { TestServer, problemOf } from '../test-server.ts';

describe('the routes for people, monitors and load balancers', () => {
  let server: TestServer;

  beforeEach(async () => {
    server = await TestServer.start();
  });

  afterEach(async () => {
    await server.stop();
  });

  function showStatus(changes: Partial<NodeStatus>): void {
    const status = { ...server.node.report.status(), ...changes };
    server.node.report.status = () => status;
  }

  it('show what this is at /', async () => {
    const response = await server.fetch('/');
    expect(response.headers.get('content-type')).to.equal('text/plain; charset=utf-8');
    const lines = (await response.text()).split('\n');
    expect(lines[0]).to.match(/^Shiplog \d+\.\d+\.\d+/);
    expect(lines.length).to.be.below(25);
    expect(lines.join('\n')).to.include('curl http://a/get/greeting');
  });

  it('show the status as indented JSON', async () => {
    const response = await server.fetch('/status?x=1');
    expect(response.headers.get('content-type')).to.equal('application/json');
    const text = await response.text();
    expect(text).to.equal(`${JSON.stringify(JSON.parse(text), null, 2)}\n`);
    expect(JSON.parse(text)).to.include({ name: 'a', role: 'primary' });
  });

  it('show the metrics as the node has them', async () => {
    const metrics = { contentType: 'text/plain; version=0.0.4; charset=utf-8', text: '# HELP shiplog_any\n' };
    stub(server.node.report, 'metricsText').resolves(metrics);
    const response = await server.fetch('/metrics');
    expect(response.headers.get('content-type')).to.equal(metrics.contentType);
    expect(await response.text()).to.equal(metrics.text);
  });

  /** HAProxy's default check has no Host header. */
  async function statusOfDefaultCheck(target: string): Promise<number | undefined> {
    const client = await RawClient.open(server.port);
    await client.send(`OPTIONS ${target} HTTP/1.0\r\n\r\n`);
    const answer = await client.answer();
    client.close();
    return answer?.status;
  }

  it('answer a health check by OPTIONS as one by HEAD', async () => {
    const health = stub(server.node.report, 'health');
    for (const ok of [true, false]) {
      health.returns({ ok, reason: 'as the test says' });
      for (const target of ['/livez', '/healthz', '/readyz?max_lag=5s', '/primary', '/replica']) {
        const { status } = await server.fetch(target, { method: 'HEAD' });
        expect(await statusOfDefaultCheck(target), target).to.equal(status);
      }
    }
  });

  it('refuse OPTIONS where it is no health check', async () => {
    expect(await statusOfDefaultCheck('/status')).to.equal(403);
    expect((await server.fetch('/status', { method: 'OPTIONS' })).status).to.equal(405);
  });

  it('answer health checks with 200 or 503 and one line', async () => {
    const health = stub(server.node.report, 'health');
    for (const path of ['/healthz', '/readyz', '/primary']) {
      health.returns({ ok: true, reason: 'fine' });
      const good = await server.fetch(path);
      expect([good.status, await good.text()]).to.deep.equal([200, 'fine\n']);
      health.returns({ ok: false, reason: 'the log is poisoned' });
      const bad = await server.fetch(path);
      expect([bad.status, await bad.text()]).to.deep.equal([503, 'the log is poisoned\n']);
    }
  });

  it('say that the process is alive also while the node is not healthy', async () => {
    await server.stop();
    server = await TestServer.start({ node: WITHOUT_DATA });
    expect((await server.fetch('/healthz')).status).to.equal(503);
    const response = await server.fetch('/livez');
    expect([response.status, await response.text()]).to.deep.equal([200, 'alive\n']);
  });

  it('tell primary from replica', async () => {
    expect((await server.fetch('/primary')).status).to.equal(200);
    const replica = await server.fetch('/replica');
    expect([replica.status, await replica.text()]).to.deep.equal([503, 'this node is a primary\n']);
    showStatus({ role: 'replica' });
    const readiness = spy(server.node.report, 'readiness');
    expect((await server.fetch('/primary')).status).to.equal(503);
    expect((await server.fetch('/replica?max_lag=2m')).status).to.equal(200);
    expect(readiness.lastCall.args[0]).to.equal(120_000);
  });

  it('do not call a cut-off node the primary if it has an arbiter', async () => {
    showStatus({ doubt: 'alone' });
    expect((await server.fetch('/primary')).status).to.equal(200);
    showStatus({ failover: failoverStatus() });
    expect((await server.fetch('/primary')).status).to.equal(503);
    expect((await server.fetch('/healthz')).status).to.equal(200);
    showStatus({ doubt: null });
    expect((await server.fetch('/primary')).status).to.equal(200);
  });

  it('take a bound for the lag, and refuse what is none', async () => {
    const readiness = spy(server.node.report, 'readiness');
    await server.fetch('/readyz');
    expect(readiness.lastCall.args[0]).to.equal(undefined);
    await server.fetch('/readyz?max_lag=500ms');
    expect(readiness.lastCall.args[0]).to.equal(500);
    await server.fetch('/readyz?max_lag=5s');
    expect(readiness.lastCall.args[0]).to.equal(5_000);
    for (const bad of ['5', '5  s', '', '-1s', '1 hour', '1e3ms', '5S']) {
      const problem = await problemOf(
        await server.fetch(`/readyz?max_lag=${encodeURIComponent(bad)}`),
        400,
        'bad-request',
      );
      expect(problem['detail']).to.match(/expected a duration like 500ms, 5s or 2m/);
    }
    await problemOf(await server.fetch('/readyz?maxlag=5s'), 400, 'unknown-parameter');
    await problemOf(await server.fetch('/replica?max_lag=1s&max_lag=2s'), 400, 'bad-request');
    await problemOf(await server.fetch('/readyz?max_lag=%zz'), 400, 'bad-request');
  });

  it('demand that the node is in step with ?step, but not with step=false', async () => {
    showStatus({ role: 'replica', inStep: false });
    for (const path of ['/readyz', '/replica']) {
      for (const query of ['step', 'step=true', 'step=1']) {
        expect((await server.fetch(`${path}?${query}`)).status, `${path}?${query}`).to.equal(503);
      }
      expect((await server.fetch(`${path}?step=false`)).status, path).to.equal(200);
    }
  });

  it('accept a read replica with ?step while it is connected to its upstream', async () => {
    const upstream = {
      url: 'http://p:1',
      primaryPosition: null,
      lagOperations: 0,
      lagMs: 0,
      lastError: null,
    };
    for (const connected of [true, false]) {
      showStatus({ role: 'replica', readReplica: true, inStep: false, upstream: { ...upstream, connected } });
      expect((await server.fetch('/replica?step')).status).to.equal(connected ? 200 : 503);
    }
  });

  it('answer 404 where there is nothing', async () => {
    for (const path of [
      '/nothing',
      '/get',
      '/set',
      '/GET/k',
      '//get/k',
      '/status/',
      '/__proto__',
      '/peer',
      '/%41',
    ]) {
      await problemOf(await server.fetch(path), 404, 'no-such-route');
    }
  });

  it('answer 405 and what is possible', async () => {
    const cases: readonly (readonly [method: string, path: string, allow: string])[] = [
      ['POST', '/get/k', 'GET, HEAD'],
      ['GET', '/set/k', 'POST, PUT'],
      ['DELETE', '/set/k', 'POST, PUT'],
      ['GET', '/del/k', 'DELETE'],
      ['POST', '/del/k', 'DELETE'],
      ['OPTIONS', '/set/k', 'POST, PUT'],
      ['PATCH', '/get/k', 'GET, HEAD'],
      ['POST', '/status', 'GET, HEAD'],
      ['DELETE', '/wal', 'GET, HEAD'],
    ];
    for (const [method, path, allow] of cases) {
      const response = await server.fetch(path, { method });
      expect(response.headers.get('allow'), `${method} ${path}`).to.equal(allow);
      await problemOf(response, 405, 'method-not-allowed');
    }
  });
});
