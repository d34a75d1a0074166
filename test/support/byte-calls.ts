/** Calls to a node that keep the bodies of requests and answers as bytes. */
import { isUtf8 } from 'node:buffer';
import { once } from 'node:events';
import http from 'node:http';
import { finished } from 'node:stream/promises';
import { expect } from 'chai';
import { endsWithFailure } from './read-to-break.ts';

export type Line = Record<string, unknown>;

export interface ByteAnswer {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface CallOptions {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Buffer | string;
}

export class ByteCalls {
  readonly #url: string;
  readonly #way: 'fast path' | 'Koa';

  /** @param way `Koa` sends every request in chunks, which the fast path leaves to Koa. */
  constructor({ url }: { readonly url: string }, way: 'fast path' | 'Koa' = 'fast path') {
    this.#url = url;
    this.#way = way;
  }

  async send(method: string, target: string, { headers, body }: CallOptions = {}): Promise<ByteAnswer> {
    const request = http.request(this.#url + target, {
      method,
      headers: { ...headers, ...(this.#way === 'Koa' && { 'transfer-encoding': 'chunked' }) },
    });
    request.end(body);
    const [response] = (await once(request, 'response')) as [http.IncomingMessage];
    const chunks: Buffer[] = [];
    await finished(response.on('data', (chunk: Buffer) => chunks.push(chunk))).catch((error: unknown) => {
      if (!endsWithFailure(Buffer.concat(chunks).toString())) throw error;
    });
    return { status: response.statusCode!, headers: response.headers, body: Buffer.concat(chunks) };
  }

  /** Sends a request that must succeed. */
  async ok(method: string, target: string, options?: CallOptions): Promise<ByteAnswer> {
    const answer = await this.send(method, target, options);
    if (answer.status !== 200) expect.fail(`${method} ${target}: ${answer.status} ${answer.body.toString()}`);
    return answer;
  }

  /** Sends a request that must succeed, and parses the lines of JSON in its answer. */
  async lines(method: string, target: string, options?: CallOptions): Promise<Line[]> {
    return linesIn(await this.ok(method, target, options));
  }

  /** Returns the position of the write. */
  async set(key: string, value: Buffer, search = ''): Promise<string> {
    return positionOf(await this.ok('PUT', `/set/${key}${search}`, { body: value }));
  }

  async get(key: string): Promise<Buffer> {
    return (await this.ok('GET', `/get/${key}`)).body;
  }
}

export function linesIn({ body }: ByteAnswer): Line[] {
  return body
    .toString()
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Line);
}

export function positionOf({ headers }: ByteAnswer): string {
  return headers['shiplog-position'] as string;
}

/** Returns the member that the manual promises for these bytes in JSON. */
export function memberOf(bytes: Buffer): Line {
  return isUtf8(bytes) ? { value: bytes.toString() } : { base64: bytes.toString('base64') };
}
