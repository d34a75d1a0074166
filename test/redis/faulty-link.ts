import { once } from 'node:events';
import {
  type ClientRequest,
  type IncomingMessage,
  type ServerResponse,
  createServer,
  request,
} from 'node:http';
import type { AddressInfo } from 'node:net';
import { pipeline } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { eventually } from '../support/cluster.ts';
import type { WritePath } from './write-paths.ts';

export interface CannedAnswer {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body: string;
}

interface HeldRequest {
  readonly response: ServerResponse;
  readonly send: () => Promise<void>;
}

/** `answers` gets this text for a probe of the route for Redis commands, so that no pattern for writes matches it. */
export const PROBE = 'PROBE /redis';

export function problem(status: number, code: string): CannedAnswer {
  const body = JSON.stringify({ code, detail: `the detail of ${code}` });
  return { status, headers: { 'content-type': 'application/json' }, body };
}

/**
 * An HTTP proxy between a gateway and its node, so that the gateway uses the sockets that it uses in production.
 * It records each request as its method, target and body, and can hold it or answer in the node's place.
 */
export class FaultyLink implements AsyncDisposable {
  nodeUrl: string;
  /** This list leaves out the probes, and the read of facts that follows each. */
  readonly requests: string[] = [];
  probeCount = 0;
  /** Returns an answer for a request that must not reach the node. */
  answers: (request: string) => CannedAnswer | undefined = () => undefined;
  /** Requests that match stay under way until `deliver`, even if their sender gives up. */
  holds: RegExp | undefined;
  /** Answers that match stay under way until `deliver`. */
  holdsAnswers: RegExp | undefined;
  /** The next answer that matches is lost with its connection. */
  losesAnswer: RegExp | undefined;
  readonly #forwarded = new Set<ClientRequest>();
  #probeReadsDue = 0;
  readonly #path: WritePath;
  readonly #server = createServer(
    (incoming, response) => void this.#serve(incoming, response).catch(() => response.destroy()),
  );
  readonly #held: HeldRequest[] = [];

  private constructor(nodeUrl: string, path: WritePath) {
    this.#path = path;
    this.nodeUrl = nodeUrl;
  }

  /** For the optimistic path, the link answers the probe of `POST /redis` with 404, so a gateway never asks there. */
  static async to({ url }: { readonly url: string }, path: WritePath = 'primary'): Promise<FaultyLink> {
    const link = new FaultyLink(url, path);
    await once(link.#server.listen(0, '127.0.0.1'), 'listening');
    return link;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Answers the requests that match with `503`, as a cluster without a primary does. */
  refuse(pattern: RegExp | undefined): void {
    this.answers = (text) => (pattern?.test(text) === true ? problem(503, 'no-primary') : undefined);
  }

  untilHolding(withinMs?: number): Promise<void> {
    return eventually(async () => this.#held.length > 0, withinMs);
  }

  /** Closes the connections of the held requests, which stay under way all the same. Later requests pass. */
  cut(): void {
    this.holds = undefined;
    for (const { response } of this.#held) response.destroy();
  }

  /** Closes the connections on which the node has yet to answer. */
  breakConnections(): void {
    for (const forwarded of this.#forwarded) forwarded.destroy();
  }

  /** Resolves when the node has answered the held requests. */
  async deliver(holdsNext?: RegExp): Promise<void> {
    this.holds = holdsNext;
    for (const { send } of this.#held.splice(0)) await send();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await once(this.#server.close(), 'close');
  }

  async #serve(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await buffer(incoming);
    const isProbe = incoming.url === '/redis' && body.toString() === '{}';
    const text = isProbe ? PROBE : `${incoming.method} ${incoming.url} ${body.toString()}`;
    const isProbeRead = this.#probeReadsDue > 0 && text.startsWith('POST /mget?facts=true');
    if (isProbe) this.probeCount += 1;
    else if (!isProbeRead) this.requests.push(text);
    this.#probeReadsDue += Number(isProbe) - Number(isProbeRead);
    const canned: CannedAnswer | undefined =
      isProbe && this.#path === 'optimistic' ? { status: 404, body: '' } : this.answers(text);
    if (canned !== undefined) return void response.writeHead(canned.status, canned.headers).end(canned.body);
    const send = async (): Promise<void> => {
      const { method, headers, url } = incoming;
      const forwarded = request(this.nodeUrl + url!, { method, headers }).end(body);
      this.#forwarded.add(forwarded.once('close', () => this.#forwarded.delete(forwarded)));
      const [answer] = (await once(forwarded, 'response')) as [IncomingMessage];
      if (url!.startsWith('/watch')) {
        return void pipeline(answer, response.writeHead(answer.statusCode!, answer.headers), () => {});
      }
      const answerBody = await buffer(answer);
      const respond = async (): Promise<void> =>
        void response.writeHead(answer.statusCode!, answer.headers).end(answerBody);
      if (this.losesAnswer?.test(answerBody.toString()) === true) {
        this.losesAnswer = undefined;
        response.destroy();
      } else if (this.holdsAnswers?.test(answerBody.toString()) === true) {
        this.#held.push({ response, send: respond });
      } else await respond();
    };
    if (!isProbeRead && this.holds?.test(text) === true) this.#held.push({ response, send });
    else await send();
  }
}
