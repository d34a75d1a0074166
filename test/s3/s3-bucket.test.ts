/** The way from a URL to a signed request, with a store in memory. */
import { expect } from 'chai';
import { BucketStore } from '../../lib/arbiter/stores/bucket-store.ts';
import { type Transport, bodyOf } from '../../lib/env/network/transport.ts';
import type { Variables } from '../../lib/env/variables.ts';
import { openBucketAccess } from '../../lib/s3/bucket-access.ts';
import { S3Bucket } from '../../lib/s3/s3-bucket.ts';
import { type S3Location, parseS3Url } from '../../lib/s3/s3-location.ts';
import { signedHeaders } from '../../lib/s3/s3-signature.ts';
import { NO_ABORT } from '../archive/stores/object-store-suite.ts';
import { rejectionOf } from '../env/rejection.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { MemoryDisk } from '../support/memory-disk.ts';

const REFUSAL = '<Error><Code>SignatureDoesNotMatch</Code></Error>';

describe('a bucket', () => {
  let clock: FakeClock;
  let urls: string[];
  let store: { secret: string; aheadMs: number; writableFromMs: number };

  beforeEach(() => {
    clock = new FakeClock();
    urls = [];
    store = { secret: 'one', aheadMs: 0, writableFromMs: 0 };
  });

  /** The store takes a read only if it is signed with the store's secret and time. */
  const transport: Transport = {
    request: async (origin, { method, target, headers }) => {
      urls.push(origin + target);
      const wallMs = clock.wallMs() + store.aheadMs;
      const credentials = { accessKeyId: 'id', secretAccessKey: store.secret, sessionToken: undefined };
      const { authorization } = signedHeaders(
        { method, target, headers: { host: new URL(origin).host } },
        { credentials, region: 'us-east-1', wallMs },
      );
      const readStatus = headers['authorization'] === authorization ? 200 : 403;
      const writeStatus = wallMs < store.writableFromMs ? 429 : 200;
      return {
        status: method === 'PUT' ? writeStatus : readStatus,
        headers: { etag: '"1"', date: new Date(wallMs).toUTCString() },
        body: bodyOf(Buffer.from(readStatus === 403 ? REFUSAL : '')),
      };
    },
    close: async () => {},
  };

  async function open(query = 'endpoint=https://store.test', variables: Variables = {}): Promise<S3Bucket> {
    const disk = new MemoryDisk({ seed: 1 });
    disk.place('/key', Buffer.from('aws_access_key_id = id\naws_secret_access_key = one #two ;three\r\n'));
    const location = parseS3Url(`s3://bucket/?${query}`) as S3Location;
    const environment = { clock, disk, transport };
    return new S3Bucket(
      await openBucketAccess(location, { environment, variables, credentialsFile: '/key' }),
    );
  }

  for (const [query, url] of Object.entries({
    'region=us-east-1': 'https://s3.us-east-1.amazonaws.com/bucket/k',
    'region=us-east-1&addressing=virtual': 'https://bucket.s3.us-east-1.amazonaws.com/k',
    'endpoint=env': 'https://variable.test:9000/bucket/k',
    'endpoint=env&addressing=virtual': 'https://bucket.variable.test:9000/k',
  })) {
    it(`is at ${url} with ${query} and AWS_ENDPOINT_URL`, async () => {
      await (await open(query, { AWS_ENDPOINT_URL: 'https://variable.test:9000' })).get('k', NO_ABORT);
      expect(urls).to.deep.equal([url]);
    });
  }

  it('refuses parameters that can not work', async () => {
    expect(parseS3Url('s3://bucket?region=a&credentials=iam')).to.equal(
      'credentials=key or credentials=role',
    );
    expect(parseS3Url('s3://bucket?endpoint=http://127.0.0.1&addressing=virtual')).to.include('DNS name');
    expect((await rejectionOf(open('endpoint=env'))).message).to.include('AWS_ENDPOINT_URL');
  });

  for (const [lesson, change] of Object.entries({
    'that the clock is ahead': { aheadMs: -1_200_000 },
    'that the clock is behind': { aheadMs: 1_200_000 },
  })) {
    it(`learns from one refusal ${lesson}, and when that ends`, async () => {
      const bucket = await open();
      for (store of [{ ...store, ...change }, store]) {
        await bucket.get('k', NO_ABORT);
        await bucket.get('k', NO_ABORT);
        expect(urls.splice(0)).to.have.length(3);
      }
    });
  }

  it('says how to write a secret that seems to end in a comment', async () => {
    store.secret = 'one #two ;three';
    const { message } = await rejectionOf((await open()).get('k', NO_ABORT));
    expect(message).to.include('403 SignatureDoesNotMatch').and.include('needs quotation marks');
    expect(urls).to.have.length(1);
  });

  it('waits as an arbiter until a key can be written again, but not for ever', async () => {
    const entries = new BucketStore(await open(), clock);
    store.writableFromMs = clock.wallMs() + 1_000;
    expect(await clock.until(entries.put('k', 'text', null, NO_ABORT))).to.equal(true);
    store.writableFromMs = Infinity;
    expect(await clock.until(rejectionOf(entries.put('k', 'text', null, NO_ABORT)))).to.include({
      status: 429,
    });
  });
});
