/** A MinIO on the workstation, with TLS from a CA of its own, and the empty bucket `backups`. */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ServerProcess } from '../../support/server-process.ts';
import { TestCa } from '../../support/test-ca.ts';
import { type Lan, WORKSTATION_ADDRESS } from './lan.ts';

export const BUCKET_ORIGIN = `https://${WORKSTATION_ADDRESS}:9000`;

const KEY_ID = 'test-key-id';
const SECRET_KEY = 'test-secret-key';

/** Also gives the operator the file `aws-credentials`, and the store's CA in `AWS_CA_BUNDLE`. */
export function startBucket(lan: Lan): Promise<ServerProcess> {
  const directory = lan.workbench.path('minio');
  mkdirSync(directory);
  const ca = new TestCa(directory);
  const { certFile, keyFile } = ca.issue('minio', { altNames: `IP:${WORKSTATION_ADDRESS}` });
  const certificates = join(directory, 'certificates');
  mkdirSync(certificates);
  renameSync(certFile, join(certificates, 'public.crt'));
  renameSync(keyFile, join(certificates, 'private.key'));

  lan.variables['AWS_CA_BUNDLE'] = ca.certFile;
  const credentials = `[default]\naws_access_key_id = ${KEY_ID}\naws_secret_access_key = ${SECRET_KEY}\n`;
  writeFileSync(join(lan.home, 'aws-credentials'), credentials, { mode: 0o600 });

  const flags = ['--quiet', '--address', new URL(BUCKET_ORIGIN).host, '--certs-dir', certificates];
  return ServerProcess.start({
    command: [...lan.workstation.launcher, 'minio', 'server', ...flags, join(directory, 'data')],
    variables: {
      HOME: directory,
      MINIO_ROOT_USER: KEY_ID,
      MINIO_ROOT_PASSWORD: SECRET_KEY,
      MINIO_BROWSER: 'off',
      MINIO_UPDATE: 'off',
    },
    onSpawn: (child) => lan.workbench.addProcess(child),
    isReady: () => lan.type(bucketRequest('PUT', 'backups')).then(() => true),
  });
}

/** Returns the shell command that sends a signed request without a body. */
export function bucketRequest(method: string, path: string): string {
  const signature = `--aws-sigv4 aws:amz:us-east-1:s3 --user ${KEY_ID}:${SECRET_KEY}`;
  const payload = `-H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'`;
  return `curl -fsS --cacert $AWS_CA_BUNDLE ${signature} ${payload} -X ${method} ${BUCKET_ORIGIN}/${path}`;
}
