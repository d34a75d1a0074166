/** Sends every call to real nodes, and compares the requests and answers with the OpenAPI description. */
import { globSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';

import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { textWithFailure } from '../../support/read-to-break.ts';
import { type Message, checkAnswer, checkRequest, mediaTypeOf } from './conformance.ts';
import { DESCRIPTION, OPERATIONS, type Operation, queryNamesOf } from './description.ts';

interface CallOptions {
  readonly node?: NodeProcess;
  readonly token?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** An object is sent as JSON. */
  readonly body?: string | Buffer | object;
  readonly type?: string;
}

const ADMIN = 'admin'.padEnd(43, 'x');
const LIMITED = 'limited'.padEnd(43, 'x');
/** Only the outsider knows this token. */
const UNKNOWN = 'unknown'.padEnd(43, 'x');
const AS_JSON = { headers: { accept: 'application/json' } };
const BINARY = Buffer.from([0xff, 0x00]);
const FUTURE = '2999-01-01T00:00:00Z';

/** What a call needs beyond its path in order to be valid. */
const REQUIRED: Readonly<Record<string, CallOptions & { readonly query?: string }>> = {
  'PUT /set/': { body: BINARY },
  'POST /set/': { body: 'text' },
  'POST /touch/': { query: 'ttl=1h' },
  'POST /batch': { body: { operations: [{ del: 'k' }] } },
  'POST /mget': { body: { keys: ['k'] } },
  'GET /keys': AS_JSON,
  'DELETE /keys': { query: 'prefix=k' },
  'POST /import': { body: Buffer.from('{"del":"k"}\n') },
  'GET /import': { query: 'id=none' },
  'POST /undo': { query: 'key=k&to=1s+ago' },
};
/** These calls do not answer `unknown-parameter`, so the node can't be asked which parameters they take. */
const LENIENT_ROUTES = new Set([
  'GET /',
  'GET /openapi.json',
  'GET /status',
  'GET /metrics',
  'GET /traffic',
  'GET /livez',
  'GET /healthz',
  'GET /primary',
  'GET /import',
]);

describe('real answers and the OpenAPI description (slow)', function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let primary: NodeProcess;
  /** This replica redirects writes. */
  let replica: NodeProcess;
  /** The primary refuses this node's token, so the node never gets ready. */
  let outsider: NodeProcess;
  /** The responses that have been checked, such as `GET /get/ 200 text/plain`. */
  const checked = new Set<string>();

  before(async () => {
    cluster = await TestCluster.create();
    const tokens = { 'token-file': await tokenFile('tokens', ADMIN) };
    const peer = async (name: string, file: string, writes: string): Promise<NodeProcess> =>
      await cluster.spawn(name, { 'token-file': file, follow: primary.url, 'replica-writes': writes });
    primary = await cluster.start('primary', { ...tokens, 'ack-default': 'step' });
    primary.accessToken = ADMIN;
    replica = await peer('replica', tokens['token-file'], 'redirect');
    outsider = await peer('outsider', await tokenFile('other-tokens', UNKNOWN), 'reject');
    await replica.ready();
    await eventually(async () => (await replica.request('GET', '/readyz?step')).status === 200);
    await eventually(() => outsider.request('GET', '/healthz').then(Boolean, () => false));
  });
  after(() => cluster.dispose());

  it('serves the description without a token', async () => {
    const { body } = await call(200, 'GET /openapi.json', { token: UNKNOWN });
    expect(JSON.parse(body)).to.deep.equal(DESCRIPTION);
  });

  it('agree on writes and reads of one key', async () => {
    for (const [method, body] of Object.entries({ PUT: BINARY, POST: 'text' })) {
      await call(200, `${method} /set/one?ttl=1h&ack=1&timeout=60s`, { body });
      await call(412, `${method} /set/one`, { body, headers: { 'if-none-match': '*' } });
    }
    await call(200, 'POST /set/one?ttl=keep', { body: '"text"', type: 'application/json' });
    await call(200, 'POST /set/form?ack=memory', { body: 'a' });
    const { headers } = await call(200, 'GET /get/one?read=step');
    await call(200, `GET /get/one?min=${positionIn(headers)}&wait=60s`, { node: replica, ...AS_JSON });
    await call(304, 'GET /get/one', { headers: { 'if-none-match': headers.get('etag')! } });
    const targets = ['GET /get/one', 'POST /touch/one?ttl=1h', 'DELETE /del/one'];
    for (const target of targets) {
      await call(412, target, { headers: { 'if-match': '"1.0000-1"' } });
      await call(200, target);
    }
    for (const target of targets) await call(404, target);
  });

  it('agree on counters and repeated writes', async () => {
    const once = { headers: { 'idempotency-key': 'once' } };
    await call(200, 'POST /incr/count?by=2&window=1h', once);
    const repeat = await call(200, 'POST /incr/count?by=2&window=1h', once);
    expect(repeat.headers.get('shiplog-replayed')).to.equal('true');
    await call(422, 'POST /incr/count?by=3', once);
    await call(200, 'POST /incr/count?by=-1&ttl=1h', AS_JSON);
    await call(429, 'POST /incr/count?max=1');
    await call(412, 'POST /incr/count', { headers: { 'if-none-match': '*' } });
    await call(200, 'POST /set/word', { body: 'text' });
    await call(409, 'POST /incr/word');
  });

  it('agree on batches and on reads of many keys', async () => {
    const operations = [
      { set: 'many/a', value: '1', ttl: '1h', ifAbsent: true },
      { set: 'many/b/c', value: '2', expires: FUTURE },
      { incr: 'many/n', by: '5', max: 9, window: '1h' },
      { touch: 'many/a', ttl: 'never' },
      { del: 'many/none' },
    ];
    await call(200, 'POST /batch?ack=1&timeout=60s', { body: { operations } });
    await call(412, 'POST /batch', { body: { operations } });
    await call(429, 'POST /batch', { body: { operations: [{ incr: 'many/n', max: 1, ifMatch: '*' }] } });
    await call(200, 'POST /batch?ack=memory', { body: { operations: [{ set: 'early', value: '' }] } });
    await call(200, 'POST /mget', { body: { keys: ['many/a', 'many/b/c', 'many/none'] } });
    await call(200, 'POST /mget?facts=true', { body: { keys: [] } });
    await call(200, 'GET /keys?prefix=many/&limit=1', { headers: { accept: 'text/plain' } });
    await call(200, 'GET /keys?prefix=many/&delimiter=/&values=true&reverse=true&limit=2', AS_JSON);
    await call(200, 'GET /keys?from=many/&before=n&count=true&pages=true', AS_JSON);
    await call(200, 'DELETE /keys?prefix=many/');
  });

  it('agree on binary values', async () => {
    await call(200, 'PUT /set/bytes/a?ttl=1h', { body: BINARY });
    await call(200, 'POST /batch', { body: { operations: [{ set: 'bytes/b', base64: '/wA=' }] } });
    await call(200, 'GET /get/bytes/a');
    await call(406, 'GET /get/bytes/a', AS_JSON);
    for (const [target, options] of [
      ['POST /mget?read=step', { body: { keys: ['bytes/a'] } }],
      ['GET /keys?prefix=bytes/&values=true', AS_JSON],
      ['GET /history/bytes/a?limit=1', {}],
    ] as const) {
      await call(406, target, options);
      expect((await call(200, `${target}&bytes=base64`, options)).body).to.contain('"base64"');
    }
    const watch = 'GET /watch?prefix=bytes/&initial=true&limit=1';
    expect((await call(200, watch)).body).to.contain('binary-value');
    expect((await call(200, `${watch}&bytes=base64`)).body).to.contain('"base64"');
    expect((await call(200, 'GET /export?prefix=bytes/')).body).to.contain('"base64"');
  });

  it('agree on imports, exports and snapshots', async () => {
    const lines = `{"key":"in/a","value":"1","ttl":"1h"}\n{"key":"in/b","base64":"/w=="}\n{"del":"in/c"}\n`;
    await call(200, 'POST /import?id=first&skip=0', { body: Buffer.from(lines) });
    await call(200, 'GET /import?id=first');
    await call(404, 'GET /import?id=second');
    const exported = await call(200, 'GET /export?prefix=in/');
    await call(200, 'POST /import', { body: Buffer.from(exported.body) });
    await call(400, 'POST /import', { body: Buffer.from(`${lines}nonsense\n`) });

    const etag = (await call(200, 'GET /snapshot')).headers.get('etag')!;
    await call(206, 'GET /snapshot', { headers: { 'if-range': etag, range: 'bytes=100-' } });
    await call(416, 'GET /snapshot', { headers: { 'if-range': etag, range: 'bytes=999999999-' } });
    await call(304, 'GET /snapshot', { headers: { 'if-match': etag, 'if-none-match': etag } });
  });

  it('agree on watches, histories and undos', async () => {
    await call(200, 'POST /set/past/text?ttl=1h', { body: 'long'.repeat(100) });
    const good = positionIn((await call(200, 'PUT /set/past/bytes', { body: BINARY })).headers);
    await call(200, 'POST /set/past/new?ttl=1h', { body: 'text' });
    await call(200, 'DELETE /del/past/text');
    await call(200, 'DELETE /del/past/bytes');

    await call(200, `GET /watch?prefix=past/&key=other&after=${good}&limit=3&wait=60s`);
    const events = { accept: 'text/event-stream', 'last-event-id': good };
    await call(200, 'GET /watch?values=false&limit=1', { headers: events });
    await call(410, 'GET /watch?after=0.ffff-1');
    await call(200, 'GET /history/past/text');
    expect((await call(200, 'GET /usage?prefix=p&delimiter=/&limit=1')).body).to.contain('"past/"');
    for (const query of ['delimiter=', 'limit=0', 'limit=1001']) await call(400, `GET /usage?${query}`);
    await call(200, `POST /undo?all=yes&to=${good}&dry-run=true`);
    expect((await call(200, `POST /undo?prefix=past/&to=${good}&bytes=base64`)).body).to.contain('"base64"');
    await call(200, `POST /undo?prefix=past/&to=${good}&progress=false`);
    await call(410, 'POST /undo?key=past/text&to=1000d+ago');
  });

  it('agree on what a node says about itself', async () => {
    await call(200, 'GET /');
    await call(200, 'GET /', { headers: { accept: 'text/html' } });
    await call(200, 'GET /metrics');
    await call(200, 'GET /traffic');
    await call(200, 'GET /livez', { node: outsider });
    await call(200, 'GET /status?count=true');
    await call(200, 'GET /status', { node: replica });
    await call(200, 'GET /status', { node: outsider, token: UNKNOWN });
    expect((await call(200, 'GET /status', { token: LIMITED })).body).to.contain('"prefixes"');
    for (const [target, node] of [
      ['GET /healthz', primary],
      ['GET /primary', primary],
      ['GET /readyz?max_lag=1h&step=false', replica],
      ['GET /replica?max_lag=1h', replica],
    ] as const) {
      await call(200, target, { node });
      await call(503, target, { node: outsider });
    }
  });

  it('agree on redirects', async () => {
    for (const operation of OPERATIONS.filter(({ responses }) => '307' in responses)) {
      await callPlainly(307, operation, { node: replica });
    }
  });

  it('agree on refusals', async () => {
    for (const operation of OPERATIONS) {
      const { security, responses } = operation;
      if (security.length > 0) await callPlainly(401, operation, { token: UNKNOWN });
      else checkedAnswer(operation, 417, await sendWithExpect(operation));
      if ('5XX' in responses) await callPlainly(403, operation, { token: LIMITED });
    }
  });

  it('agree on a node that is not ready', async () => {
    for (const operation of OPERATIONS.filter(({ responses }) => '5XX' in responses)) {
      await callPlainly(503, operation, { node: outsider, token: UNKNOWN });
    }
  });

  it('agree on which parameters each call takes', async () => {
    const described = new Set(OPERATIONS.flatMap(queryNamesOf));
    expect([...described]).to.include.members(parameterNamesInSource());
    for (const operation of OPERATIONS.filter(({ route }) => !LENIENT_ROUTES.has(route))) {
      const taken: string[] = [];
      for (const name of described) {
        // The node names the first parameter that it does not know, and carries nothing out.
        const target = `${operation.path.replace('{key}', 'k')}?${name}=1&sentinel=1`;
        const { body } = await primary.request(operation.method, target);
        expect(body, target).to.contain('unknown-parameter');
        if (body.includes('sentinel')) taken.push(name);
      }
      expect(queryNamesOf(operation), operation.route).to.have.members(taken);
    }
  });

  it('agree on a write that a replica does not confirm', async () => {
    replica.signal('SIGSTOP');
    await call(504, 'POST /set/late?ack=1&timeout=1ms', { body: 'text' });
    await call(504, 'POST /import?ack=1&timeout=1ms', REQUIRED['POST /import']);
    await call(504, 'POST /undo?key=k&to=1ms+ago&ack=1&timeout=1ms&progress=false');
  });

  it('agree on a forwarded import whose primary is gone', async () => {
    const flags = { 'token-file': await tokenFile('tokens', ADMIN), follow: primary.url };
    const node = await cluster.start('forwarder', flags);
    await call(200, 'POST /import?id=far&ack=local&progress=false', { ...REQUIRED['POST /import'], node });
    await call(200, 'GET /import?id=far', { node });
    await primary.kill();
    await call(503, 'GET /import?id=far', { node });
  });

  it('have been compared for every response and media type, by the tests above', () => {
    const described = OPERATIONS.flatMap(({ route, responses }) =>
      Object.entries(responses).flatMap(([status, { content = { none: {} } }]) =>
        Object.keys(content).map((type) => `${route} ${status} ${type}`),
      ),
    );
    expect(described.filter((response) => !checked.has(response))).to.deep.equal([]);
  });

  it('would disagree if a node sent a member, a header or a status that is not described', () => {
    const operation = operationOf('GET', '/keys');
    const answer = (members: object, more = {}): Message => ({
      headers: new Headers({ 'content-type': 'application/json', 'shiplog-position': '1.c04d-1', ...more }),
      body: JSON.stringify({ position: '1.c04d-1', ...members }),
    });
    expect(checkAnswer(operation, 200, answer({ count: 1 }))).to.equal('200');
    expect(() => checkAnswer(operation, 200, answer({ count: '1' }))).to.throw('/count');
    expect(() => checkAnswer(operation, 200, answer({ size: 1 }))).to.throw('additionalProperty');
    expect(() => checkAnswer(operation, 200, answer({}, { 'shiplog-size': '1' }))).to.throw('the headers');
    expect(() => checkAnswer(operation, 202, answer({}))).to.throw('the responses');
  });

  /** Sends a request such as `GET /get/key`, and checks its answer. It also checks a request that succeeds. */
  async function call(status: number, line: string, options: CallOptions = {}): Promise<Message> {
    const [method, target] = line.split(' ') as [string, string];
    const { pathname, searchParams } = new URL(target, primary.url);
    const operation = operationOf(method, pathname);
    if (status < 400) checkRequest(operation, searchParams, requestOf(options));
    return checkedAnswer(operation, status, await send(method, target, options));
  }

  /** Makes the simplest valid call of an operation. */
  async function callPlainly(status: number, operation: Operation, options: CallOptions): Promise<void> {
    const { query, ...required } = REQUIRED[operation.route] ?? {};
    const target = operation.path.replace('{key}', 'k') + (query === undefined ? '' : `?${query}`);
    await call(status, `${operation.method} ${target}`, { ...required, ...options });
  }

  function checkedAnswer(operation: Operation, status: number, answer: Answer): Message {
    expect(answer.status, `${operation.route}: ${answer.body.slice(0, 300)}`).to.equal(status);
    const response = checkAnswer(operation, status, answer);
    checked.add(`${operation.route} ${response} ${mediaTypeOf(answer.headers) ?? 'none'}`);
    return answer;
  }

  async function send(method: string, target: string, options: CallOptions): Promise<Answer> {
    const { headers, body } = requestOf(options);
    const response = await fetch((options.node ?? primary).url + target, {
      method,
      headers,
      redirect: 'manual',
      ...(body !== '' && { body: Buffer.from(body, 'latin1') }),
    });
    return { status: response.status, headers: response.headers, body: await textWithFailure(response) };
  }

  /** Every route refuses an unknown `Expect` header, which `fetch` can't send. */
  async function sendWithExpect({ method, path }: Operation): Promise<Answer> {
    const answer = await primary.request(method, path, { headers: { expect: 'miracles' } });
    return { ...answer, headers: new Headers(answer.headers as Record<string, string>) };
  }

  async function tokenFile(name: string, admin: string): Promise<string> {
    const path = join(cluster.directory, name);
    const lines = `admin ${admin}\nreplication ${admin}r\nclient-write name=shop prefix=shop/ ${LIMITED}\n`;
    await writeFile(path, lines, { mode: 0o600 });
    return path;
  }
});

