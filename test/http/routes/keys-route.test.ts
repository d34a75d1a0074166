import { expect } from 'chai';
import { stub } from 'sinon';

import { ShiplogError } from '../../../lib/base/errors.ts';
import { WITHOUT_DATA } from '../memory-node.ts';
import { TestServer, problemOf } from '../test-server.ts';

describe('the list of keys', () => {
  let server: TestServer;

  beforeEach(async () => {
    server = await TestServer.start();
    for (const key of ['user/ann', 'user/bob/1', 'user/bob/2', 'user/ça va', 'use', 'user0', 'z%']) {
      await server.post(`/set/${encodeURIComponent(key)}`, `of ${key}`);
    }
  });

  afterEach(async () => {
    await server.expectAlive();
    await server.stop();
  });

  const asJson = async (target: string): Promise<unknown> =>
    (await server.fetch(target, { headers: { accept: 'application/json' } })).json();
  const lines = async (target: string): Promise<string[]> =>
    (await (await server.fetch(target)).text()).split('\n').slice(0, -1);

  it('has a line for each key, as it can stand behind /get/', async () => {
    const response = await server.fetch('/keys');
    expect(Object.fromEntries(response.headers)).to.include({
      'content-type': 'text/plain; charset=utf-8',
      'shiplog-position': '1.c04d-48',
      vary: 'Accept',
    });
    expect(response.headers.has('link')).to.equal(false);
    const keys = (await response.text()).split('\n').slice(0, -1);
    expect(keys).to.deep.equal([
      'use',
      'user/ann',
      'user/bob/1',
      'user/bob/2',
      'user/%C3%A7a%20va',
      'user0',
      'z%25',
    ]);
    for (const key of keys) {
      expect(await (await server.fetch(`/get/${key}`)).text()).to.equal(`of ${decodeURIComponent(key)}`);
    }
    expect(await lines('/keys?prefix=none')).to.deep.equal([]);
  });

  it('lists a key with dot segments so that no client takes it for another key', async () => {
    const keys = ['../del/use', './use', 'tmp/.', 'tmp/..', 'tmp/../use', 'tmp/..a/.b'];
    const operations = [...keys, '.', '..'].map((key) => ({ set: key, value: `of ${key}` }));
    await server.post('/batch', JSON.stringify({ operations }));

    const [dot, dots, ...listed] = await lines('/keys?before=u');
    expect([dot, dots, listed.at(-1)]).to.deep.equal(['%2E', '%2E%2E', 'tmp/..a/.b']);
    const values = await Promise.all(listed.map(async (line) => (await server.fetch(`/get/${line}`)).text()));
    expect(values).to.deep.equal(keys.map((key) => `of ${key}`));

    const link = (await server.fetch('/keys?prefix=tmp/..&limit=2')).headers.get('link')!;
    expect(await lines(/<(.*)>/.exec(link)![1]!)).to.deep.equal(['tmp/..a/.b']);
  });

  // deno#19798
  it('never leaves its prefix and its range, whatever the direction', async () => {
    expect(await lines('/keys?prefix=user/&from=a')).to.deep.equal([
      'user/ann',
      'user/bob/1',
      'user/bob/2',
      'user/%C3%A7a%20va',
    ]);
    expect(await lines('/keys?prefix=user/&from=user/b&before=user/bob/2')).to.deep.equal(['user/bob/1']);
    expect(await lines('/keys?prefix=user/&reverse=true&limit=2')).to.deep.equal([
      'user/%C3%A7a%20va',
      'user/bob/2',
    ]);
    expect(await lines('/keys?prefix=user/&reverse=true&after=user/bob/2')).to.deep.equal([
      'user/bob/1',
      'user/ann',
    ]);
    expect(await lines('/keys?prefix=user/&after=z')).to.deep.equal([]);
  });

  it('folds keys that go on behind the delimiter, each once', async () => {
    expect(await lines('/keys?prefix=user/&delimiter=/')).to.deep.equal([
      'user/ann',
      'user/bob/',
      'user/%C3%A7a%20va',
    ]);
    expect(await asJson('/keys?delimiter=/&limit=2')).to.deep.equal({
      position: '1.c04d-48',
      keys: [{ key: 'use', position: '1.c04d-46' }],
      prefixes: ['user/'],
      next: 'user/',
    });
    expect(await lines('/keys?delimiter=/&after=user/')).to.deep.equal(['user0', 'z%25']);
  });

  it('links to the next page, until the last page', async () => {
    const found: string[] = [];
    let target: string | undefined = '/keys?prefix=user&limit=2&wait=1s&min=1.c04d-48';
    for (let pages = 0; target !== undefined; pages += 1) {
      expect(pages).to.be.below(4);
      const response: Response = await server.fetch(target);
      found.push(...(await response.text()).split('\n').slice(0, -1));
      target = /^<(.*)>; rel="next"$/.exec(response.headers.get('link') ?? '')?.[1];
    }
    expect(found).to.deep.equal(['user/ann', 'user/bob/1', 'user/bob/2', 'user/%C3%A7a%20va', 'user0']);
  });

  it('links relatively if a proxy serves the node under a path', async () => {
    const { headers } = await server.fetch('/keys?limit=1', { headers: { 'x-forwarded-prefix': '/kv' } });
    expect(headers.get('link')).to.match(/^<keys\?limit=1&after=/);
  });

  it('has positions and, where they are asked for, values as JSON', async () => {
    expect(await asJson('/keys?prefix=user/&limit=2&values=true')).to.deep.equal({
      position: '1.c04d-48',
      keys: [
        { key: 'user/ann', position: '1.c04d-42', value: 'of user/ann' },
        { key: 'user/bob/1', position: '1.c04d-43', value: 'of user/bob/1' },
      ],
      next: 'user/bob/1',
    });
    await problemOf(await server.fetch('/keys?values=true'), 400, 'bad-request');
  });

  it('has types and sizes where they are asked for, as JSON and without values', async () => {
    expect(await asJson('/keys?prefix=z&types=true')).to.deep.include({
      keys: [{ key: 'z%', type: 'string', bytes: 5, position: '1.c04d-48' }],
    });
    await problemOf(await server.fetch('/keys?types=true'), 400, 'bad-request');
    for (const other of ['values', 'count']) {
      expect(await asJson(`/keys?types=true&${other}=true`)).to.include({ code: 'bad-request' });
    }
  });

  it('counts', async () => {
    expect(await (await server.fetch('/keys?prefix=user/&count=true')).text()).to.equal('4');
    expect(await asJson('/keys?count=true')).to.deep.equal({ position: '1.c04d-48', count: 7 });
    await problemOf(await server.fetch('/keys?count=true&limit=3'), 400, 'bad-request');
  });

  describe('deleted', () => {
    const remove = (query: string): Promise<Response> => server.fetch(`/keys${query}`, { method: 'DELETE' });

    it('are those in a range, and no others', async () => {
      const response = await remove('?prefix=user/');
      expect(response.status).to.equal(200);
      expect(await response.json()).to.deep.equal({ type: 'done', deleted: 4, position: '1.c04d-52' });
      expect(await lines('/keys')).to.deep.equal(['use', 'user0', 'z%25']);
      expect(await (await remove('?prefix=user/')).json()).to.deep.equal({
        type: 'done',
        deleted: 0,
        position: '1.c04d-52',
      });
      expect(await (await remove('?from=user&before=z')).json()).to.include({ deleted: 1 });
    });

    it('are never all by oversight', async () => {
      for (const query of [
        '',
        '?prefix=',
        '?all=no',
        '?prefix=&from=',
        '?prefix=user/&all=yes',
        '?prefix=a&ack=memory',
      ]) {
        await problemOf(await remove(query), 400, 'bad-request');
      }
      await problemOf(await remove('?prefix=a&limit=1'), 400, 'unknown-parameter');
      expect(await server.memory.keys()).to.have.length(7);
      expect(await (await remove('?all=yes')).json()).to.include({ deleted: 7 });
    });

    it('are named where it breaks off', async () => {
      const rows = Array.from({ length: 200 }, (_, index) => ({ key: `many/${index}`, value: '' }));
      await server.memory.putAll(rows);
      stub(server.node.writes, 'executeGuarded')
        .callThrough()
        .onSecondCall()
        .rejects(new ShiplogError('disk-full', 'no room'));
      expect(await problemOf(await remove('?prefix=many/'), 507, 'disk-full')).to.include({
        deleted: 128,
        position: '1.c04d-376',
      });
    });

    it('are those of the primary', async () => {
      server.stubs.route({ kind: 'redirect', primaryUrl: 'http://10.0.0.1:4455' });
      const response = await remove('?prefix=user/');
      expect([response.status, response.headers.get('location')]).to.deep.equal([
        307,
        'http://10.0.0.1:4455/keys?prefix=user/',
      ]);
      server.stubs.route({ kind: 'local' });
    });
  });

  it('refuses what it does not understand', async () => {
    for (const query of [
      'limit=0',
      'limit=10001',
      'limit=x',
      'delimiter=',
      'reverse=yes',
      'count=1',
      'prefix=a&prefix=b',
    ]) {
      await problemOf(await server.fetch(`/keys?${query}`), 400, 'bad-request');
    }
    await problemOf(await server.fetch('/keys?ack=all'), 400, 'unknown-parameter');
    await problemOf(await server.fetch(`/keys?after=${'x'.repeat(1_025)}`), 400, 'bad-key');
    const joining = await TestServer.start({ node: WITHOUT_DATA });
    await problemOf(await joining.fetch('/keys'), 503, 'not-ready');
    await joining.stop();
  });
});
