/** AWS's providers against one mock on loopback, which also plays the bucket. */
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { type IncomingMessage, createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import type { Arbiter } from '../../lib/arbiter/arbiter.ts';
import type { Variables } from '../../lib/env/variables.ts';
import { NO_ABORT, closingAfterEach, openWith } from '../arbiter/arbiter-suite.ts';
import { rejectionOf } from '../env/rejection.ts';

const ROLES_PATH = '/latest/meta-data/iam/security-credentials/';
const Expiration = '2100-01-01T00:00:00Z';
const STS_ANSWER = `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
  <AccessKeyId>web-identity</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>
  <SessionToken>session</SessionToken><Expiration>${Expiration}</Expiration>
</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`;
const REFUSAL =
  '<ErrorResponse><Error><Code>AccessDenied</Code><Message>no trust</Message></Error></ErrorResponse>';

/** Returns undefined for a request without the right token. An object of the bucket says who has read it. */
function answerTo({ url, headers }: IncomingMessage, body: string): string | undefined {
  const keyOf = (AccessKeyId: string): string =>
    JSON.stringify({ AccessKeyId, SecretAccessKey: 'secret', Token: 'session', Expiration });
  if (url === '/latest/api/token') return 'imds-token';
  if (headers['x-aws-ec2-metadata-token'] === 'imds-token') return url === ROLES_PATH ? 'shop' : keyOf('EC2');
  if (url === '/task') return keyOf('ECS');
  if (url === '/pod' && headers.authorization === 'pod-token') return keyOf('Pod-Identity');
  if (body.includes('WebIdentityToken=pod-token')) return STS_ANSWER;
  if (headers['x-amz-security-token'] !== 'session') return undefined;
  return /Credential=([^/]+)/.exec(headers.authorization!)![1];
}

describe('a bucket with credentials=role', () => {
  const closing = closingAfterEach();
  const realVariables = process.env;
  let origin: string;
  let directory: string;
  let paths: string[];
  const server = createServer((request, response) => {
    paths.push(request.url!);
    void text(request).then((body) => {
      const answer = answerTo(request, body);
      response.writeHead(answer === undefined ? 403 : 200, { etag: '"1"' }).end(answer ?? REFUSAL);
    });
  });

  before(async () => {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    // These stay set, so that a provider which outlives its test finds no real address either.
    realVariables['AWS_EC2_METADATA_SERVICE_ENDPOINT'] = origin;
    realVariables['AWS_ENDPOINT_URL_STS'] = origin;
    directory = await mkdtemp(`${tmpdir()}/shiplog-role-`);
  });
  beforeEach(async () => {
    paths = [];
    await writeFile(`${directory}/token`, 'pod-token');
  });
  afterEach(() => (process.env = realVariables));
  after(() => Promise.all([once(server.close(), 'close'), rm(directory, { recursive: true })]));

  /** The providers read `process.env`. In its replacement, every address that they know leads to the mock. */
  function open(variables: Variables): Promise<Arbiter> {
    process.env = {
      HOME: directory,
      AWS_EC2_METADATA_SERVICE_ENDPOINT: origin,
      AWS_ENDPOINT_URL: origin,
      AWS_ENDPOINT_URL_STS: origin,
      AWS_ACCESS_KEY_ID: 'forgotten',
      AWS_SECRET_ACCESS_KEY: 'forgotten',
      ...variables,
    };
    return closing(
      openWith({ arbiter: `s3://bucket/shop?endpoint=${origin}&credentials=role` }, process.env),
    );
  }

  const ROLES = {
    EC2: () => ({}),
    ECS: () => ({ AWS_CONTAINER_CREDENTIALS_FULL_URI: `${origin}/task` }),
    'Pod-Identity': () => ({
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `${origin}/pod`,
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: `${directory}/token`,
    }),
    'web-identity': () => ({
      AWS_WEB_IDENTITY_TOKEN_FILE: `${directory}/token`,
      AWS_ROLE_ARN: 'arn:aws:iam::000000000000:role/shop',
    }),
  };
  for (const [role, variables] of Object.entries(ROLES)) {
    it(`signs with the key of ${role}, which it fetches at the first request`, async () => {
      const arbiter = await open(variables());
      expect(paths).to.deep.equal([]);
      expect(await arbiter.read(NO_ABORT)).to.include({ text: role });
    });
  }

  for (const [role, cause] of [
    ['web-identity', 'no trust'],
    ['Pod-Identity', '403'],
  ] as const) {
    it(`names a refusal of ${role}, tries no other role, and recovers with a new token`, async () => {
      await writeFile(`${directory}/token`, 'outdated');
      const arbiter = await open(ROLES[role]());
      const { message } = await rejectionOf(arbiter.read(NO_ABORT));
      expect(message).to.include('gives no key for a role').and.to.include(cause);
      expect(paths).to.have.length(1);
      await writeFile(`${directory}/token`, 'pod-token');
      expect(await arbiter.read(NO_ABORT)).to.include({ text: role });
    });
  }

  for (const [role, name] of [
    ['Pod-Identity', 'AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE'],
    ['web-identity', 'AWS_WEB_IDENTITY_TOKEN_FILE'],
  ] as const) {
    it(`does not print a token that ${name} has in place of a path`, async () => {
      const arbiter = await open({ ...ROLES[role](), [name]: 'eyJhbGci.c0ffee.c2lnbg' });
      expect((await rejectionOf(arbiter.read(NO_ABORT))).message)
        .to.include(name)
        .and.not.include('c0ffee');
    });
  }

  it('is the same arbiter as with a key, so that nodes can change one at a time', async () => {
    expect((await open({})).url).to.equal(`s3://bucket/shop?endpoint=${origin}&region=us-east-1`);
  });

  for (const name of ['AWS_EC2_METADATA_DISABLED', 'AWS_WEB_IDENTITY_TOKEN_FILE']) {
    it(`is refused at the start with only ${name}`, async () => {
      const error = await rejectionOf(open({ [name]: 'true' }));
      expect(error).to.include({ code: 'bad-config' });
      expect(error.message).to.include(name);
    });
  }
});