interface Answer extends Message {
  readonly status: number;
}

function operationOf(method: string, path: string): Operation {
  const route = `${method} ${/^\/\w+\//.exec(path)?.[0] ?? path}`;
  return OPERATIONS.find((operation) => operation.route === route)!;
}

/** Builds a request, whose body has one character for each byte. */
function requestOf({ token = ADMIN, headers: given, body, type }: CallOptions): Message {
  const headers = new Headers({ authorization: `Bearer ${token}`, ...given });
  if (body === undefined) return { headers, body: '' };
  const withBody = (usualType: string, text: string): Message => {
    headers.set('content-type', type ?? usualType);
    return { headers, body: text };
  };
  if (typeof body === 'string') return withBody('text/plain', body);
  if (Buffer.isBuffer(body)) return withBody('application/octet-stream', body.toString('latin1'));
  return withBody('application/json', JSON.stringify(body));
}

function positionIn(headers: Headers): string {
  return headers.get('shiplog-position')!;
}

/** Finds the names that lib/http reads from a query, except the one that only `/forget` reads. */
function parameterNamesInSource(): string[] {
  const reading =
    /(?:\b(?:query|asked|parameters)\.(?:get|has)\(|\.(?:flag|matching|durationMs)\(|\(query, )'(.+?)'/g;
  const read = globSync(join(import.meta.dirname, '../../../lib/http/**/*.ts'))
    .flatMap((file) => [...readFileSync(file, 'utf8').matchAll(reading)])
    .map(([, name]) => name!);
  expect(read).to.include.members(['dry-run', 'max_lag', 'skip', 'until']);
  return read.filter((name) => name !== 'node');
}
