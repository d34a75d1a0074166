/**
 * Writes that a replica passes on over its lasting connection are answered as those that come in requests of
 * their own.
 */
import { expect } from 'chai';

import type { AccessToken } from '../../../lib/protocol/access-token.ts';
import { KIB } from '../../../lib/base/limits.ts';
import type { Position } from '../../../lib/protocol/position.ts';
import { BearerTransport } from '../../../lib/env/network/bearer-transport.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import { RealTransport } from '../../../lib/env/network/real-transport.ts';
import { type Transport, bodyOf, readBody } from '../../../lib/env/network/transport.ts';
import { DATA_HEADERS, writtenAnswer } from '../../../lib/http/answer/data-answer.ts';
import type { ForwardedResponse, ForwardedWrite } from '../../../lib/cluster/forwarding/forwarded-write.ts';
import { WriteChannel } from '../../../lib/cluster/forwarding/write-channel.ts';
import { settled, until } from '../../support/until.ts';
import { TestServer } from '../test-server.ts';

const TOKENS: readonly AccessToken[] = (['client-read', 'client-write', 'replication'] as const).map(
  (scope) => ({ scope, secret: `${scope}-`.padEnd(43, 'x') }),
);
const [READER, WRITER, NODE] = TOKENS.map(({ secret }) => secret) as [string, string, string];
const MAY_WRITE = { authorization: `Bearer ${WRITER}`, 'content-type': 'text/plain' };

function set(
  target: string,
  body: string | Buffer = 'value',
  headers: Record<string, string> = {},
  method = 'POST',
): ForwardedWrite {
  return { method, target: `/set/${target}`, headers: { ...MAY_WRITE, ...headers }, body: Buffer.from(body) };
}

function del(target: string, headers: Record<string, string> = {}): ForwardedWrite {
  return { method: 'DELETE', target: `/del/${target}`, headers: { ...MAY_WRITE, ...headers } };
}

function batch(body: object, query = ''): ForwardedWrite {
  return {
    method: 'POST',
    target: `/batch${query}`,
    headers: { ...MAY_WRITE, 'content-type': 'application/json' },
    body: Buffer.from(JSON.stringify(body)),
  };
}

/** One after another, each on what those before it have left. */
const WRITES: readonly ForwardedWrite[] = [
  set('a'),
  set('a', 'other', {}, 'PUT'),
  set('a%2Fb%20c', 'Grüße'),
  set('a?ack=1'),
  set('a?ack=memory'),
  set('a?ack=all&timeout=2s'),
  set('json', '"a\\u0000b"', { 'content-type': 'application/json' }),
  set('form', 'value=a+b', { 'content-type': 'application/x-www-form-urlencoded' }),
  set('a', 'v', { 'if-match': '*' }),
  set('a', 'v', { 'if-match': '"1.c04d-1"' }),
  set('new', 'v', { 'if-match': '"1.c04d-1"' }),
  set('a', 'v', { 'if-none-match': '*' }),
  set('a', 'v', { 'if-match': 'no etag' }),
  set('a?min=1.c04d-42'),
  set('a?min=1.c04d-9999'),
  set('a?'),
  set('a?color=red'),
  set('%zz'),
  set(''),
  set('json', '{}', { 'content-type': 'application/json' }),
  set('a', Buffer.from([0xff])),
  set('a', 'v', { 'content-type': 'multipart/form-data' }),
  set('a', 'v', { authorization: `Bearer ${READER}` }),
  set('a', 'v', { authorization: 'Bearer unknown' }),
  del('new'),
  del('new', { 'if-match': '*' }),
  del('a', { 'if-match': '"1.c04d-1"' }),
  del('a'),
  batch({ operations: [{ set: 'x', value: '1' }, { del: 'nothing' }] }),
  batch({ operations: [{ set: 'x', value: '1' }] }, '?ack=memory'),
  batch({ operations: [{ set: 'x', value: '2', ifAbsent: true }] }),
  batch({ operations: [] }),
  batch({}, '?ack=none'),
];

/** What a client gets where the primary has only said where its put stands. */
function answerToPut(position: Position): ForwardedResponse {
  const { status, headers, body } = writtenAnswer({ position, ack: 'local' }, true, position);
  return {
    status,
    headers: Object.fromEntries(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value])),
    body: body.bytes.subarray(body.start, body.end),
  };
}

