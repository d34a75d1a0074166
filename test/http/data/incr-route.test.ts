import { expect } from 'chai';
import { TestServer, problemOf } from '../test-server.ts';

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
    await server.stop();
    server = await TestServer.start({ node: { replicaCount: 1 } });
    const response = await server.post('/incr/hits%2Ftoday', '');
    expect(response.status).to.equal(200);
    expect(Object.fromEntries(response.headers)).to.include({
      'content-type': 'text/plain; charset=utf-8',
      'shiplog-position': '1.c04d-42',
      etag: '"1.c04d-42"',
      'shiplog-ack': 'local',
    });
    expect(await response.text()).to.equal('1');
    expect(await (await server.post('/incr/hits/today?by=-9223372036854775807&ack=1', '')).text()).to.equal(
      '-9223372036854775806',
    );
    const json = await server.post('/incr/hits/today', '', { accept: 'application/json' });
    expect([json.headers.get('content-type'), await json.json()]).to.deep.equal([
      'application/json',
      '-9223372036854775805',
    ]);
    expect(server.memory.get('hits/today')).to.equal('-9223372036854775805');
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
    expect((await problemOf(await server.post('/incr/new', '5'), 400, 'bad-request'))['detail']).to.match(
      /has a body, expected none/,
    );
    expect(server.memory.get('new')).to.equal(undefined);
  });

  // redis#4548
  it('limits how often something happens in a time, in one request', async () => {
    const attempt = (): Promise<Response> => server.post('/incr/login/ann?ttl=1m&max=2', '');
    expect([await (await attempt()).text(), await (await attempt()).text()]).to.deep.equal(['1', '2']);
    server.memory.clock.advanceSync(22_500);
    const third = await attempt();
    expect(third.headers.get('retry-after')).to.equal('38');
    expect((await problemOf(third, 429, 'limit-reached'))['detail']).to.match(/above 2/);
    for (const ttl of ['keep', '60', '0s']) {
      await problemOf(await server.post(`/incr/k?ttl=${ttl}`, ''), 400, 'bad-request');
    }
    expect(await (await server.post('/batch', '{"operations":[{"incr":"k","ttl":"1m"}]}')).text()).to.include(
      '"value":"1"',
    );
    await problemOf(
      await server.post('/batch', '{"operations":[{"incr":"k","ttl":60}]}'),
      400,
      'bad-request',
    );
  });

  for (const [how, path, body] of [
    ['an attempt was given back too late', '/incr/login?by=-1', ''],
    ['the counter was set to 0', '/set/login', '0'],
    ['the counter was set above the limit', '/set/login', '7'],
  ] as const) {
    it(`ends a limit with its window after ${how}`, async () => {
      const attempt = (): Promise<Response> => server.post('/incr/login?window=1m&max=2', '');
      await server.post(path, body);
      expect(await (await attempt()).text()).to.equal('1');
      server.memory.clock.advanceSync(20_000);
      expect(await (await attempt()).text()).to.equal('2');
      const refused = await attempt();
      expect([refused.status, refused.headers.get('retry-after')]).to.deep.equal([429, '40']);
    });
  }

  it('gives an existing key a deadline with window, and none with ttl', async () => {
    await server.post('/batch', '{"operations":[{"set":"a","value":"5"},{"set":"b","value":"5"}]}');
    await server.post('/batch', '{"operations":[{"incr":"a","ttl":"1m"},{"incr":"b","window":"1m"}]}');
    expect(server.memory.get('a')).to.equal('6');
    expect(server.node.reads.read('a')!.expiresAtMs).to.equal(null);
    expect(server.node.reads.read('b')).to.include({
      value: '1',
      expiresAtMs: server.memory.clock.wallMs() + 60_000,
    });
  });

  it('refuses a window without an end, beside ttl, or on a value that is no number', async () => {
    for (const query of ['window=never', 'window=keep', 'window=60', 'window=1m&ttl=never']) {
      const problem = await problemOf(await server.post(`/incr/k?${query}`, ''), 400, 'bad-request');
      expect(problem['detail']).to.include('window');
    }
    await problemOf(
      await server.post('/batch', '{"operations":[{"incr":"k","window":60}]}'),
      400,
      'bad-request',
    );
    await server.post('/set/word', 'one');
    await problemOf(await server.post('/incr/word?window=1m', ''), 409, 'not-a-number');
  });

  it('takes a chunked body without content for no body', async () => {
    const client = await server.open();
    const statusOf = async (line: string, chunks = ''): Promise<number | undefined> => {
      await client.send(
        `${line} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n${chunks}0\r\n\r\n`,
      );
      return (await client.answer())?.status;
    };
    expect(await statusOf('POST /incr/n')).to.equal(200);
    expect(await statusOf('POST /touch/n?ttl=1h')).to.equal(200);
    expect(await statusOf('POST /incr/n', '1\r\n5\r\n')).to.equal(400);
    expect(server.memory.get('n')).to.equal('1');
  });

  it('counts in batches', async () => {
    const response = await server.post(
      '/batch',
      '{"operations":[{"incr":"a"},{"incr":"a","by":-3},{"incr":"a","by":"9007199254740993","max":"9007199254740993"}]}',
    );
    expect(await response.json()).to.deep.include({
      results: [
        { outcome: 'written', position: '1.c04d-42', value: '1' },
        { outcome: 'written', position: '1.c04d-43', value: '-2' },
        { outcome: 'written', position: '1.c04d-44', value: '9007199254740991' },
      ],
    });
    for (const by of ['1.5', '9007199254740993', 'null', '"1 "', 'true']) {
      expect(
        (
          await problemOf(
            await server.post('/batch', `{"operations":[{"incr":"a","by":${by}}]}`),
            400,
            'bad-request',
          )
        )['detail'],
        by,
      ).to.match(/operations\[0\]\.by is/);
    }
  });
});
