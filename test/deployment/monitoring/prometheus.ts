/** A real Prometheus with the configuration that we ship. It scrapes often, and its alerts don't wait. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { TestProcess } from '../../support/test-process.ts';

export const CONFIG = join(import.meta.dirname, '../../../config');

export class Prometheus {
  readonly #process: TestProcess;
  readonly #url: string;

  /** @param directory has `ca.pem` and `shiplog.token`. */
  static async start(directory: string, ports: readonly number[]): Promise<Prometheus> {
    const copy = async (name: string, change: (text: string) => string): Promise<void> =>
      writeFile(join(directory, name), change(await readFile(join(CONFIG, 'prometheus', name), 'utf8')));
    const targets = JSON.stringify(ports.map((port) => `127.0.0.1:${port}`));
    await copy('prometheus.yml', (text) =>
      text
        .replaceAll('15s', '500ms')
        .replaceAll(/# (scheme|tls_config)/g, '$1')
        .replace(/\[.*\]/, targets),
    );
    await copy('alerts.yml', (text) => text.replaceAll(/for: \d+m/g, 'for: 0s'));
    return new Prometheus(directory, await freePort());
  }

  private constructor(directory: string, port: number) {
    this.#process = new TestProcess(
      [
        'prometheus',
        '--config.file=prometheus.yml',
        '--storage.tsdb.path=samples',
        `--web.listen-address=127.0.0.1:${port}`,
      ],
      { cwd: directory, stdio: 'ignore' },
    );
    this.#url = `http://127.0.0.1:${port}`;
  }

  /** Resolves when the expression has a result. */
  async until(query: string): Promise<void> {
    const hasResult = async (): Promise<boolean> => {
      const response = await fetch(`${this.#url}/api/v1/query?query=${encodeURIComponent(query)}`).catch(
        () => undefined,
      );
      return (
        response?.ok === true &&
        ((await response.json()) as { data: { result: unknown[] } }).data.result.length > 0
      );
    };
    await eventually(hasResult).catch((cause: unknown) =>
      Promise.reject(new Error(`no result: ${query}`, { cause })),
    );
  }

  async stop(): Promise<void> {
    await this.#process.kill();
  }
}
