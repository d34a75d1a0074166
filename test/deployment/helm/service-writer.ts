/** An application that keeps writing new keys through a Service, and remembers which were acknowledged. */
import { type IncomingMessage, request as plainRequest } from 'node:http';
import { request as secureRequest } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const PAUSE_MS = 20;
const TIMEOUT_MS = 10_000;

export interface ServiceWriterOptions {
  /** The name under which an application reaches the Service. */
  readonly host: string;
  /** Returns the `ADDRESS:PORT` of each pod behind the Service. The writes go to them in turn. */
  readonly backends: () => readonly string[];
  readonly token: string;
  /** Returns the nodes' CA, if they speak HTTPS. */
  readonly ca: () => string | undefined;
}

export class ServiceWriter {
  /** The acknowledged keys and their values. */
  readonly acknowledged = new Map<string, string>();
  /** Says for each write that was not acknowledged what happened. The writer repeats none. */
  readonly failures: string[] = [];
  /** The longest time between two acknowledgements. A test may reset it. */
  longestPauseMs = 0;
  readonly #options: ServiceWriterOptions;
  readonly #writing: Promise<void>;
  #isStopped = false;

  constructor(options: ServiceWriterOptions) {
    this.#options = options;
    this.#writing = this.#run();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#writing;
  }

  async #run(): Promise<void> {
    let acknowledgedMs = performance.now();
    for (let index = 0; !this.#isStopped; index += 1) {
      const key = `key-${index}`;
      const value = `value-${index}`;
      try {
        await this.#write(index, key, value);
        this.acknowledged.set(key, value);
        this.longestPauseMs = Math.max(this.longestPauseMs, performance.now() - acknowledgedMs);
        acknowledgedMs = performance.now();
      } catch (error) {
        this.failures.push(`${key}: ${String(error)}`);
      }
      await sleep(PAUSE_MS);
    }
  }

  /** The write names no ack level, so it gets the chart's default. */
  async #write(index: number, key: string, value: string): Promise<void> {
    const { host, token } = this.#options;
    const backends = this.#options.backends();
    if (backends.length === 0) throw new Error('the Service has no ready pod');
    const ca = this.#options.ca();
    const [request, scheme] = ca === undefined ? [plainRequest, 'http'] : [secureRequest, 'https'];
    const outgoing = request(`${scheme}://${backends[index % backends.length]}/set/${key}`, {
      ca,
      method: 'POST',
      headers: { host, authorization: `Bearer ${token}`, 'content-type': 'application/json' },
      agent: false,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      outgoing.on('response', resolve).on('error', reject).end(JSON.stringify(value));
    });
    const answer = await text(response);
    if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${answer}`);
  }
}
