/** Stores that misbehave, and servers of the wrong kind. One small HTTP server plays them all. */
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { type IncomingHttpHeaders, createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { type Arbiter, UnfitArbiterError } from '../../lib/arbiter/arbiter.ts';
import { rejectionOf } from '../env/rejection.ts';
import { NO_ABORT, closingAfterEach, openWith, swap } from './arbiter-suite.ts';

interface Answer {
  readonly status: number;
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Returns the status for a PUT, given the ETag of the present object without its quotes. */
type PutRule = (headers: IncomingHttpHeaders, etag: string | undefined) => number;

const KEYS = {
  AWS_ACCESS_KEY_ID: 'the-id',
  AWS_SECRET_ACCESS_KEY: 'the-key',
  AWS_SESSION_TOKEN: 'the-token',
};

const enforcing: PutRule = ({ 'if-match': expected }, etag) => {
  const holds = expected === undefined ? etag === undefined : expected === `"${etag}"`;
  return holds ? 200 : 412;
};

describe('an arbiter on an odd store', () => {
  const closing = closingAfterEach();
  let answer: (method: string, path: string, headers: IncomingHttpHeaders, body: string) => Answer;
  let address: string;
  const server = createServer((request, response) => {
    void text(request).then((sent) => {
      const { status, headers, body } = answer(request.method!, request.url!, request.headers, sent);
      response.writeHead(status, headers).end(body);
    });
  });

  before(async () => {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  after(() => once(server.close(), 'close'));

  function openBucket(rule: PutRule): Promise<Arbiter> {
    const objects = new Map<string, string>();
    answer = (method, path, headers, body) => {
      const stored = objects.get(path);
      const etag = stored === undefined ? undefined : hash('md5', stored);
      if (method === 'GET') {
        if (stored === undefined) return { status: 404, body: '<Error><Code>NoSuchKey</Code></Error>' };
        return { status: 200, body: stored, headers: { etag: `"${etag}"` } };
      }
      const status = rule(headers, etag);
      if (status === 200) objects.set(path, body);
      return { status };
    };
    return closing(openWith({ arbiter: `s3://bucket/shop?endpoint=http://${address}` }, KEYS));
  }

  const UNFIT: Readonly<Record<string, readonly [PutRule, string]>> = {
    'ignores all conditions': [() => 200, 'ignores the condition'],
    'ignores If-Match': [
      (headers, etag) => ('if-match' in headers ? 200 : enforcing(headers, etag)),
      'outdated',
    ],
    'ignores If-None-Match': [
      (headers, etag) => ('if-match' in headers ? enforcing(headers, etag) : 200),
      'expected none',
    ],
    'does not implement conditions': [() => 501, 'does not support conditional writes'],
    'refuses every If-Match': [(headers) => ('if-match' in headers ? 412 : 200), 'whose condition held'],
  };
  for (const [name, [rule, reason]] of Object.entries(UNFIT)) {
    it(`refuses a bucket that ${name}`, async () => {
      const arbiter = await openBucket(rule);
      const error = await rejectionOf(arbiter.verify(NO_ABORT));
      expect(error).to.be.instanceOf(UnfitArbiterError);
      expect(error.message).to.include(reason);
      expect(await arbiter.read(NO_ABORT)).to.equal(null);
    });
  }

  it('sends the ETag without quotes to a bucket that wants it so', async () => {
    const arbiter = await openBucket(({ 'if-match': expected }, etag) => (expected === etag ? 200 : 412));
    await arbiter.verify(NO_ABORT);
    await swap(arbiter, await swap(arbiter, null, 'first'), 'second');
    expect(await arbiter.read(NO_ABORT)).to.include({ text: 'second' });
  });

  it('repeats a write after 409, a few times, and never calls that a conflict', async () => {
    let refusalsLeft = 1;
    const arbiter = await openBucket((headers, etag) =>
      refusalsLeft-- > 0 ? 409 : enforcing(headers, etag),
    );
    const version = await swap(arbiter, null, 'first');
    refusalsLeft = Infinity;
    expect((await rejectionOf(arbiter.compareAndSwap(version, 'second', NO_ABORT))).message).to.include(
      '409',
    );
  });

  it('keeps credentials that a bucket repeats out of its message', async () => {
    const arbiter = await openBucket(enforcing);
    const message = '<Message>the-id\nor the-token is bad</Message>';
    answer = () => ({ status: 400, body: `<Error><Code>InvalidToken</Code>${message}</Error>` });
    expect((await rejectionOf(arbiter.read(NO_ABORT))).message).to.match(
      /InvalidToken: \*\*\* or \*\*\* is bad$/,
    );
  });

  it('does not send a write to a second endpoint of etcd after the first has failed', async () => {
    const paths: string[] = [];
    answer = (_method, path) => {
      paths.push(path);
      return path.endsWith('range') ? { status: 200, body: '{"header":{"revision":"1"}}' } : { status: 503 };
    };
    const arbiter = await closing(
      openWith({ arbiter: `etcd://${address},${address.replace('127.0.0.1', 'localhost')}/shop` }),
    );
    await rejectionOf(arbiter.compareAndSwap(null, 'first', NO_ABORT));
    expect(paths.filter((path) => path.endsWith('txn'))).to.have.length(1);
  });

  for (const status of [200, 404]) {
    it(`does not take a web server's ${status} for a missing text`, async () => {
      answer = () => ({ status, body: '{}' });
      const reasons = {
        [`etcd://${address}/shop`]: 'does not answer like etcd',
        [`http://${address}/shop`]: 'does not answer like a Shiplog node',
        [`s3://bucket/shop?endpoint=http://${address}`]: 'S3',
      };
      for (const [url, reason] of Object.entries(reasons)) {
        const arbiter = await closing(openWith({ arbiter: url }, KEYS));
        expect((await rejectionOf(arbiter.read(NO_ABORT))).message).to.include(reason);
      }
    });
  }
});
