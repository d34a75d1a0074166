/** Tries each parameter of each changing route in every wrong place and spelling. */
import { expect } from 'chai';
import { type SinonSpy, spy, stub } from 'sinon';
import { FakeClock } from '../../support/fake-clock.ts';
import { DECLARED_ROUTES } from '../declared-routes.ts';
import { OPERATIONS } from '../openapi/description.ts';
import type { RawAnswer } from '../raw-client.ts';
import { TestServer, rawProblemOf } from '../test-server.ts';

type Values = Readonly<Record<string, string | number | boolean>>;

interface Request {
  readonly query?: Values;
  readonly headers?: Values;
  readonly body?: string;
}

interface Route {
  /** This request changes something. */
  readonly valid: Request;
  /** The route's parameters by their places, with values that `valid` does not have. */
  readonly query?: Values;
  readonly headers?: Values;
  readonly fields?: Values;
}

const POSITION = '1.c04d-41';
const WRITE = { ack: 'all', timeout: '1s', min: POSITION, wait: '1s' };
const RANGE = { prefix: 'k/2', from: 'k/2', before: 'k/2', all: 'yes' };
const MIN = { 'Shiplog-Min-Position': POSITION };
const ONCE = { ...MIN, 'Idempotency-Key': 'other' };
const ONE_KEY = { ...ONCE, 'If-Match': '*', 'If-None-Match': '*' };
const SET: Route = {
  valid: { body: 'text' },
  query: { ...WRITE, ttl: '30s' },
  headers: { ...ONE_KEY, 'Shiplog-Fill': true },
};

const ROUTES: Readonly<Record<string, Route>> = {
  'POST /set/': SET,
  'PUT /set/': SET,
  'DELETE /del/': { valid: {}, query: WRITE, headers: ONE_KEY },
  'POST /touch/': { valid: { query: { ttl: '1h' } }, query: { ...WRITE, ttl: '30s' }, headers: ONE_KEY },
  'POST /incr/': {
    valid: {},
    query: { ...WRITE, by: 5, max: 1, ttl: '30s', window: '1s' },
    headers: ONE_KEY,
  },
  'POST /batch': {
    valid: { body: '{"operations":[{"incr":"k/1"}]}' },
    query: WRITE,
    headers: { ...ONCE, 'Shiplog-Fill': true, 'Shiplog-Turn': '50ms' },
    fields: {
      ttl: '30s',
      by: 5,
      max: 1,
      window: '1s',
      ifMatch: '*',
      ifAbsent: true,
      ifAbsentSince: POSITION,
      force: true,
    },
  },
  'DELETE /keys': {
    valid: { query: { prefix: 'k/' } },
    query: { ...WRITE, ...RANGE, progress: false },
    headers: MIN,
  },
  'POST /import': {
    valid: { body: '{"key":"k/1","value":"text"}' },
    query: { ...WRITE, skip: 1, id: 'a', progress: false },
    headers: MIN,
    fields: { ttl: '30s' },
  },
  'POST /undo': {
    valid: { query: { prefix: 'k/', to: POSITION } },
    query: {
      ...WRITE,
      ...RANGE,
      key: 'k/2',
      to: '1.c04d-42',
      until: '1.c04d-42',
      'dry-run': true,
      'earlier-changes': true,
      bytes: 'base64',
      progress: false,
    },
    headers: MIN,
  },
  'POST /promote': {
    valid: { body: '{}' },
    query: { progress: false },
    fields: { force: true, acceptLoss: 12, dryRun: true, expectKind: 'switchover' },
  },
  'POST /forget': { valid: { query: { node: 'a' } }, query: { node: 'b' } },
  'POST /rejoin': { valid: {} },
  'POST /admin/failover/pause': { valid: {} },
  'POST /admin/failover/resume': { valid: {} },
  'POST /admin/upgrade/finish': { valid: {} },
};
/** `/mget` only reads. Only Shiplog's own programs call the others. */
const EXEMPT = /^GET | \/(mget|redis|borrow|gateways|peer\/)$/;
/** Other software sends these headers for its own purposes, so they cause a warning and no refusal. */
const FOREIGN_HEADER = /^(from|x-(from|to|key|prefix))$/i;
/** Without one of these, a route would change data against the caller's wish. */
const DECISIVE = /^(dry-?run|if.*|max|expectKind|ttl|window|by|skip|ack|prefix|from|before|key|to|until)$/i;
const FORM = { 'Content-Type': 'application/x-www-form-urlencoded' };

