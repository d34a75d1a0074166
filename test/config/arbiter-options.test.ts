import { expect } from 'chai';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import type { Variables } from '../../lib/env/variables.ts';
import { openConfiguredArbiter } from '../../lib/daemon/arbiter/configured-arbiter.ts';
import { composeConfig } from '../../lib/config/load.ts';
import type { Config } from '../../lib/config/schema.ts';
import { rejectionOf } from '../env/rejection.ts';
import { MemoryDisk } from '../support/memory-disk.ts';

function configOf(flags: Readonly<Record<string, unknown>>): Config {
  return composeConfig({ environment: {}, flags: { ackDefault: 'step', ...flags } }, undefined).values;
}

describe('the options of automatic failover', () => {
  it('come from flags, variables and the file', () => {
    const { values } = composeConfig(
      { environment: { SHIPLOG_ARBITER: 'file:///a' }, flags: { failoverAfterMs: '5s' } },
      '{"ackMinimum": 1}',
    );
    expect(values).to.include({ arbiter: 'file:///a', failoverAfterMs: 5_000 });
    expect(configOf({})).to.include({ arbiter: undefined, failoverAfterMs: 2_000 });
  });

  it('need an ack level of step or more, as the default or as the minimum', () => {
    const arbiter = 'file:///a';
    for (const level of ['step', '1', 'all']) {
      expect(configOf({ arbiter, ackDefault: level })).to.include({ arbiter });
      expect(configOf({ arbiter, ackDefault: 'local', ackMinimum: level })).to.include({ arbiter });
    }
    for (const ackDefault of ['local', 'memory']) {
      expect(() => configOf({ arbiter, ackDefault })).to.throw(
        /^--arbiter: .* get \w+: remove ackDefault, or set ackMinimum to step$/,
      );
    }
  });

  it('need the certificate and its key together', () => {
    expect(() => configOf({ arbiterCertFile: 'a.pem' })).to.throw('set arbiterKeyFile, too');
    expect(() => configOf({ arbiterKeyFile: 'a.key' })).to.throw('set arbiterCertFile, too');
  });

  const NORMAL_FORMS = {
    'file:///var//lib/my arbiter/': 'file:///var/lib/my%20arbiter',
    'file:///home/me@work/arbiter': 'file:///home/me@work/arbiter',
    'etcd://B:80,[::1],a,a:2379/team/shop/': 'etcd://[::1]:2379,a:2379,b:80/team/shop',
    'etcd+https://a:443/shop': 'etcd+https://a:443/shop',
    'kubernetes://default/shop/': 'kubernetes://default/shop',
    's3://bucket/shop?region=eu-west-1': 's3://bucket/shop?region=eu-west-1',
    's3://bucket/shop/?endpoint=http://a:9000/': 's3://bucket/shop?endpoint=http://a:9000&region=us-east-1',
    'https://Witness:443/shop': 'https://witness/shop',
  };
  for (const [url, normal] of Object.entries(NORMAL_FORMS)) {
    it(`take ${url} in its normal form`, () => {
      expect(configOf({ arbiter: url }).arbiter).to.equal(normal);
      expect(configOf({ arbiter: normal }).arbiter).to.equal(normal);
    });
  }

  const REFUSALS = {
    '/var/lib/arbiter': 'a URL that begins with file:///',
    'consul://a/shop': 'a URL that begins with file:///',
    'file://data/arbiter': 'an absolute path',
    'file:///100%': 'with % written as %25',
    'file:///a\r': 'without control characters',
    'etcd://a:2379': 'a key of letters',
    'etcd://a/../shop': 'a key of letters',
    'etcd://a,/shop': 'hosts with commas',
    'etcd://a:99999/shop': 'hosts with commas',
    'etcd://http://a:2379/shop': 'hosts with commas',
    'kubernetes://shop': 'kubernetes://NAMESPACE/LEASE',
    'kubernetes://default/Shop': 'lower-case letters',
    's3://bucket?region=eu-west-1': 'the key of an object',
    's3://bucket/shop': 'a region',
    'http://witness:4455': 'a Shiplog node and a key',
    'etcd://user:hunter2@a/shop': 'belong in arbiterCredentialsFile',
    's3://id:hunter2/hunter2@bucket/shop': 'belong in arbiterCredentialsFile',
    's3://bucket/shop?region=a&key=hunter2': 'no parameters but',
    'https://witness/shop?token=hunter2': 'a Shiplog node and a key',
    'https://witness/shop?password=hunter2@hunter2': 'belong in arbiterCredentialsFile',
    'user:hunter2@a/shop': 'a URL that begins with',
  };
  for (const [arbiter, expected] of Object.entries(REFUSALS)) {
    it(`refuse ${JSON.stringify(arbiter)}`, () => {
      expect(() => configOf({ arbiter }))
        .to.throw(expected)
        .with.property('message')
        .that.does.not.include('hunter2');
    });
  }
});

describe('the credentials of an arbiter', () => {
  const IN_POD = { KUBERNETES_SERVICE_HOST: '127.0.0.1' };
  const SERVICE_ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount';

  /** Opens the arbiter on a disk in memory that has these files, and returns the message of the refusal. */
  async function refusalOf(
    flags: Partial<Config>,
    variables: Variables,
    files: Readonly<Record<string, string>> = {},
  ): Promise<string> {
    const disk = new MemoryDisk({ seed: 1 });
    for (const [path, text] of Object.entries(files)) disk.place(path, Buffer.from(text));
    const environment = { ...createRealEnvironment(), disk };
    const error = await rejectionOf(openConfiguredArbiter(configOf(flags), environment, variables));
    expect(error).to.have.property('code', 'bad-config');
    expect(error.message).not.to.include('hunter2');
    return error.message;
  }

  it('stop the start if the user of etcd has no password, or its certificate no key', async () => {
    const arbiter = 'etcd://127.0.0.1/shop';
    expect(await refusalOf({ arbiter }, { ETCDCTL_USER: 'hunter2' })).to.include('ETCDCTL_PASSWORD');
    expect(await refusalOf({ arbiter }, { ETCDCTL_CERT: '/a.pem' })).to.include('ETCDCTL_KEY');
    const fromFile = await refusalOf(
      { arbiter, arbiterCredentialsFile: '/user' },
      {},
      { '/user': 'hunter2' },
    );
    expect(fromFile).to.include('/user has no user of etcd');
  });

  it("come from the pod's service account for Kubernetes", async () => {
    const arbiter = 'kubernetes://default/shop';
    expect(await refusalOf({ arbiter }, {})).to.include('KUBERNETES_SERVICE_HOST');
    expect(await refusalOf({ arbiter }, IN_POD)).to.include(`${SERVICE_ACCOUNT}/token can't be read`);
    const withToken = await refusalOf({ arbiter }, IN_POD, { [`${SERVICE_ACCOUNT}/token`]: 'hunter2' });
    expect(withToken).to.include(`${SERVICE_ACCOUNT}/ca.crt can't be read`);
  });

  it("stop the start if a witness's file has several tokens", async () => {
    const flags = { arbiter: 'http://127.0.0.1/shop', arbiterCredentialsFile: '/tokens' };
    const message = await refusalOf(flags, {}, { '/tokens': 'admin hunter2\nmonitor hunter2\n' });
    expect(message).to.include('/tokens has no single token');
  });

  it('stop the start if there are none for S3', async () => {
    const message = await refusalOf({ arbiter: 's3://bucket/shop?endpoint=http://127.0.0.1' }, {});
    expect(message).to.include('there are no credentials for S3');
  });
});
