import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { NO_TLS, type TlsCredentials } from '../../lib/env/network/tls-credentials.ts';
import { CertificateCheck } from '../../lib/daemon/certificate-check.ts';
import { TestCa, identityIn } from '../support/test-ca.ts';
import { requires } from '../support/requires.ts';

const DAY_MS = 86_400_000;
const FILES = { certFile: 'node.pem', keyFile: 'node.key', caFile: 'ca.pem', clientCaFile: undefined };

describe('the check of certificates', () => {
  let directory: string;
  let ca: TestCa;
  let credentials: TlsCredentials;
  before(async function () {
    requires(this, 'openssl');
    directory = await mkdtemp(join(tmpdir(), 'shiplog-certificates-'));
    ca = new TestCa(directory);
  });
  after(async () => {
    if (directory === undefined) return;
    await rm(directory, { recursive: true });
  });

  const lasting = (days: number) => identityIn(ca.issue('node', { days }));
  function checkAfter(days: number): CertificateCheck {
    const check = new CertificateCheck({ wallMs: () => Date.now() + days * DAY_MS }, 14 * DAY_MS);
    check.watch(FILES, () => credentials);
    return check;
  }

  it('is absent without TLS', () => {
    credentials = NO_TLS;
    expect(checkAfter(0).checks()).to.deep.equal([]);
  });

  it('fails for a certificate that ends soon, until another is in use', () => {
    const check = checkAfter(0);
    credentials = { ...NO_TLS, identity: lasting(1) };
    expect(check.checks()[0]!.cause).to.include('the certificate in node.pem ends at');
    expect(checkAfter(2).checks()[0]!.cause).to.include('has ended');
    credentials = { ...NO_TLS, identity: lasting(20) };
    expect(check.checks()[0]).to.include({ verdict: 'ok' });
  });

  it("judges a file of CAs by the node's issuer, which lasts 30 days", () => {
    const serverCas = lasting(1).certificates + ca.certificate + lasting(300).certificates;
    credentials = { ...NO_TLS, identity: lasting(100), serverCas };
    expect(checkAfter(0).checks()[0]).to.include({ verdict: 'ok' });
    expect(checkAfter(20).checks()[0]!.cause).to.include('the CA certificate in ca.pem ends at');
  });
});
