import { expect } from 'chai';
import { TestServer, problemOf } from './test-server.ts';

describe('the increment route', () => {
  let server: TestServer;

  beforeEach(async () => {
    server = await TestServer.start();
  });

  afterEach(async () => {
    await server.expectAlive();
    await server.stop();
  });

  it('adds, and answers the number with the headers of a write', async () => {
    const response = await server.post('/incr/hits%2Ftoday', '');
    expect(response.status).to.equal(200);
    expect(Object.fromEntries(response.headers)).to.include({ 'content-type': 'text/plain; charset=utf-8', 'shiplog-position': '1.c04d-42', 'etag': '"1.c04d-42"', 'shiplog-ack': 'local' });
    expect(await response.text()).to.equal('1');
    expect(await (await server.post('/incr/hits/today?by=-9223372036854775807&ack=1', '')).text()).to.equal('-9223372036854775806');
    const json = await server.post('/incr/hits/today', '', { accept: 'application/json' });
    expect([json.headers.get('content-type'), await json.json()]).to.deep.equal(['application/json', '-9223372036854775805']);
    expect(server.node.rows.get('hits/today')?.value).to.equal('-9223372036854775805');
  });

  it('tells why it does not', async () => {
    await server.post('/set/word', 'one');
    await server.post('/set/full', '9223372036854775807');
    const cases = [
      ['/incr/word', 409, 'not-a-number', /"word" is "one"/],
      ['/incr/full', 409, 'out-of-range', /9223372036854775807/],
      ['/incr/new?by=11&max=10', 429, 'limit-reached', /above 10/],
      ['/incr/new?by=1.5', 400, 'bad-request', /by is "1.5", expected a whole number/],
      ['/incr/new?max=', 400, 'bad-request', /max is ""/],
      ['/incr/new?add=1', 400, 'unknown-parameter', /add/],
      ['/set/new?by=1', 400, 'unknown-parameter', /by/],
      ['/incr/', 400, 'bad-key', /empty/],
    ] as const;
    for (const [path, status, code, detail] of cases) {
      const response = await server.post(path, '');
      expect(response.headers.get('retry-after'), path).to.equal(null);
      expect((await problemOf(response, status, code))['detail']).to.match(detail);
    }
    expect((await problemOf(await server.post('/incr/new', '5'), 400, 'bad-request'))['detail']).to.match(/has a body, expected none/);
    expect(server.node.rows.has('new')).to.equal(false);
  });

  // redis#4548
  it('limits how often something happens in a time, in one request', async () => {
    const attempt = (): Promise<Response> => server.post('/incr/login/ann?ttl=1m&max=2', '');
    expect([await (await attempt()).text(), await (await attempt()).text()]).to.deep.equal(['1', '2']);
    server.node.nowMs += 22_500;
    const third = await attempt();
    expect(third.headers.get('retry-after')).to.equal('38');
    expect((await problemOf(third, 429, 'limit-reached'))['detail']).to.match(/above 2/);
    for (const ttl of ['keep', '60', '0s']) await problemOf(await server.post(`/incr/k?ttl=${ttl}`, ''), 400, 'bad-request');
    expect(await (await server.post('/batch', '{"operations":[{"incr":"k","ttl":"1m"}]}')).text()).to.include('"value":"1"');
    await problemOf(await server.post('/batch', '{"operations":[{"incr":"k","ttl":60}]}'), 400, 'bad-request');
  });

  it('counts in batches', async () => {
    const response = await server.post('/batch', '{"operations":[{"incr":"a"},{"incr":"a","by":-3},{"incr":"a","by":"9007199254740993","max":"9007199254740993"}]}');
    expect(await response.json()).to.deep.include({
      results: [
        { outcome: 'written', position: '1.c04d-42', value: '1' },
        { outcome: 'written', position: '1.c04d-43', value: '-2' },
        { outcome: 'written', position: '1.c04d-44', value: '9007199254740991' },
      ],
    });
    for (const by of ['1.5', '9007199254740993', 'null', '"1 "', 'true']) expect((await problemOf(await server.post('/batch', `{"operations":[{"incr":"a","by":${by}}]}`), 400, 'bad-request'))['detail'], by).to.match(/operations\[0\]\.by is/);
  });
});