function spellingsOf(name: string): ReadonlySet<string> {
  const words = name.split(/-|(?<=[a-z])(?=[A-Z])/).map((word) => word.toLowerCase());
  const camel = words.join('-').replaceAll(/-(.)/g, (_all, letter: string) => letter.toUpperCase());
  return new Set([name, words.join('-'), words.join('_'), camel, name.toUpperCase()]);
}

interface Mistake extends Request {
  readonly isRefused: boolean;
}

/** Yields the valid request with one more parameter, in each place and spelling but the right one. */
function* mistakesOf(routeName: string, route: Route): Generator<Mistake> {
  const { valid, query = {}, headers = {}, fields = {} } = route;
  // Routes refuse whatever they don't know in a query or a body that they parse.
  const parsesQuery = !/promote|rejoin/.test(routeName);
  const parsesBody = /touch|incr|batch|import|promote/.test(routeName);
  const headerNames = Object.keys(headers).map((name) => name.toLowerCase());
  for (const [parameter, value] of Object.entries({ 'dry-run': true, ...query, ...headers, ...fields })) {
    const isDecisive =
      DECISIVE.test(parameter) && !(parameter === 'ttl' && valid.query?.['ttl'] !== undefined);
    for (const name of spellingsOf(parameter)) {
      if (!(name in query)) {
        yield { ...valid, query: { ...valid.query, [name]: value }, isRefused: isDecisive || parsesQuery };
      }
      for (const header of name === parameter
        ? [name, `X-${name}`, name.replace(/^(Shiplog-)?/, 'X-Shiplog-')]
        : [name]) {
        if (![...headerNames, 'x-idempotency-key'].includes(header.toLowerCase())) {
          yield {
            ...valid,
            headers: { [header]: value },
            isRefused: isDecisive && !FOREIGN_HEADER.test(header),
          };
        }
      }
      // The body of a `/set` is its value.
      if (route === SET) continue;
      const isRefused = isDecisive || parsesBody;
      if (!(name in fields)) {
        yield {
          ...valid,
          body: JSON.stringify({ ...JSON.parse(valid.body ?? '{}'), [name]: value }),
          isRefused,
        };
      }
      yield { ...valid, headers: FORM, body: `${name}=${value}`, isRefused };
    }
  }
}

