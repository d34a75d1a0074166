/** Buckets that misbehave. bucket-object-store.long.test.ts has a real one. */
import { expect } from 'chai';
import { BucketObjectStore } from '../../../lib/archive/stores/bucket-object-store.ts';
import {
  TransportError,
  type TransportHandler,
  type TransportRequest,
  bodyOf,
  queryOf,
} from '../../../lib/env/network/transport.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { NO_ABORT, namesIn } from './object-store-suite.ts';

const URL_OF_STORE = 's3://bucket/shop?endpoint=http://store.test&region=us-east-1';

function answer(status: number, body = ''): TransportHandler {
  return async () => ({ status, headers: { etag: '"1"' }, body: bodyOf(Buffer.from(body)) });
}

function refusal(status: number, code: string): TransportHandler {
  return answer(status, `<Error><Code>${code}</Code><Message>no</Message></Error>`);
}

function page(keys: readonly string[], token?: string): TransportHandler {
  const contents = keys.map((key) => `<Contents><Key>${key}</Key><Size>1</Size></Contents>`);
  const ending =
    token === undefined
      ? '<IsTruncated>false</IsTruncated>'
      : `<IsTruncated>true</IsTruncated><NextContinuationToken>${token}</NextContinuationToken>`;
  return answer(200, `<ListBucketResult>${contents.join('')}${ending}</ListBucketResult>`);
}

describe('an archive in an odd bucket', () => {
  let clock: FakeClock;
  let requests: TransportRequest[];

  beforeEach(() => {
    clock = new FakeClock();
    requests = [];
  });

  /** Each request gets the next answer, and the last answer repeats. The key's id counts the requests. */
  function storeWith(...answers: readonly TransportHandler[]): BucketObjectStore {
    return new BucketObjectStore({
      clock,
      location: { bucket: 'bucket', path: 'shop', endpoint: 'http://store.test', region: 'us-east-1' },
      credentials: async () => ({
        accessKeyId: `id-${requests.length}`,
        secretAccessKey: 'secret',
        sessionToken: undefined,
      }),
      transport: {
        request: (_, request) => (answers[requests.push(request) - 1] ?? answers.at(-1)!)(request),
        close: async () => {},
      },
    });
  }

  it('follows the tokens of a listing, also past an empty page, and leaves out foreign keys', async () => {
    const store = storeWith(
      page(['shop/b', 'shop/folder/', 'shop/a &amp; b'], '1/+=&amp;&#39;&#x41;'),
      page([], 'second'),
      page(['shop/a']),
    );
    expect(await namesIn(store)).to.deep.equal(['a', 'b']);
    expect(requests[1]!.target).to.equal(
      "/bucket?continuation-token=1%2F%2B%3D%26'A&list-type=2&prefix=shop%2F",
    );
    expect(queryOf(requests[2]!.target).get('continuation-token')).to.equal('second');
  });

  it('blames the object, not the store, if it is in cold storage', async () => {
    const error = await rejectionOf(storeWith(refusal(403, 'InvalidObjectState')).get('a', NO_ABORT));
    expect(error).to.deep.include({ code: 'archive-damaged', extra: { object: 'a' } });
  });

  it('tells from one page whether it looks empty', async () => {
    const store = storeWith(page([]), page(['shop/a']), page([], 'next'));
    for (const isEmpty of [true, false, false]) expect(await store.looksEmpty(NO_ABORT)).to.equal(isEmpty);
  });

  const BAD_LISTINGS: Readonly<Record<string, readonly [TransportHandler, string]>> = {
    'is a web page': [answer(200, '<html></html>'), 'not a complete listing'],
    'is cut short': [answer(200, '<ListBucketResult><Contents>'), 'not a complete listing'],
    'lacks the token for its rest': [page(['shop/a'], ''), 'without a token'],
    'never ends': [page(['shop/a'], 'same'), 'repeats a page'],
    'lacks a key': [page(['']), 'without a key'],
    'ignores the prefix': [page(['other/a']), 'ignores the prefix'],
  };
  for (const [problem, [handler, expected]] of Object.entries(BAD_LISTINGS)) {
    it(`refuses a listing that ${problem}`, async () => {
      const { message } = await rejectionOf(namesIn(storeWith(handler)));
      expect(message).to.include(`can not list ${URL_OF_STORE}: `).and.to.include(expected);
    });
  }

  it('repeats a request after a passing failure, each time with the current credentials', async () => {
    const reset = () => Promise.reject(new TransportError('reset', { mayHaveArrived: true }));
    const store = storeWith(refusal(503, 'SlowDown'), reset, answer(200));
    await clock.until(store.put('a', Buffer.from('body'), NO_ABORT));
    const keyIds = requests.map(({ headers }) => /Credential=([\w-]+)/.exec(headers['authorization']!)![1]);
    expect(keyIds).to.deep.equal(['id-0', 'id-1', 'id-2']);
    expect(clock.timerCount).to.equal(0);
  });

  it('gives up after four attempts, and names the object', async () => {
    const store = storeWith(refusal(500, 'InternalError'));
    const { message } = await clock.until(rejectionOf(store.get('log/a', NO_ABORT)));
    expect(message).to.include(`can not read log/a from ${URL_OF_STORE}: `).and.to.include('InternalError');
    expect(requests).to.have.length(4);
  });

  it('does not repeat a refusal, or take any 404 for a missing object', async () => {
    const store = storeWith(refusal(403, 'AccessDenied'), answer(404, 'Not Found'));
    expect((await rejectionOf(store.get('a', NO_ABORT))).message).to.include('403 AccessDenied');
    expect((await rejectionOf(store.get('a', NO_ABORT))).message).to.include('status 404');
    expect(requests).to.have.length(2);
  });

  it('accepts a 404 for the delete of a missing object', async () => {
    await storeWith(refusal(404, 'NoSuchKey')).delete('a', NO_ABORT);
    expect(requests).to.have.length(1);
  });

  it('gives up on a store that is silent', async () => {
    const store = storeWith(async (request) => {
      await sleep(clock, 500_000, request.signal);
      return answer(200)(request);
    });
    const { message } = await clock.until(rejectionOf(store.get('a', NO_ABORT)));
    expect(message).to.include('no answer for 30 s');
  });

  it('waits for a slow download, as long as bytes arrive', async () => {
    async function* drip(signal: AbortSignal | undefined): AsyncGenerator<Uint8Array> {
      for (const letter of 'slow') {
        await sleep(clock, 20_000, signal);
        yield Buffer.from(letter);
      }
    }
    const store = storeWith(async ({ signal }) => ({
      status: 200,
      headers: { etag: '1' },
      body: drip(signal),
    }));
    expect(String(await clock.until(store.get('a', NO_ABORT)))).to.equal('slow');
  });
});
