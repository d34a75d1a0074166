/** One `shiplog serve` as a real process, for tests. Ended by its pid only. */
import type { NodeStatus } from '../../lib/protocol/status-document.ts';
import { freePort } from './free-port.ts';
import { LAUNCHER } from './program.ts';
import { TestProcess } from './test-process.ts';

export interface ServeProcessOptions {
  readonly dataDirectory: string;
  /** Default: what all tests start. */
  readonly program?: string;
  readonly flags?: readonly string[];
  /** A free one where it does not matter. */
  readonly port?: number;
  /** Environment variables, beside those of this process. */
  readonly variables?: Readonly<Record<string, string>>;
}

export class ServeProcess extends TestProcess {
  readonly url: string;

  private constructor(
    { dataDirectory, program = LAUNCHER, flags = [], variables }: ServeProcessOptions,
    port: number,
  ) {
    super([program, 'serve', '--data-dir', dataDirectory, '--port', String(port), ...flags], {
      env: { ...process.env, ...variables },
    });
    this.url = `http://127.0.0.1:${port}`;
  }

  /** Resolves when `/healthz` is 200. */
  static async start(options: ServeProcessOptions): Promise<ServeProcess> {
    const node = new ServeProcess(options, options.port ?? (await freePort()));
    await node.untilReady(async () => {
      const response = await fetch(`${node.url}/healthz`);
      return (await response.text()) !== '' && response.ok;
    });
    return node;
  }

  async status(): Promise<NodeStatus> {
    return (await (await fetch(`${this.url}/status`)).json()) as NodeStatus;
  }

  /** Undefined where there is no such key. */
  async get(key: string): Promise<string | undefined> {
    const response = await fetch(`${this.url}/get/${encodeURIComponent(key)}`);
    const text = await response.text();
    if (response.status === 404) return undefined;
    if (response.status !== 200) throw new Error(`${response.status}: ${text}`);
    return text;
  }

  /** `ack`: how many replicas must have it, as in the query of a write. */
  async put(key: string, value: string, ack?: string): Promise<void> {
    await this.#change(
      'POST',
      `/set/${encodeURIComponent(key)}${ack === undefined ? '' : `?ack=${ack}&timeout=20s`}`,
      value,
    );
  }

  async delete(key: string): Promise<void> {
    await this.#change('DELETE', `/del/${encodeURIComponent(key)}`);
  }

  async #change(method: string, path: string, body?: string): Promise<void> {
    const response = await fetch(`${this.url}${path}`, { method, ...(body === undefined ? {} : { body }) });
    const text = await response.text();
    if (response.status !== 200) throw new Error(`${response.status}: ${text}`);
  }
}
