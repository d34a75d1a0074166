import { expect } from 'chai';

import { ShiplogError } from '../../../lib/base/errors.ts';
import { KIB, LIMITS, MIB } from '../../../lib/base/limits.ts';
import { formatPosition } from '../../../lib/protocol/position.ts';
import { BodyBudget } from '../../../lib/base/body-budget.ts';
import { WITHOUT_DATA } from '../memory-node.ts';
import { TestServer, problemOf, rawProblemOf } from '../test-server.ts';

describe('the batch route', () => {
  let server: TestServer;

  beforeEach(async () => {
    server = await TestServer.start();
    server.stubs.beforeWrite();
  });

  afterEach(async () => {
    await server.expectAlive();
    await server.stop();
  });

  const batch = (operations: unknown, query = '', headers: Record<string, string> = {}): Promise<Response> =>
    server.post(`/batch${query}`, JSON.stringify({ operations }), {
      'content-type': 'application/json',
      ...headers,
    });

  it('writes all operations at once and says what became of each', async () => {
    const response = await batch([
      { set: 'a', value: '1' },
      { del: 'none' },
      { set: 'b', value: '' },
      { del: 'a' },
    ]);
    expect(response.status).to.equal(200);
    expect(Object.fromEntries(response.headers)).to.include({
      'content-type': 'application/json',
      'shiplog-position': '1.c04d-44',
      'shiplog-ack': 'local',
      'cache-control': 'no-cache, no-transform',
    });
    expect(await response.json()).to.deep.equal({
      position: '1.c04d-44',
      ack: 'local',
      results: [
        { outcome: 'written', position: '1.c04d-42' },
        { outcome: 'absent' },
        { outcome: 'written', position: '1.c04d-43' },
        { outcome: 'written', position: '1.c04d-44' },
      ],
    });
    expect(server.stubs.batches).to.deep.equal([
      [
        { operation: { kind: 'put', key: 'a', value: '1' }, condition: {} },
        { operation: { kind: 'delete', key: 'none' }, condition: {} },
        { operation: { kind: 'put', key: 'b', value: '' }, condition: {} },
        { operation: { kind: 'delete', key: 'a' }, condition: {} },
      ],
    ]);
  });

  it('takes touches, with a duration or never, and with a condition', async () => {
    await batch([
      { set: 'a', value: '1' },
      { set: 'b', value: '2', ttl: '1s' },
    ]);
    const response = await batch([
      { touch: 'a', ttl: '1m' },
      { touch: 'b', ttl: 'never', ifMatch: '*' },
    ]);
    expect(response.status).to.equal(200);
    expect(server.stubs.batches[1]).to.deep.equal([
      { operation: { kind: 'touch', key: 'a', expiry: { ttlMs: 60_000 } }, condition: {} },
      { operation: { kind: 'touch', key: 'b', expiry: undefined }, condition: { ifMatch: '*' } },
    ]);
  });

  it('names the position of the batch, not a later one that a failover could lose', async () => {
    // Two more operations join the group behind the write, so they are visible before its answer.
    server.stubs.beforeWrite(async () =>
      setImmediate(() => void server.memory.advanceTo(server.memory.lsn + 2)),
    );
    expect((await batch([{ set: 'a', value: '1' }])).headers.get('shiplog-position')).to.equal('1.c04d-42');
    expect(server.memory.lsn).to.equal(44);
  });

  it('takes what curl sends without a header, and any key and value', async () => {
    const response = await server.post(
      '/batch',
      JSON.stringify({
        operations: [
          { set: 'a/b\0 ..', value: '\0"😀\uFEFF' },
          { set: '__proto__', value: 'p' },
        ],
      }),
      { 'content-type': 'application/x-www-form-urlencoded' },
    );
    expect(response.status).to.equal(200);
    expect(server.memory.get('a/b\0 ..')).to.equal('\0"😀\uFEFF');
    expect(server.memory.get('__proto__')).to.equal('p');
  });

  it('asks for a level, a time and a position as other writes do', async () => {
    await server.stop();
    server = await TestServer.start({ node: { replicaCount: 2 } });
    server.stubs.beforeWrite();
    const response = await batch([{ set: 'a', value: '1' }], '?ack=all&timeout=5250ms');
    expect(response.headers.get('shiplog-ack')).to.equal('2');
    expect(server.stubs.writes.at(-1)).to.have.deep.property('durability', { ack: 'all', timeoutMs: 5_250 });
    expect(await (await batch([{ set: 'a', value: '1' }, { del: 'x' }], '?ack=memory')).json()).to.deep.equal(
      {
        position: null,
        ack: 'memory',
        results: [{ outcome: 'written', position: null }, { outcome: 'absent' }],
      },
    );
    const asked: unknown[] = [];
    server.stubs.whenMissing((position, waitMs) => {
      asked.push([formatPosition(position), waitMs]);
      return Promise.reject(new ShiplogError('position-lost', 'gone'));
    });
    await problemOf(
      await batch([{ set: 'late', value: '1' }], '?min=1.c04d-999&wait=1s'),
      410,
      'position-lost',
    );
    expect(asked).to.deep.equal([['1.c04d-999', 1_000]]);
    expect(server.memory.get('late')).to.equal(undefined);
    await problemOf(await batch([{ set: 'a', value: '1' }], '?skip=1'), 400, 'unknown-parameter');
  });

  it('holds to conditions, all or nothing, and names the one that failed', async () => {
    await server.post('/set/k', 'first');
    const operations: Record<string, unknown>[] = [
      { set: 'new', value: 'x', ifAbsent: true },
      { set: 'k', value: 'y', ifMatch: '1.c04d-41' },
      { del: 'k', ifMatch: '*' },
    ];
    const response = await batch(operations);
    expect(response.headers.get('shiplog-position')).to.equal('1.c04d-42');
    const problem = await problemOf(response, 412, 'precondition-failed');
    expect(problem).to.include({ operation: 1, key: 'k', position: '1.c04d-42' });
    expect(server.memory.get('new')).to.equal(undefined);
    operations[1]!.ifMatch = '1.c04d-42';
    expect((await batch(operations)).status).to.equal(200);
    expect(server.stubs.batches.at(-1)!.map(({ condition }) => condition)).to.deep.equal([
      { ifNoneMatch: '*' },
      { ifMatch: [{ epochNumber: 1, epochTag: 'c04d', lsn: 42 }] },
      { ifMatch: '*' },
    ]);
  });

  it('refuses an invalid batch, names the invalid part, and writes nothing', async () => {
    const wrong: readonly (readonly [body: string, code: string, detail: RegExp])[] = [
      ['', 'bad-json', /not JSON/],
      ['[]', 'bad-json', /the body is an array/],
      ['"x"', 'bad-json', /a string/],
      ['null', 'bad-json', /null/],
      ['{"operations":[}', 'bad-json', /not JSON: .*token/i],
      ['{}', 'bad-request', /operations is missing, expected \{"operations"/],
      ['{"operations":{}}', 'bad-request', /operations is an object/],
      ['{"operations":[]}', 'bad-request', /operations is empty/],
      ['{"operations":[{"set":"a","value":"1"}],"ack":1}', 'bad-request', /the body has the field "ack"/],
      ['{"operations":[{"set":"a","value":"1"},null]}', 'bad-request', /operations\[1\] is null/],
      ['{"operations":[{"set":"a"}]}', 'bad-request', /operations\[0\]\.value is missing/],
      ['{"operations":[{"set":"a","value":1}]}', 'bad-request', /operations\[0\]\.value is a number/],
      ['{"operations":[{"set":1,"value":"1"}]}', 'bad-key', /operations\[0\]\.set is a number/],
      ['{"operations":[{"set":"","value":"1"}]}', 'bad-key', /operations\[0\]\.set is empty/],
      [`{"operations":[{"set":"${'ü'.repeat(513)}","value":"1"}]}`, 'bad-key', /1026 bytes/],
      ['{"operations":[{"del":"\\ud800"}]}', 'bad-key', /lone surrogate/],
      [
        '{"operations":[{"set":"a","value":"\\udc00"}]}',
        'bad-utf8',
        /operations\[0\]\.value holds a lone surrogate/,
      ],
      ['{"operations":[{"set":"a","value":"1","del":"a"}]}', 'bad-request', /both set and del/],
      ['{"operations":[{"put":"a"}]}', 'bad-request', /none of set, del, incr, touch and check/],
      ['{"operations":[{"touch":"a"}]}', 'bad-request', /operations\[0\] has no ttl/],
      ['{"operations":[{"touch":"a","ttl":60}]}', 'bad-request', /operations\[0\]\.ttl is a number/],
      ['{"operations":[{"touch":"a","ttl":"soon"}]}', 'bad-request', /operations\[0\]\.ttl .*"soon"/],
      ['{"operations":[{"touch":"a","ttl":"1s","value":"1"}]}', 'bad-request', /the field "value"/],
      ['{"operations":[{"del":"a","value":"1"}]}', 'bad-request', /the field "value"/],
      ['{"operations":[{"set":"a","value":"1","__proto__":"x"}]}', 'bad-request', /the field "__proto__"/],
      ['{"operations":[{"del":"a","ifAbsent":false}]}', 'bad-request', /ifAbsent is false/],
      [
        '{"operations":[{"del":"a","ifMatch":"42"}]}',
        'bad-request',
        /ifMatch is "42", expected the position/,
      ],
      [
        '{"operations":[{"del":"a","ifMatch":["1.c04d-42"]}]}',
        'bad-request',
        /operations\[0\].ifMatch is an array, expected the position/,
      ],
      ['{"operations":[{"del":"a","x":{}}]}', 'bad-request', /has the field "x"/],
    ];
    for (const [body, code, detail] of wrong) {
      const problem = await problemOf(await server.post('/batch', body), 400, code);
      expect(problem['detail'], body).to.match(detail);
    }
    const invalid = await problemOf(
      await server.post('/batch', Buffer.from('{"operations":[{"set":"a","value":"\xff"}]}', 'latin1')),
      400,
      'bad-utf8',
    );
    expect(invalid['detail']).to.match(/not valid UTF-8/);
    for (const headers of [
      { 'content-type': 'multipart/form-data' },
      { 'content-type': 'application/json; charset=latin1' },
      { 'content-encoding': 'gzip' },
    ]) {
      await problemOf(await batch([{ set: 'a', value: '1' }], '', headers), 415, 'unsupported-media-type');
    }
    expect(server.stubs.batches).to.have.length(0);
  });

  it('does not repeat in its complaints what it could not read', async () => {
    const problem = await problemOf(
      await server.post('/batch', '{"operations":[{"set":"password","value":"hunter2"} oops'),
      400,
      'bad-json',
    );
    expect(problem['detail']).not.to.contain('hunter2');
  });

  it('answers 413 to a list that is far too long, as to one that is slightly too long', async () => {
    const keys = Array.from({ length: 300_000 }, () => 'k');
    await problemOf(await batch(keys.map((key) => ({ del: key }))), 413, 'batch-too-large');
    await problemOf(await server.post('/mget', JSON.stringify({ keys })), 413, 'batch-too-large');
  });

  it('takes megabytes of brackets without making objects of them', async () => {
    const before = process.memoryUsage().heapUsed;
    for (const bracket of ['[', '{"a":']) {
      await problemOf(
        await server.post('/batch', bracket.repeat(Math.floor((4 * MIB) / bracket.length))),
        400,
        'bad-json',
      );
    }
    expect(process.memoryUsage().heapUsed - before).to.be.below(100 * MIB);
    // Brackets and quotes within strings are none.
    expect((await batch([{ set: 'a', value: '[[[[\\"{{{{"]]' }])).status).to.equal(200);
  });

  it('refuses more operations or bytes than fit', async () => {
    const many = Array.from({ length: LIMITS.batchOperationsMax + 1 }, (_, index) => ({ del: `${index}` }));
    expect((await problemOf(await batch(many), 413, 'batch-too-large'))['detail']).to.match(
      /16385 entries, expected at most 16384/,
    );
    expect((await batch(many.slice(1))).status).to.equal(200);
    for (const [route, bytesMax] of [
      ['/batch', LIMITS.batchBodyBytesMax],
      ['/mget', LIMITS.readBodyBytesMax],
    ] as const) {
      const answer = await server.raw(
        `POST ${route} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${bytesMax + 1}\r\n\r\n`,
      );
      expect(rawProblemOf(answer, 413, 'batch-too-large')['detail']).to.contain(
        `expected at most ${bytesMax} bytes`,
      );
    }
    expect(server.stubs.batches).to.have.length(1);
  });

  it('takes one operation with the largest value, however JSON spells it (slow)', async () => {
    const value = '\u0001'.repeat(LIMITS.valueBytesMax);
    expect((await batch([{ set: 'a', value }])).status).to.equal(200);
    expect(server.memory.get('a') === value).to.equal(true);
    await problemOf(await batch([{ set: 'a', value: `${value}x` }]), 413, 'value-too-large');
  });

  it('names a value that is no string, in a long body, too', async () => {
    for (const other of [{ x: 1 }, [['"]']], { x: 'v'.repeat(10_000), y: [...Array(100_000).keys()] }]) {
      const problem = await problemOf(
        await batch([{ del: 'a' }, { set: 'a', value: other }, { del: 'b' }]),
        400,
        'bad-request',
      );
      expect(problem['detail']).to.equal(
        `operations[1].value is ${Array.isArray(other) ? 'an array' : 'an object'}, expected a string`,
      );
    }
    expect(server.stubs.batches).to.have.length(0);
  });

  it('is guarded, and counted against the memory for bodies', async () => {
    await problemOf(
      await batch([{ set: 'a', value: '1' }], '', { origin: 'http://evil.example' }),
      403,
      'foreign-origin',
    );
    await problemOf(await server.fetch('/batch'), 405, 'method-not-allowed');
    const small = await TestServer.start({ app: { requestBodies: new BodyBudget(16 * KIB) } });
    await problemOf(await small.post('/batch', 'x'.repeat(17 * KIB)), 503, 'overloaded');
    await small.stop();
  });

  it('passes on what the node says, with the position', async () => {
    const cases = [
      [new ShiplogError('overloaded', 'full'), 503, '1.c04d-41'],
      [new ShiplogError('batch-too-large', 'large'), 413, '1.c04d-41'],
      [new ShiplogError('ack-timeout', 'late', { extra: { position: '1.c04d-9' } }), 504, '1.c04d-9'],
    ] as const;
    for (const [error, status, position] of cases) {
      server.stubs.beforeWrite(() => Promise.reject(error));
      const response = await batch([{ set: 'a', value: '1' }]);
      expect(response.headers.get('shiplog-position')).to.equal(position);
      await problemOf(response, status, error.code);
    }
    server.stubs.beforeWrite();
  });

  describe('on a replica', () => {
    it('is forwarded once, whole, with its parameters', async () => {
      server.stubs.route({ kind: 'forward', primaryUrl: 'http://primary' });
      server.stubs.forwardAnswer(() =>
        Promise.resolve({
          status: 200,
          headers: {
            'content-type': 'application/json',
            'shiplog-position': '1.c04d-50',
            'shiplog-ack': '1',
          },
          body: Buffer.from('{"position":"1.c04d-50"}\n'),
        }),
      );
      const response = await batch([{ set: 'a', value: '1' }], '?ack=1&timeout=1s');
      expect(await response.text()).to.equal('{"position":"1.c04d-50"}\n');
      expect(Object.fromEntries(response.headers)).to.include({
        'shiplog-position': '1.c04d-50',
        'shiplog-ack': '1',
        'content-type': 'application/json',
      });
      const [{ primaryUrl, write, durability } = expect.fail()] = server.stubs.forwarded;
      expect([primaryUrl, write.method, write.target, durability]).to.deep.equal([
        'http://primary',
        'POST',
        '/batch?ack=1&timeout=1s',
        { ack: 1, timeoutMs: 1_000 },
      ]);
      expect(Buffer.from(write.body as Uint8Array).toString()).to.equal(
        '{"operations":[{"set":"a","value":"1"}]}',
      );
      // What is wrong is said here: it need not travel.
      await problemOf(await batch([]), 400, 'bad-request');
      await problemOf(
        await batch([{ set: 'a', value: '1' }], '', { 'shiplog-forwarded': 'x' }),
        503,
        'not-primary',
      );
      expect(server.stubs.forwarded).to.have.length(1);
      server.stubs.route({ kind: 'local' });
    });

    it('is redirected where the configuration says so', async () => {
      server.stubs.route({ kind: 'redirect', primaryUrl: 'http://primary/' });
      const response = await batch([{ set: 'a', value: '1' }], '?ack=1');
      expect([response.status, response.headers.get('location')]).to.deep.equal([
        307,
        'http://primary/batch?ack=1',
      ]);
      server.stubs.route({ kind: 'local' });
    });
  });
});

describe('the mget route', () => {
  let server: TestServer;

  beforeEach(async () => {
    server = await TestServer.start();
  });

  afterEach(async () => {
    await server.expectAlive();
    await server.stop();
  });

  const mget = (keys: unknown, query = ''): Promise<Response> =>
    server.post(`/mget${query}`, JSON.stringify({ keys }), { 'content-type': 'application/json' });

  it('answers the values of all keys in their order, with positions, and null where there is none', async () => {
    await server.post('/set/a', '1');
    await server.post('/set/b', '');
    const response = await mget(['b', 'none', 'a', 'a']);
    expect(response.headers.get('shiplog-position')).to.equal('1.c04d-43');
    expect(await response.json()).to.deep.equal({
      position: '1.c04d-43',
      values: [
        { key: 'b', value: '', position: '1.c04d-43' },
        { key: 'none', value: null },
        { key: 'a', value: '1', position: '1.c04d-42' },
        { key: 'a', value: '1', position: '1.c04d-42' },
      ],
    });
  });

  it('waits for a position, and asks no node that is not ready', async () => {
    server.stubs.whenMissing(async () => {
      await server.memory.advanceTo(98);
      await server.memory.put('a', 'new');
    });
    expect(await (await mget(['a'], '?min=1.c04d-99')).json()).to.deep.equal({
      position: '1.c04d-99',
      values: [{ key: 'a', value: 'new', position: '1.c04d-99' }],
    });
    await problemOf(await mget(['a'], '?ack=1'), 400, 'unknown-parameter');
    const joining = await TestServer.start({ node: WITHOUT_DATA });
    await problemOf(await joining.post('/mget', '{"keys":["a"]}'), 503, 'not-ready');
    await joining.stop();
  });

  it('reads here also on a replica', async () => {
    server.stubs.route({ kind: 'redirect', primaryUrl: 'http://primary' });
    expect((await mget(['a'])).status).to.equal(200);
    server.stubs.route({ kind: 'local' });
  });

  it('omits the values on request, and then takes more of them', async () => {
    await server.post('/set/a', 'x'.repeat(MIB));
    const ask = (count: number, flag = 'false'): Promise<Response> =>
      server.post(
        `/mget?values=${flag}`,
        JSON.stringify({ keys: [...Array.from({ length: count }, () => 'a'), 'none'] }),
      );
    const { values } = (await (await ask(20)).json()) as { values: unknown[] };
    expect(values[19]).to.have.all.keys('key', 'position');
    expect(values[20]).to.deep.equal({ key: 'none', value: null });
    expect(await problemOf(await ask(257), 413, 'answer-too-large')).to.include({ fits: 256 });
    await problemOf(await ask(1, 'no'), 400, 'bad-request');
  });

  it('refuses what is no list of keys', async () => {
    for (const [body, code, detail] of [
      ['{"keys":"a"}', 'bad-request', /keys is a string, expected \{"keys"/],
      ['{"keys":[]}', 'bad-request', /empty/],
      ['{"keys":["a",""]}', 'bad-key', /keys\[1\] is empty/],
      ['{"keys":["a",["b"]]}', 'bad-key', /keys\[1\] is an array/],
      ['{"keys":["a"],"min":"1.c04d-1"}', 'bad-request', /the field "min"/],
      ['{"keys":["\\ud83d"]}', 'bad-key', /lone surrogate/],
    ] as const) {
      expect((await problemOf(await server.post('/mget', body), 400, code))['detail'], body).to.match(detail);
    }
    await problemOf(
      await mget(Array.from({ length: LIMITS.readKeysMax + 1 }, String)),
      413,
      'batch-too-large',
    );
  });

  it('says how many keys fit if their values are too large for one answer, and sends the largest that fits (slow)', async () => {
    const value = 'ü'.repeat(3 * MIB);
    for (const key of ['a', 'b', 'c']) await server.post(`/set/${key}`, value);
    const problem = await problemOf(await mget(['a', 'b', 'c']), 413, 'answer-too-large');
    expect(problem['fits']).to.equal(2);
    const answer = await mget(['a', 'b']);
    expect(answer.status).to.equal(200);
    const { values } = (await answer.json()) as { values: { value: string }[] };
    expect(values.map((each) => each.value === value)).to.deep.equal([true, true]);
    await server.post('/set/one', '\0'.repeat(16 * MIB));
    const one = (await (await mget(['one'])).json()) as { values: { value: string }[] };
    expect(one.values[0]!.value).to.have.length(16 * MIB);
  });

  it('counts large answers against the memory for them', async () => {
    const small = await TestServer.start({ app: { largeAnswers: new BodyBudget(100 * KIB) } });
    await small.post('/set/k', 'x'.repeat(101 * KIB));
    await problemOf(await small.post('/mget', '{"keys":["k"]}'), 503, 'overloaded');
    await small.stop();
  });
});