/** What a replica makes of an answer. */
function shown({ status, headers, body }: ForwardedResponse): object {
  const { connection, date, 'keep-alive': keepAlive, 'content-length': length, ...rest } = headers;
  void [connection, date, keepAlive, length];
  const own = Object.fromEntries(
    Object.entries(DATA_HEADERS).map(([name, value]) => [name.toLowerCase(), value]),
  );
  return { status, headers: { ...own, ...rest }, body: Buffer.from(body).toString() };
}

describe('a write that comes over the lasting connection of a replica', () => {
  const clock = new RealClock();
  let server: TestServer;
  let transport: Transport;
  let channel: WriteChannel;

  beforeEach(async () => {
    server = await TestServer.start({ tokens: TOKENS, node: { replicaCount: 1 } });
    server.stubs.whenMissing();
    server.stubs.serve(() => Promise.resolve({ status: 200, headers: {}, body: bodyOf() }));
    transport = new RealTransport({ clock });
    channel = new WriteChannel({
      transport: new BearerTransport(transport, () => [NODE]),
      clock,
      primaryUrl: server.url,
      nodeId: 'f'.repeat(32),
      clusterId: server.node.clusterId!,
    });
    await until(() => channel.isOpen);
  });
  afterEach(async () => {
    channel.close(new Error('the test is over'));
    await transport.close();
    await server.stop();
  });

  function pass(write: ForwardedWrite): Promise<ForwardedResponse> {
    return new Promise(
      (resolve, reject) =>
        void channel.send(write, 5_000, {
          onPut: (position) => resolve(answerToPut(position)),
          onAnswer: resolve,
          onLost: reject,
        }),
    );
  }

  it('is answered as in a request of its own', async () => {
    const other = await TestServer.start({ tokens: TOKENS, node: { replicaCount: 1 } });
    other.stubs.whenMissing();
    for (const write of WRITES) {
      const { method, target, headers, body } = write;
      const response = await transport.request(other.url, {
        method,
        target,
        headers: { ...headers, 'shiplog-forwarded': 'f'.repeat(32) },
        ...(body !== undefined && { body }),
      });
      const alone = {
        status: response.status,
        headers: response.headers,
        body: await readBody(response.body, 64 * KIB),
      };
      expect(shown(await pass(write)), `${method} ${target}`).to.deep.equal(shown(alone));
    }
    const rowsOf = ({ node }: TestServer): Promise<unknown> =>
      node.reads.listKeys({ limit: 100, detail: 'value' });
    expect(await rowsOf(server)).to.deep.equal(await rowsOf(other));
    await other.stop();
  });

  it('is refused if this node is not the primary, or if it is not a write', async () => {
    server.stubs.route({ kind: 'forward', primaryUrl: 'http://other' });
    expect(await pass(set('a'))).to.have.property('status', 503);
    server.stubs.route({ kind: 'local' });
    for (const target of ['/promote', '/forget', '/import', '/peer/state', '/get/a', 'no path']) {
      expect(
        (
          await pass({
            method: 'POST',
            target,
            headers: { authorization: `Bearer ${WRITER}` },
            body: Buffer.from('x'),
          })
        ).status,
        target,
      ).to.be.oneOf([400, 403, 404]);
    }
    expect(await server.memory.keys()).to.deep.equal([]);
  });

  it('is not executed if the replica gave up while it waited for a position', async () => {
    server.stubs.whenMissing(() => new Promise((resolve) => setTimeout(resolve, 50)));
    const answer = await new Promise<ForwardedResponse>(
      (resolve, reject) =>
        void channel.send(set('a?min=1.c04d-9999'), 1, {
          onPut: (position) => resolve(answerToPut(position)),
          onAnswer: resolve,
          onLost: reject,
        }),
    );
    expect([answer.status, await server.memory.keys()]).to.deep.equal([504, []]);
  });

  it('is judged by the tokens that there are when it comes', async () => {
    expect((await pass(set('a'))).status).to.equal(200);
    server.useTokens(TOKENS.filter(({ scope }) => scope !== 'client-write'));
    expect((await pass(set('a'))).status).to.equal(401);
  });

  it('is answered before the node stops, and later ones are known not to be executed', async () => {
    let finish: (() => void) | undefined;
    server.stubs.beforeWrite(() => new Promise<void>((resolve) => (finish = resolve)));
    const underWay = pass(set('a'));
    await until(() => finish !== undefined);
    const stopping = server.stop();
    await settled();
    const late = pass(set('b')).then(
      () => undefined,
      (error: unknown) => error,
    );
    finish!();
    expect((await underWay).status).to.equal(200);
    expect(await late).to.have.property('mayHaveArrived', false);
    await stopping;
    expect(await server.memory.keys()).to.deep.equal(['a']);
  });
});
