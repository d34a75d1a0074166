/** A server that gives the answers that real nodes give only in rare moments. */
import { once } from 'node:events';
import { type IncomingHttpHeaders, type ServerResponse, createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

export type ScriptedAnswer = (response: ServerResponse) => void;

export class ScriptedNode {
  readonly requests: { method: string; query: Record<string, string>; headers: IncomingHttpHeaders }[] = [];
  /** The answers to the requests, in order. The last answer is repeated. */
  script: readonly ScriptedAnswer[] = [];

  readonly #server = createServer((request, response) => {
    const query = Object.fromEntries(new URL(request.url!, this.url).searchParams);
    const answer = this.script[this.requests.length] ?? this.script.at(-1)!;
    this.requests.push({ method: request.method!, query, headers: request.headers });
    request.resume().on('end', () => answer(response));
  });

  static async start(): Promise<ScriptedNode> {
    const node = new ScriptedNode();
    await once(node.#server.listen(0, '127.0.0.1'), 'listening');
    return node;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async close(): Promise<void> {
    this.#server.close();
    this.#server.closeAllConnections();
    await once(this.#server, 'close');
  }
}

export function success(body: string, position = '1.abcd-1'): ScriptedAnswer {
  return (response) =>
    response.writeHead(200, { 'shiplog-position': position, etag: `"${position}"` }).end(body);
}

export function problem(status: number, code: string): ScriptedAnswer {
  return (response) => response.writeHead(status).end(JSON.stringify({ status, code, detail: code }));
}

/** Sends the lines of a watch, and then stays silent. */
export function stream(lines: readonly object[], headers: Record<string, string> = {}): ScriptedAnswer {
  return (response) =>
    response.writeHead(200, headers).write(lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
}

export const silence: ScriptedAnswer = () => {};
