/** A Redis server on loopback that stores nothing, with a client that may do everything. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { freePort } from './free-port.ts';
import { ServerProcess } from './server-process.ts';

export class RedisServer {
  readonly port: number;
  readonly client: Redis;
  readonly #process: ServerProcess;
  readonly #directory: string;

  /** @param flags go to the program, such as `['--cluster-enabled', 'yes']`. */
  static async start(flags: readonly string[] = [], program = 'redis-server'): Promise<RedisServer> {
    const port = await freePort();
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-redis-'));
    const process = await ServerProcess.start({
      command: [
        program,
        '--bind',
        '127.0.0.1',
        '--port',
        String(port),
        '--dir',
        directory,
        '--save',
        '',
        ...flags,
      ],
      isReady: (output) => output.includes('Ready to accept connections'),
    });
    return new RedisServer(port, process, directory);
  }

  private constructor(port: number, process: ServerProcess, directory: string) {
    this.port = port;
    this.client = new Redis(port, '127.0.0.1');
    this.#process = process;
    this.#directory = directory;
  }

  get url(): string {
    return `redis://127.0.0.1:${this.port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.client.disconnect();
    await this.#process.kill();
    await rm(this.#directory, { recursive: true, force: true });
  }
}