describe('a parameter in the wrong place or spelling', () => {
  let server: TestServer;
  let clock: FakeClock;
  let warnings: string[];
  let actions: readonly SinonSpy[];

  beforeEach(async () => {
    warnings = [];
    clock = FakeClock.withRealTurns();
    server = await TestServer.start({ clock, onWarning: (...line) => warnings.push(JSON.stringify(line)) });
    await server.memory.putAll(['k/1', 'k/2'].map((key) => ({ key, value: '1' })));
    const { admin, past, writes } = server.node;
    actions = [
      spy(writes, 'execute'),
      spy(writes, 'deleteKeys'),
      spy(past, 'undo'),
      spy(admin, 'promote'),
      ...(['forget', 'rejoin', 'finishUpgrade'] as const).map((name) => stub(admin, name).resolves()),
      stub(admin, 'setFailoverPaused').resolves({ isPaused: true, unreached: [] }),
    ];
  });
  afterEach(() => server.stop());

  /** Returns a number that grows with each change. */
  const changes = (): number => actions.reduce((sum, { callCount }) => sum + callCount, server.memory.lsn);

  async function send(route: string, { query = {}, headers = {}, body = '' }: Request): Promise<RawAnswer> {
    const search = Object.entries(query)
      .map(([name, value]) => `${name}=${value}`)
      .join('&');
    const lines = Object.entries({
      Host: 'localhost',
      ...headers,
      'Content-Length': body.length,
      Connection: 'close',
    });
    const client = await server.open();
    await client.send(
      `${route.replace(/\/$/, '/k/1')}${search && `?${search}`} HTTP/1.1\r\n` +
        `${lines.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n${body}`,
    );
    const answer = await client.answer();
    await client.ended();
    client.close();
    return answer!;
  }

  async function expectRefusal(route: string, request: Request): Promise<RawAnswer> {
    const before = changes();
    const answer = await send(route, request);
    expect([answer.status, changes()], JSON.stringify(request)).to.deep.equal([400, before]);
    return answer;
  }

  async function expectWarning(route: string, request: Request): Promise<RawAnswer> {
    const answer = await send(route, request);
    expect(answer.status, JSON.stringify(request)).to.equal(200);
    expect(answer.headers, JSON.stringify(request)).to.have.property('shiplog-warning');
    return answer;
  }

  it('is tried on every changing route, with every parameter that OpenAPI describes', () => {
    expect(ROUTES).to.have.all.keys([...DECLARED_ROUTES.keys()].filter((route) => !EXEMPT.test(route)));
    for (const { route, parameters } of OPERATIONS.filter((each) => each.route in ROUTES)) {
      const names = parameters.filter((each) => each.in !== 'path').map(({ name }) => name);
      expect({ ...ROUTES[route]!.query, ...ROUTES[route]!.headers }, route).to.include.keys(names);
    }
  });

  for (const [name, route] of Object.entries(ROUTES)) {
    it(`is refused at ${name} if it decides what changes, and else causes a warning`, async () => {
      const mistakes = [...mistakesOf(name, route)];
      for (const request of mistakes) if (request.isRefused) await expectRefusal(name, request);

      const before = changes();
      const { status, headers } = await send(name, route.valid);
      expect([status, headers['shiplog-warning'], warnings]).to.deep.equal([200, undefined, []]);
      expect(changes()).to.be.above(before);
      for (const request of mistakes.filter(({ isRefused }) => !isRefused)) {
        await server.memory.put('k/1', '1');
        await expectWarning(name, request);
      }
    });
  }

  it('is refused with the right place and spelling', async () => {
    const details = [
      await send('POST /promote', { query: { 'dry-run': true } }),
      await send('POST /undo', { body: '{"dryRun":true}' }),
      await send('DELETE /del/', { body: 'if_match=*' }),
      await send('POST /rejoin', { query: { dryRun: true } }),
    ].map((answer) => rawProblemOf(answer, 400, 'unknown-parameter')['detail']);
    expect(details).to.deep.equal([
      'the query has "dry-run", expected dryRun in the JSON body; nothing was changed',
      'the body has "dryRun", expected dry-run in the query; nothing was changed',
      'the body has "if_match", expected the header If-Match; nothing was changed',
      'the query has "dryRun", but this route has no dry run; nothing was changed',
    ]);
  });

  for (const body of [
    '{"params":{"dry-run":true}}',
    '[{"isDryRun":true}]',
    "{'dryRun': True}",
    '{dryRun:true}',
    'dry-run',
    'note=x\ndry%2Drun=1\n',
    '--b\r\nContent-Disposition: form-data; name="dry-run"\r\n\r\ntrue\r\n--b--\r\n',
    `{"dryRun":true,"note":"${'x'.repeat(100_000)}"}`,
  ]) {
    it(`is found in the body ${JSON.stringify(body.slice(0, 40))}`, async () => {
      await expectRefusal('POST /undo', { ...ROUTES['POST /undo']!.valid, body });
    });
  }

  it('is found in a chunked body, which the client sends only when asked', async () => {
    const client = await server.open();
    await client.send(
      'DELETE /keys?prefix=k/ HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\nExpect: 100-continue\r\n\r\n',
    );
    expect((await client.answer())!.status).to.equal(100);
    await client.send('3\r\nbef\r\n7\r\nore=k/2\r\n0\r\n\r\n');
    rawProblemOf(await client.answer(), 400, 'unknown-parameter');
    client.close();
  });

  it("is refused if it is a batch's condition in a header", async () => {
    await expectRefusal('POST /batch', {
      ...ROUTES['POST /batch']!.valid,
      headers: { 'If-None-Match': '*' },
    });
  });

  it('is refused if it is a condition that the route lacks, or an ack level', async () => {
    for (const headers of [{ 'If-Match': '"1.c04d-1"' }, { 'If-None-Match': '*' }]) {
      await expectRefusal('DELETE /keys', { query: { prefix: 'k/' }, headers });
    }
    await expectRefusal('POST /set/', { headers: { 'Shiplog-Ack': '2' }, body: 'text' });
  });

  it('causes only a warning if it says what the request does anyway', async () => {
    await expectWarning('DELETE /keys', { query: { prefix: 'k/2' }, body: '{"prefix":"k/2","before":null}' });
    await expectWarning('POST /undo', { ...ROUTES['POST /undo']!.valid, body: '{"dryRun":false}' });
    await expectWarning('POST /promote', { query: { 'dry-run': true }, body: '{"dryRun":true}' });
    await expectWarning('POST /incr/', { headers: { 'Idempotency-Key': 'a', 'X-Idempotency-Key': 'a' } });
  });

  it('causes only a warning if it is empty or off, or if the request is a dry run', async () => {
    for (const body of [
      'dry_run=False',
      'dry_run=0',
      'count=no',
      'before=',
      '{"all":false,"before":"","dryRun":[]}',
    ]) {
      await expectWarning('DELETE /keys', { query: { prefix: 'k/2' }, body });
    }
    await expectWarning('POST /rejoin', { query: { dry_run: 'False' } });
    for (const headers of [{ TTL: 0 }, { 'X-Dry-Run': 'Off' }, { 'If-Absent': 'False' }]) {
      await expectWarning('POST /set/', { headers, body: 'text' });
    }
    await expectWarning('POST /undo', {
      query: { prefix: 'k/', to: POSITION, 'dry-run': true },
      body: 'before=k/2',
    });
  });

  it('is named in the warning, with the right spelling', async () => {
    const { headers } = await send('POST /set/', {
      headers: { 'Idempotency-Key': 'a', 'X-Idempotency-Key': 'b' },
      body: 'text',
    });
    expect(headers['shiplog-warning']).to.equal(
      'this route ignores the header x-idempotency-key, expected the header Idempotency-Key',
    );
  });

  it('is not suspected inside the document that a client sends to delete it', async () => {
    const nested = {
      timeout: 30,
      job: { dryRun: true },
      rules: [{ ifMatch: '*' }],
      link: '/a?b=}&dry-run=1',
    };
    for (const document of [nested, { ...nested, note: 'x, dryRun: true, '.repeat(2_000) }]) {
      await server.memory.put('k/1', '1');
      await expectRefusal('DELETE /del/', { body: JSON.stringify({ first: {}, dryRun: true, ...document }) });
      await expectWarning('DELETE /del/', { body: JSON.stringify(document) });
      expect(server.memory.get('k/1')).to.equal(undefined);
    }
  });

  it('is refused if it would narrow a listing, and stands in the body of a change of many keys', async () => {
    for (const route of ['DELETE /keys', 'POST /undo']) {
      for (const body of ['after=k/1', '{"limit":1}', 'count=true']) {
        await expectRefusal(route, { ...ROUTES[route]!.valid, body });
      }
    }
    const counted = await send('DELETE /keys', { query: { prefix: 'k/' }, headers: { 'X-Count': 3 } });
    expect(counted.status).to.equal(200);
  });

  describe('in the body of a read', () => {
    for (const [route, bodies] of Object.entries({
      'GET /keys': ['prefix=k%2F2', '{"prefix":"k/2"}', 'from=k/2', 'before=k/2', 'after=k/1', 'limit=1'],
      'GET /export': ['prefix=k/2', 'before=k/2'],
      'GET /watch': ['prefix=k/2', 'key=k/2', `after=${POSITION}`],
    })) {
      it(`is refused at ${route} if it selects keys`, async () => {
        for (const body of bodies) await expectRefusal(route, { body });
      });
    }

    it('otherwise causes a warning', async () => {
      await expectWarning('GET /keys', { body: '{"values":true,"dryRun":true,"prefix":""}' });
      await expectWarning('GET /keys', { query: { prefix: 'k/' }, body: 'prefix=k/' });
      await expectWarning('GET /export', { body: '{}' });
      await expectWarning('GET /usage', { body: 'prefix=k/' });
      await expectWarning('GET /watch', { query: { initial: true, limit: 1 }, body: '{}' });
    });

    it('is not suspected in its headers', async () => {
      const { status, headers } = await send('GET /keys', {
        headers: { Prefix: 'a', 'X-Dry-Run': true, 'If-Match': '*' },
      });
      expect([status, headers['shiplog-warning']]).to.deep.equal([200, undefined]);
    });
  });

  it('differs from other ignored input, which causes a warning', async () => {
    await expectWarning('POST /promote', { query: { reason: 'secret' } });
    await expectWarning('POST /rejoin', { query: { reason: '%', Reason: 'secret' } });
    await expectWarning('POST /forget', { query: { node: 'a' }, body: '{"reason":"secret"}' });
    await expectWarning('DELETE /del/', { body: 'secret'.repeat(10_000) });
    await expectWarning('DELETE /keys', { query: { prefix: 'k/' }, headers: { 'Shiplog-Turn': 'secret' } });
    expect(server.memory.get('k/2')).to.equal(undefined);
    expect(warnings).to.have.length(5);
    expect(warnings.join()).not.to.include('secret');
  });

  for (const body of [
    'ttl=30s&value=ann',
    'Value=ann',
    'ann&ttl=30s',
    'ttl=30s',
    '{"value":"ann","ttl":"30s"}',
  ]) {
    it(`is refused as a part of the form ${body}`, async () => {
      for (const headers of [FORM, { ...FORM, 'If-Match': '*' }, { ...FORM, Upgrade: 'none' }]) {
        rawProblemOf(await expectRefusal('POST /set/', { headers, body }), 400, 'bad-form');
      }
    });
  }

  it('is not suspected in other values', async () => {
    for (const request of [
      ...[
        'value=ttl%3D1',
        'a=1&b=2',
        'YQ==',
        'ttl',
        '{"value":1}',
        '{"min":1}',
        '{"type":"A","value":"::1","ttl":300}',
      ].map((body) => ({
        headers: FORM,
        body,
      })),
      { headers: { 'Content-Type': 'text/plain' }, body: 'ttl=30s&value=ann' },
    ]) {
      const { status, headers } = await send('POST /set/', request);
      expect([status, headers['shiplog-warning']], request.body).to.deep.equal([200, undefined]);
    }
  });

  it('is logged once a minute, without the value', async () => {
    for (const pauseMs of [0, 59_999, 1]) {
      clock.advanceSync(pauseMs);
      await expectWarning('DELETE /keys', { query: { prefix: 'k/' }, body: 'value=secret' });
    }
    expect(warnings).to.have.length(2);
    expect(warnings.join()).to.include('body').and.not.include('secret');
  });

  describe('on a replica', () => {
    beforeEach(() => {
      server.stubs.route({ kind: 'forward', primaryUrl: 'http://primary.example' });
      server.stubs.forwardAnswer(() =>
        Promise.resolve({ status: 200, headers: {}, body: Buffer.from('OK') }),
      );
    });

    it('is refused before the replica drops it from the forwarded write', async () => {
      const bulkRequests = spy(server.node.routing, 'forwardBulkRequest');
      await expectRefusal('POST /set/', { headers: { TTL: '30s' }, body: 'text' });
      await expectRefusal('POST /set/', { headers: FORM, body: 'ttl=30s&value=ann' });
      await expectRefusal('DELETE /del/', { body: '{"ifMatch":"*"}' });
      await expectRefusal('DELETE /keys', { query: { prefix: 'k/' }, body: 'before=k/2' });
      expect([server.stubs.forwarded, bulkRequests.args]).to.deep.equal([[], []]);
    });

    it('gets its warning from the replica', async () => {
      await expectWarning('DELETE /del/', { body: '{}' });
      expect(server.stubs.forwarded).to.have.length(1);
    });
  });
});
