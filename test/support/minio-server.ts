/** A real MinIO for tests, with one empty bucket. Call `requires(this, 'minio')` first. */
import { hash } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { signedHeaders } from '../../lib/s3/s3-signature.ts';
import { freePort } from './free-port.ts';
import { ServerProcess } from './server-process.ts';

const CREDENTIALS = {
  accessKeyId: 'test-key-id',
  secretAccessKey: 'test-secret-key',
  sessionToken: undefined,
};

export class MinioServer {
  readonly bucket = 'shiplog';
  /** The variables that give a client access. */
  readonly variables = {
    AWS_ACCESS_KEY_ID: CREDENTIALS.accessKeyId,
    AWS_SECRET_ACCESS_KEY: CREDENTIALS.secretAccessKey,
  };
  readonly origin: string;
  readonly #directory: string;
  #process: ServerProcess | undefined;

  private constructor(origin: string, directory: string) {
    this.origin = origin;
    this.#directory = directory;
  }

  static async start(): Promise<MinioServer> {
    const address = `127.0.0.1:${await freePort()}`;
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-minio-'));
    const server = new MinioServer(`http://${address}`, directory);
    server.#process = await ServerProcess.start({
      command: ['minio', 'server', '--quiet', '--address', address, `${directory}/data`],
      variables: {
        HOME: directory,
        MINIO_ROOT_USER: CREDENTIALS.accessKeyId,
        MINIO_ROOT_PASSWORD: CREDENTIALS.secretAccessKey,
        MINIO_BROWSER: 'off',
        MINIO_UPDATE: 'off',
      },
      isReady: async () => (await server.request('PUT', `/${server.bucket}`)) === 200,
    });
    return server;
  }

  /** Returns the URL of a key or prefix in the bucket. */
  urlOf(path: string): string {
    return `s3://${this.bucket}/${path}?endpoint=${this.origin}`;
  }

  /** Sends a signed request without a body, and returns the status of the response. */
  async request(method: string, path: string): Promise<number> {
    return (await this.send(method, path)).status;
  }

  /** Sends a signed request. */
  async send(method: string, target: string, body?: string): Promise<{ status: number; text: string }> {
    const headers = signedHeaders(
      {
        method,
        target,
        headers: { host: new URL(this.origin).host },
        bodySha256: hash('sha256', body ?? ''),
      },
      { credentials: CREDENTIALS, region: 'us-east-1', wallMs: Date.now() },
    );
    const response = await fetch(`${this.origin}${target}`, { method, headers, body: body ?? null });
    return { status: response.status, text: await response.text() };
  }

  async close(): Promise<void> {
    await this.#process?.kill();
    await rm(this.#directory, { recursive: true, force: true });
  }
}
