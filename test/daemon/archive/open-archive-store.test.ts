import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { type Server, createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';
import type { Variables } from '../../../lib/env/variables.ts';
import { openArchiveStore } from '../../../lib/daemon/archive/open-archive-store.ts';
import { namesIn } from '../../archive/stores/object-store-suite.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { requires } from '../../support/requires.ts';
import { TestCa } from '../../support/test-ca.ts';

const KEYS = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'key' };
const LISTING = '<ListBucketResult><Contents><Key>a</Key><Size>1</Size></Contents></ListBucketResult>';

describe("a command's setting for the archive's key file", () => {
  it('must not be empty, because the command would then trust plain objects', async () => {
    const environment = createRealEnvironment();
    for (const setting of [{ variables: { SHIPLOG_ARCHIVE_KEY_FILE: '' } }, { variables: {}, keyFile: '' }]) {
      const refusal = await rejectionOf(openArchiveStore('file:///backup', { environment, ...setting }));
      expect(refusal.message).to.include('is empty');
    }
  });
});

describe('an archive in a bucket with a private CA', () => {
  let directory: string;
  let ca: TestCa;
  let server: Server;

  before(async function () {
    requires(this, 'openssl');
    directory = await mkdtemp(join(tmpdir(), 'shiplog-bucket-ca-'));
    ca = new TestCa(directory);
    const { certFile, keyFile } = ca.issue('bucket');
    const identity = { cert: await readFile(certFile), key: await readFile(keyFile) };
    server = createServer(identity, (_, response) => response.end(LISTING));
    await once(server.listen(0, '127.0.0.1'), 'listening');
  });
  after(async () => {
    if (server === undefined) return;
    await once(server.close(), 'close');
    await rm(directory, { recursive: true });
  });

  async function listWith(variables: Variables): Promise<string[]> {
    const url = `s3://bucket?endpoint=https://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const opened = await openArchiveStore(url, { environment: createRealEnvironment(), variables });
    try {
      return await namesIn(opened.store);
    } finally {
      await opened.close();
    }
  }

  it('is trusted with the CA in AWS_CA_BUNDLE', async () => {
    expect(await listWith({ ...KEYS, AWS_CA_BUNDLE: ca.certFile })).to.deep.equal(['a']);
  });

  it('is refused without it, and the message names that variable', async () => {
    const { message } = await rejectionOf(listWith(KEYS));
    expect(message).to.include('no trusted CA').and.to.include('AWS_CA_BUNDLE');
  });
});
