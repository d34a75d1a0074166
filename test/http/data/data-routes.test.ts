import { expect } from 'chai';
import { stub } from 'sinon';
import * as fc from 'fast-check';

import { ShiplogError } from '../../../lib/base/errors.ts';
import { MIB } from '../../../lib/base/limits.ts';
import { formatPosition } from '../../../lib/protocol/position.ts';
import { BodyBudget } from '../../../lib/base/body-budget.ts';
import { until } from '../../support/until.ts';
import { WITHOUT_DATA } from '../memory-node.ts';
import { TestServer, problemOf, rawProblemOf } from '../test-server.ts';
import { ANY_CHARACTER } from '../../support/any-character.ts';

describe('the data routes', () => {
  let server: TestServer;

  beforeEach(async () => {
    server = await TestServer.start();
  });

  afterEach(async () => {
    await server.stop();
  });

  describe('the calls of the product', () => {
    it('store a JSON string and answer OK', async () => {
      const response = await server.post('/set/key', '"value"', { 'content-type': 'application/json' });
      expect(response.status).to.equal(200);
      expect(await response.text()).to.equal('OK');
      expect(response.headers.get('content-type')).to.equal('text/plain; charset=utf-8');
      expect(response.headers.get('content-length')).to.equal('2');
      expect(response.headers.get('etag')).to.equal('"1.c04d-42"');
      expect(response.headers.get('shiplog-position')).to.equal('1.c04d-42');
    });

    it('answer with a JSON string if the client asks for JSON', async () => {
      await server.post('/set/key', 'value');
      const response = await server.fetch('/get/key', { headers: { accept: 'application/json' } });
      expect(response.status).to.equal(200);
      expect(await response.text()).to.equal('"value"');
      expect(response.headers.get('content-type')).to.equal('application/json');
      expect(response.headers.get('etag')).to.equal('"1.c04d-42+json"');
    });

    it("store curl's form and answer the plain value", async () => {
      const set = await server.post('/set/key1', 'value=val1', {
        'content-type': 'application/x-www-form-urlencoded',
      });
      expect(await set.text()).to.equal('OK');

      const get = await server.fetch('/get/key1');
      expect(get.status).to.equal(200);
      expect(await get.text()).to.equal('val1');
      expect(Object.fromEntries(get.headers)).to.include({
        'content-type': 'text/plain; charset=utf-8',
        'content-length': '4',
        etag: '"1.c04d-42"',
        'shiplog-position': '1.c04d-42',
        vary: 'Accept',
        'cache-control': 'no-cache, no-transform',
        'x-content-type-options': 'nosniff',
      });
    });

    it('work byte for byte over the wire as curl writes them', async () => {
      const client = await server.open();
      await client.send(
        'POST /set/key HTTP/1.1\r\nHost: localhost:4455\r\nUser-Agent: curl/7.88.1\r\nAccept: ' +
          '*/*\r\nContent-type: application/json\r\nContent-Length: 7\r\n\r\n"value"',
      );
      expect((await client.answer())!.body).to.equal('OK');
      await client.send(
        'GET /get/key HTTP/1.1\r\nHost: localhost:4466\r\nUser-Agent: curl/7.88.1\r\nAccept: ' +
          'application/json\r\n\r\n',
      );
      expect((await client.answer())!.body).to.equal('"value"');
      await client.send(
        'POST /set/key1 HTTP/1.1\r\nHost: localhost:4466\r\nAccept: */*\r\nContent-Length: ' +
          '10\r\nContent-Type: application/x-www-form-urlencoded\r\n\r\nvalue=val1',
      );
      expect((await client.answer())!.body).to.equal('OK');
      await client.send('GET /get/key1 HTTP/1.1\r\nHost: localhost:4455\r\nAccept: */*\r\n\r\n');
      expect((await client.answer())!.body).to.equal('val1');
      client.close();
    });
  });

  it('treat PUT as POST', async () => {
    const response = await server.fetch('/set/k', { method: 'PUT', body: 'v' });
    expect(await response.text()).to.equal('OK');
    expect(server.memory.get('k')).to.equal('v');
  });

  it('take an empty value, and answer one', async () => {
    await server.post('/set/k', '');
    const response = await server.fetch('/get/k');
    expect(response.status).to.equal(200);
    expect(await response.text()).to.equal('');
    expect(
      await server.fetch('/get/k', { headers: { accept: 'application/json' } }).then((r) => r.text()),
    ).to.equal('""');
  });

  it('take chunked bodies', async () => {
    const answer = await server.raw(
      'POST /set/k HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: ' +
        'chunked\r\n\r\n2\r\nab\r\n3;x=y\r\ncde\r\n0\r\n\r\n',
    );
    expect(answer!.status).to.equal(200);
    expect(server.memory.get('k')).to.equal('abcde');
  });

  it('answer HEAD with the head of GET', async () => {
    await server.post('/set/k', 'value');
    const response = await server.fetch('/get/k', { method: 'HEAD' });
    expect(response.status).to.equal(200);
    expect(response.headers.get('content-length')).to.equal('5');
    expect(response.headers.get('etag')).to.equal('"1.c04d-42"');
    expect((await server.fetch('/get/none', { method: 'HEAD' })).status).to.equal(404);
  });

  it('delete a key, and say when there is none', async () => {
    await server.post('/set/k', 'v');
    const deleted = await server.fetch('/del/k', { method: 'DELETE' });
    expect(deleted.status).to.equal(200);
    expect(await deleted.text()).to.equal('OK');
    expect(deleted.headers.get('shiplog-position')).to.equal('1.c04d-43');
    expect(deleted.headers.get('etag')).to.equal(null);
    const again = await server.fetch('/del/k', { method: 'DELETE' });
    await problemOf(again, 404, 'not-found');
    expect(again.headers.get('shiplog-position')).to.equal('1.c04d-43');
    await problemOf(await server.fetch('/get/k'), 404, 'not-found');
  });

  it('name the own position of a write, not a later one that a failover could lose', async () => {
    // Two more operations join the group behind the write, so they are visible before its answer.
    server.stubs.beforeWrite(async () =>
      setImmediate(() => void server.memory.advanceTo(server.memory.lsn + 2)),
    );
    expect((await server.post('/set/k', 'v')).headers.get('shiplog-position')).to.equal('1.c04d-42');
    const conditional = await server.fetch('/set/k', {
      method: 'POST',
      body: 'w',
      headers: { 'if-match': '*' },
    });
    expect(conditional.headers.get('shiplog-position')).to.equal('1.c04d-45');
    expect((await server.fetch('/del/k', { method: 'DELETE' })).headers.get('shiplog-position')).to.equal(
      '1.c04d-48',
    );
    expect(server.memory.lsn).to.equal(50);
  });

  it('carry the position on errors too, written fresh', async () => {
    for (const [path, init, lsn] of [
      ['/get/none', {}, 100],
      ['/get/%zz', {}, 102],
      ['/set/k', { method: 'GET' }, 104],
      ['/set/k', { method: 'POST', body: '{', headers: { 'content-type': 'application/json' } }, 106],
      ['/set/k', { method: 'POST', body: 'v', headers: { origin: 'http://evil.example' } }, 108],
    ] as const) {
      await server.memory.advanceTo(lsn);
      const response = await server.fetch(path, init);
      expect(response.status).to.be.within(400, 499);
      expect(response.headers.get('shiplog-position'), path).to.equal(`1.c04d-${lsn}`);
    }
  });

  it('answer 503 while there is no consistent state, never 404', async () => {
    const joining = await TestServer.start({ node: WITHOUT_DATA });
    for (const response of [
      await joining.fetch('/get/k'),
      await joining.post('/set/k', 'v'),
      await joining.fetch('/del/k', { method: 'DELETE' }),
    ]) {
      expect(response.headers.get('retry-after')).to.match(/^\d+$/);
      await problemOf(response, 503, 'not-ready');
    }
    await joining.stop();
  });

  it('refuse unknown parameters', async () => {
    await problemOf(await server.fetch('/get/k?foo'), 400, 'unknown-parameter');
    await problemOf(await server.post('/set/k?foo', 'v'), 400, 'unknown-parameter');
    for (const name of ['ack', 'timeout']) {
      const problem = await problemOf(await server.fetch(`/get/k?${name}=1`), 400, 'unknown-parameter');
      expect(problem['detail']).to.equal(
        `the parameter ${name} is for writes; reads take min, wait and read`,
      );
    }
    expect(await server.memory.keys()).to.deep.equal([]);
  });

  it('refuse to write with a bare question mark behind a key, which would be another key without it', async () => {
    await server.post('/set/done', 'first');
    // As they stand on the wire: fetch would send them so, too, but need not.
    for (const target of ['POST /set/done?', 'DELETE /del/done?', 'PUT /set/done?&']) {
      const answer = await server.raw(`${target} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n`);
      expect(rawProblemOf(answer, 400, 'unknown-parameter')['detail'], target).to.match(/written %3F$/);
    }
    expect(server.memory.get('done')).to.equal('first');
    expect((await server.post('/set/done%3F', 'second')).status).to.equal(200);
    expect(server.memory.get('done?')).to.equal('second');
  });

  describe('say how durable a write has to be', () => {
    it('by level and timeout, and get the level that was reached', async () => {
      await server.stop();
      server = await TestServer.start({ node: { replicaCount: 2 } });
      server.stubs.beforeWrite();
      for (const [query, asked, reached] of [
        ['', {}, 'local'],
        ['?ack=local', { ack: 'local' }, 'local'],
        ['?ack=2&timeout=5500ms', { ack: 2, timeoutMs: 5_500 }, '2'],
        ['?timeout=1m&ack=all', { ack: 'all', timeoutMs: 60_000 }, '2'],
      ] as const) {
        const response = await server.post(`/set/k${query}`, 'v');
        expect(await response.text()).to.equal('OK');
        expect(server.stubs.writes.at(-1)).to.have.deep.property('durability', asked);
        expect(response.headers.get('shiplog-ack')).to.equal(reached);
        expect(response.headers.get('etag')).to.equal(`"1.c04d-${server.memory.lsn}"`);
      }
      await server.fetch('/del/k?ack=1', { method: 'DELETE' });
      expect(server.stubs.writes.at(-1)).to.have.deep.property('durability', { ack: 1 });
    });

    it('and get no ETag for a write that has no position yet', async () => {
      const response = await server.post('/set/k?ack=memory', 'v');
      expect(response.headers.get('shiplog-ack')).to.equal('memory');
      expect(response.headers.get('etag')).to.equal(null);
      expect(response.headers.get('shiplog-position')).to.be.a('string');
    });

    it('and what is no level or no time is refused before anything is stored', async () => {
      for (const query of [
        'ack=',
        'ack=0',
        'ack=-1',
        'ack=1.5',
        'ack=ALL',
        'ack=99999',
        'timeout=5',
        'timeout=61s',
        'timeout=2m',
        'ack=1&ack=2',
      ]) {
        await problemOf(await server.post(`/set/k?${query}`, 'v'), 400, 'bad-request');
      }
      expect(await server.memory.keys()).to.deep.equal([]);
    });
  });

  describe('wait for a position', () => {
    it('that comes as parameter or as header', async () => {
      await server.post('/set/k', 'v');
      const asked: [string, number][] = [];
      server.stubs.whenMissing(
        async (position, waitMs) => void asked.push([formatPosition(position), waitMs]),
      );
      for (const init of [{}, { headers: { 'shiplog-min-position': '2.ab12-99' } }]) {
        const response = await server.fetch(
          `/get/k${init.headers === undefined ? '?min=2.ab12-99&wait=250ms' : ''}`,
          init,
        );
        expect(await response.text()).to.equal('v');
      }
      expect(asked).to.deep.equal([
        ['2.ab12-99', 250],
        ['2.ab12-99', 5_000],
      ]);
    });

    it('that a snapshot has to contain', async () => {
      const serve = stub().resolves({ status: 204, headers: {}, body: (async function* () {})() });
      server.stubs.serve(serve);
      expect((await server.fetch('/snapshot?min=1.c04d-41')).status).to.equal(204);
      expect(formatPosition(serve.lastCall.args[1])).to.equal('1.c04d-41');
      await problemOf(
        await server.memory.clock.stepUntil(server.fetch('/snapshot?min=1.c04d-999&wait=10ms')),
        503,
        'position-not-reached',
      );
    });

    it('before they write, too', async () => {
      server.stubs.whenMissing(() => Promise.reject(new ShiplogError('position-lost', 'gone')));
      await problemOf(await server.post('/set/k?min=1.c04d-999', 'v'), 410, 'position-lost');
      await problemOf(
        await server.fetch('/del/k?min=1.c04d-999', { method: 'DELETE' }),
        410,
        'position-lost',
      );
      expect(await server.memory.keys()).to.deep.equal([]);
      expect(await (await server.post('/set/k?min=1.c04d-41', 'v')).text()).to.equal('OK');
    });

    it('and say 503 with Retry-After where it does not come', async () => {
      const response = await server.memory.clock.stepUntil(server.fetch('/get/k?min=1.c04d-999&wait=10ms'));
      expect(response.headers.get('retry-after')).to.match(/^\d+$/);
      await problemOf(response, 503, 'position-not-reached');
    });

    it('and refuse what is none', async () => {
      for (const query of [
        'min=',
        'min=42',
        'min=1.c04d',
        'min=1.C04D-1',
        'min=1.c04d-1&wait=1h',
        'wait=now',
      ]) {
        await problemOf(await server.fetch(`/get/k?${query}`), 400, 'bad-request');
      }
      await problemOf(
        await server.fetch('/get/k?min=1.c04d-1', { headers: { 'shiplog-min-position': '1.c04d-1' } }),
        400,
        'bad-request',
      );
    });
  });

  it('refuse a set without a body', async () => {
    for (const method of ['POST', 'PUT']) {
      const answer = await server.raw(`${method} /set/k HTTP/1.1\r\nHost: localhost\r\n\r\n`);
      expect(answer!.status).to.equal(411);
      expect(answer!.body)
        .to.match(/"code":"length-required"/)
        .and.match(/-d value/);
    }
  });

  describe('conditions', () => {
    beforeEach(async () => {
      await server.post('/set/k', 'first');
    });

    it('let a write through that names the last one, in either form', async () => {
      expect((await server.post('/set/k', 'second', { 'if-match': '"1.c04d-42"' })).status).to.equal(200);
      expect((await server.post('/set/k', 'third', { 'if-match': '"1.c04d-43+json"' })).status).to.equal(200);
    });

    it('answer 412 with the current ETag where another write came between', async () => {
      const response = await server.post('/set/k', 'second', { 'if-match': '"1.c04d-41"' });
      expect(response.headers.get('etag')).to.equal('"1.c04d-42"');
      await problemOf(response, 412, 'precondition-failed');
      expect(server.memory.get('k')).to.equal('first');
    });

    it('create a key only where there is none', async () => {
      await problemOf(await server.post('/set/k', 'x', { 'if-none-match': '*' }), 412, 'precondition-failed');
      expect((await server.post('/set/new', 'x', { 'if-none-match': '*' })).status).to.equal(200);
      await problemOf(await server.post('/set/none', 'x', { 'if-match': '*' }), 412, 'precondition-failed');
    });

    it('hold for deletes', async () => {
      await problemOf(
        await server.fetch('/del/k', { method: 'DELETE', headers: { 'if-match': '"1.c04d-7"' } }),
        412,
        'precondition-failed',
      );
      expect(
        (await server.fetch('/del/k', { method: 'DELETE', headers: { 'if-match': '"1.c04d-42"' } })).status,
      ).to.equal(200);
    });

    it('do not hide that there is nothing to delete', async () => {
      for (const condition of ['"1.c04d-42"', '*']) {
        await problemOf(
          await server.fetch('/del/none', { method: 'DELETE', headers: { 'if-match': condition } }),
          404,
          'not-found',
        );
      }
    });

    it('spare a client the value that it has', async () => {
      const response = await server.fetch('/get/k', { headers: { 'if-none-match': '"1.c04d-42"' } });
      expect(response.status).to.equal(304);
      expect(await response.text()).to.equal('');
      expect(Object.fromEntries(response.headers)).to.include({
        etag: '"1.c04d-42"',
        vary: 'Accept',
        'cache-control': 'no-cache, no-transform',
        'shiplog-position': '1.c04d-42',
      });
      expect((await server.fetch('/get/k', { headers: { 'if-none-match': '"1.c04d-41"' } })).status).to.equal(
        200,
      );
    });

    it('hold for reads', async () => {
      await problemOf(
        await server.fetch('/get/k', { headers: { 'if-match': '"1.c04d-41"' } }),
        412,
        'precondition-failed',
      );
      expect((await server.fetch('/get/k', { headers: { 'if-match': '"1.c04d-42"' } })).status).to.equal(200);
    });
  });

  it('pass on what the node says about a write', async () => {
    const cases = [
      [new ShiplogError('overloaded', 'the queue is full'), 503, '1'],
      [new ShiplogError('disk-full', 'no space left'), 507, null],
      [new ShiplogError('outcome-unknown', 'the sync failed'), 504, null],
      [new ShiplogError('stopping', 'this node is stopping', { retryAfterS: 7 }), 503, '7'],
    ] as const;
    for (const [error, status, retryAfter] of cases) {
      server.stubs.beforeWrite(() => Promise.reject(error));
      const response = await server.post('/set/k', 'v');
      expect(response.headers.get('retry-after')).to.equal(retryAfter);
      expect((await problemOf(response, status, error.code))['detail']).to.equal(error.message);
    }
  });

  it('name the position of a write that is stored, though the answer is an error', async () => {
    const extra = { position: '1.c04d-99' };
    for (const [code, expected] of [
      ['ack-timeout', '1.c04d-99'],
      ['not-shown-yet', '1.c04d-99'],
      ['outcome-unknown', '1.c04d-41'],
    ] as const) {
      server.stubs.beforeWrite(() => Promise.reject(new ShiplogError(code, 'late', { extra })));
      for (const response of [
        await server.post('/set/k', 'v'),
        await server.fetch('/del/k', { method: 'DELETE' }),
      ]) {
        expect(response.headers.get('shiplog-position'), code).to.equal(expected);
        expect(await problemOf(response, 504, code)).to.include(extra);
      }
    }
  });

  it('hide the details of an internal error from clients, and log them', async () => {
    server.stubs.beforeWrite(() => Promise.reject(new TypeError('secret of /var/lib')));
    const response = await server.post('/set/k', 'v');
    const problem = await problemOf(response, 500, 'internal');
    expect(JSON.stringify(problem)).not.to.include('secret');
    expect(server.errors).to.have.length(1);
    expect(server.errors[0]!.fields).to.include({ route: '/set/', method: 'POST' });
    server.stubs.beforeWrite();
    await server.expectAlive();
  });

  it('send the largest value whole, as text and as JSON, and take it back (slow)', async () => {
    const value = 'ü'.repeat(8 * MIB);
    expect((await server.post('/set/k', value)).status).to.equal(200);
    const text = await server.fetch('/get/k');
    expect(text.headers.get('content-length')).to.equal(String(16 * MIB));
    expect((await text.text()) === value).to.equal(true);
    const json = await (await server.fetch('/get/k', { headers: { accept: 'application/json' } })).text();
    expect((await server.post('/set/k2', json, { 'content-type': 'application/json' })).status).to.equal(200);
    expect(server.memory.get('k2') === value).to.equal(true);
  });

  it('keep unread large answers within a budget, and drop clients that do not read (slow)', async () => {
    await server.stop();
    const largeAnswers = new BodyBudget(40 * MIB);
    server = await TestServer.start({
      app: { largeAnswers, answerIdleMs: 300 },
      limits: { answerIdleMs: 300 },
    });
    await server.post('/set/k', 'v'.repeat(16 * MIB));

    const frozen = await Promise.all(Array.from({ length: 2 }, () => server.open()));
    for (const client of frozen) {
      client.socket.pause();
      await client.send('GET /get/k HTTP/1.1\r\nHost: localhost\r\n\r\n');
    }
    await until(() => largeAnswers.usedBytes === 32 * MIB);
    await problemOf(await server.fetch('/get/k'), 503, 'overloaded');

    await until(() => largeAnswers.usedBytes === 0);
    expect((await (await server.fetch('/get/k')).text()).length).to.equal(16 * MIB);
    for (const client of frozen) client.close();
  });

  it('bring back any value under any key, in every form', async () => {
    const texts = fc.string({ unit: ANY_CHARACTER, maxLength: 100 });
    await fc.assert(
      fc.asyncProperty(
        texts.filter((key) => key !== ''),
        texts,
        fc.constantFrom('text', 'json', 'form'),
        async (key, value, form) => {
          const path = encodeURIComponent(key);
          const response =
            form === 'text'
              ? await server.post(`/set/${path}`, value)
              : form === 'json'
                ? await server.post(`/set/${path}`, JSON.stringify(value), {
                    'content-type': 'application/json',
                  })
                : await server.fetch(`/set/${path}`, {
                    method: 'POST',
                    body: new URLSearchParams({ value }),
                  });
          expect(await response.text()).to.equal('OK');
          const text = Buffer.from(await (await server.fetch(`/get/${path}`)).arrayBuffer()).toString();
          expect(text).to.equal(value);
          const json = await (
            await server.fetch(`/get/${path}`, { headers: { accept: 'application/json' } })
          ).json();
          expect(json).to.equal(value);
        },
      ),
      { numRuns: 100 },
    );
  });
});
