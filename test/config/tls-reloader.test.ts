import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readTls } from '../../lib/config/tls-files.ts';
import { TlsReloader } from '../../lib/config/tls-reloader.ts';
import type { TlsCredentials } from '../../lib/env/network/tls-credentials.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { RealDisk } from '../../lib/env/disk/real-disk.ts';
import { eventually } from '../support/cluster.ts';
import { TestCa } from '../support/test-ca.ts';
import { requires } from '../support/requires.ts';

/** A deployment writes all files anew, also that of the CAs, whose content stays what it was. */
describe('TlsReloader, while a file is written again with what it already says', () => {
  for (const [what, keptBytes] of [
    ['empty', () => 0],
    ['half there', (text: string) => text.length / 2],
  ] as const) {
    it(`ends with all of the new credentials, also where it looked while that file was ${what}`, async function () {
      requires(this, 'openssl');
      const directory = await mkdtemp(`${tmpdir()}/shiplog-tls-retry-`);
      const [ca, otherCa] = [new TestCa(directory), new TestCa(directory, 'other-ca')];
      const [live, next] = [ca.issue('live'), ca.issue('next')];
      const caFile = join(directory, 'cas.pem');
      const cas = ca.certificate + otherCa.certificate;
      writeFileSync(caFile, cas);
      const files = { ...live, caFile, clientCaFile: undefined };
      // Both files are being written when somebody looks at the CAs after the certificate.
      const disk = new RealDisk();
      const readAll = disk.readAll.bind(disk);
      let isCertificateSeen = false;
      disk.readAll = async (path, bytesMax) => {
        if (path === live.certFile && readFileSync(path, 'utf8') === readFileSync(next.certFile, 'utf8')) {
          isCertificateSeen = true;
        }
        if (path !== caFile || !isCertificateSeen) return readAll(path, bytesMax);
        disk.readAll = readAll;
        writeFileSync(caFile, cas.slice(0, keptBytes(cas)));
        setTimeout(() => writeFileSync(caFile, cas), 20);
        return readAll(path, bytesMax);
      };
      let credentials: TlsCredentials = await readTls(disk, files);
      const watch = new TlsReloader({
        clock: new RealClock(),
        disk,
        files,
        credentials,
        onChange: (changed) => {
          credentials = changed;
        },
        onInvalid: () => {},
        onExpiring: () => {},
      });
      try {
        await sleep(1_000);
        copyFileSync(next.keyFile, live.keyFile);
        copyFileSync(next.certFile, live.certFile);
        await eventually(
          () =>
            credentials.identity!.certificates === readFileSync(next.certFile, 'utf8') &&
            credentials.serverCas === cas,
          25_000,
        );
      } finally {
        await watch.close();
        await rm(directory, { recursive: true });
      }
    });
  }
});

it('TlsReloader keeps what a pipe said when the other files change', async function () {
  requires(this, 'openssl');
  const directory = await mkdtemp(`${tmpdir()}/shiplog-tls-pipe-`);
  const ca = new TestCa(directory);
  const [live, next] = [ca.issue('live'), ca.issue('next')];
  const caFile = join(directory, 'pipe');
  execFileSync('mkfifo', [caFile]);
  const files = { ...live, caFile, clientCaFile: undefined };
  const disk = new RealDisk();
  let [credentials] = await Promise.all([readTls(disk, files), writeFile(caFile, ca.certificate)]);
  const watch = new TlsReloader({
    clock: new RealClock(),
    disk,
    files,
    credentials,
    onChange: (changed) => (credentials = changed),
    onInvalid: () => {},
    onExpiring: () => {},
  });
  try {
    copyFileSync(next.keyFile, live.keyFile);
    copyFileSync(next.certFile, live.certFile);
    await eventually(() => credentials.identity!.certificates === readFileSync(next.certFile, 'utf8'));
    expect(credentials.serverCas).to.equal(ca.certificate);
  } finally {
    await watch.close();
    await rm(directory, { recursive: true });
  }
});
