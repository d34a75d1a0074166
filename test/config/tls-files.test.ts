import { expect } from 'chai';
import { copyFile, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ShiplogError } from '../../lib/base/errors.ts';
import { type TlsFiles, expiryOf, namesInCertificate, readTls } from '../../lib/config/tls-files.ts';
import { TlsReloader } from '../../lib/config/tls-reloader.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { RealDisk } from '../../lib/env/disk/real-disk.ts';
import { rejectionOf } from '../env/rejection.ts';
import { eventually } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { type IssuedCertificate, TestCa } from '../support/test-ca.ts';

const NO_FILES: TlsFiles = {
  certFile: undefined,
  keyFile: undefined,
  caFile: undefined,
  clientCaFile: undefined,
};

describe('the files of certificates', () => {
  const disk = new RealDisk();
  let directory: string;
  let ca: TestCa;
  let issued: IssuedCertificate;

  before(async function () {
    requires(this, 'openssl');
    directory = await mkdtemp(`${tmpdir()}/shiplog-tls-files-`);
    ca = new TestCa(directory);
    issued = ca.issue('node');
  });
  after(async () => {
    if (directory === undefined) return;
    await rm(directory, { recursive: true, force: true });
  });

  async function fileWith(text: string): Promise<string> {
    const file = join(directory, 'wrong.pem');
    await writeFile(file, text);
    return file;
  }

  it('give the names and the expiry date', async () => {
    const { identity, serverCas, clientCas } = await readTls(disk, {
      ...issued,
      caFile: ca.certFile,
      clientCaFile: undefined,
    });
    expect(namesInCertificate(identity!)).to.equal('DNS:localhost, IP Address:127.0.0.1');
    expect(expiryOf(identity!).getTime() - Date.now()).to.be.within(29 * 86_400_000, 30 * 86_400_000);
    expect([serverCas, clientCas]).to.deep.equal([ca.certificate, undefined]);
    // Whoever checks the chain looks at all of it.
    const old = ca.issue('old', { days: 3 });
    const { certificates } = (await readTls(disk, { ...NO_FILES, ...old })).identity!;
    expect(
      expiryOf({ ...identity!, certificates: identity!.certificates + certificates }).getTime(),
    ).to.be.lessThan(Date.now() + 4 * 86_400_000);
  });

  it('are refused if missing, empty, damaged or mismatched, without quoting their content', async () => {
    const other = ca.issue('other');
    const damaged = ca.certificate.replace(/\n[^\n]{64}\n/, '\nAAAA\n');
    const cases: readonly [TlsFiles, RegExp][] = [
      [{ ...NO_FILES, caFile: join(directory, 'none.pem') }, /none\.pem can't be read/],
      [{ ...NO_FILES, caFile: other.keyFile }, /other\.key has no certificate, expected PEM/],
      [
        { ...NO_FILES, clientCaFile: await fileWith(ca.certificate + damaged) },
        /wrong\.pem: certificate 2 can't be read/,
      ],
      [
        { ...NO_FILES, certFile: issued.certFile, keyFile: other.keyFile },
        /other\.key is not the key .*key values mismatch/,
      ],
      [{ ...NO_FILES, certFile: issued.certFile, keyFile: other.certFile }, /other\.pem is not the key/],
    ];
    for (const [files, message] of cases) {
      const error = await rejectionOf(readTls(disk, files));
      expect(error).to.be.instanceOf(ShiplogError).with.property('code', 'bad-config');
      expect(error.message).to.match(message).and.not.include('PRIVATE');
    }
  });

  it('are reported when they change consistently, are invalid, or are about to expire', async () => {
    const live = ca.issue('live', { days: 40 });
    const files = { ...NO_FILES, ...live };
    const told: string[] = [];
    const watch = new TlsReloader({
      clock: new RealClock(),
      disk,
      files,
      credentials: await readTls(disk, files),
      onChange: () => told.push('changed'),
      onInvalid: () => told.push('wrong'),
      onExpiring: (_expiry, daysLeft) => told.push(`${daysLeft} days left`),
    });
    try {
      const replace = async ({ certFile, keyFile }: IssuedCertificate): Promise<void> => {
        await copyFile(certFile, live.certFile);
        await eventually(() => told.at(-1) === 'wrong');
        await copyFile(keyFile, live.keyFile);
      };
      await replace(ca.issue('soon', { days: 8 }));
      await eventually(() => told.length === 3);
      await replace(ca.issue('ended', { days: -1 }));
      await eventually(() => told.length === 6);
      expect(told).to.deep.equal(['wrong', 'changed', '7 days left', 'wrong', 'changed', '-2 days left']);
    } finally {
      await watch.close();
    }
  });
});
