/**
 * Sends requests to other nodes, and reads requests from them. A request and its response are one JSON
 * document each. Both have a checksum, so that a digit corrupted in transit cannot end up in a vote or an
 * epoch.
 */
import { crc32 } from 'node:zlib';
import * as v from 'valibot';
import { ShiplogError } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import { LIMITS } from '../../base/limits.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import { type Clock, deadlineAfter } from '../../env/time/clock.ts';
import {
  type Transport,
  type TransportRequest,
  type TransportResponse,
  bodyOf,
  readBody,
} from '../../env/network/transport.ts';

const CHECKSUM_HEADER = 'shiplog-crc32';

export class PeerCalls {
  readonly #transport: Transport;
  readonly #clock: Clock;

  constructor(env: { readonly transport: Transport; readonly clock: Clock }) {
    this.#transport = env.transport;
    this.#clock = env.clock;
  }

  /** @throws TransportError if the peer is unreachable, or ShiplogError if the peer refuses. */
  async ask(
    url: string,
    target: string,
    content: unknown,
    timeoutMs: number,
    answerBytesMax: number = LIMITS.controlPayloadBytesMax,
  ): Promise<unknown> {
    const deadline = deadlineAfter(
      this.#clock,
      timeoutMs,
      () => new Error(`no answer within ${timeoutMs} ms`),
    );
    const body = Buffer.from(JSON.stringify(content));
    try {
      const response = await this.#transport.request(url, {
        method: 'POST',
        target,
        headers: {
          'content-type': 'application/json',
          'content-length': String(body.length),
          [CHECKSUM_HEADER]: checksumOf(body),
        },
        body,
        signal: deadline.signal,
      });
      const answer = await readBody(response.body, answerBytesMax);
      if (response.status !== 200) throw errorFromProblem(response.status, answer);
      return checked(answer, response.headers);
    } finally {
      deadline.cancel();
    }
  }
}

/**
 * Reads the JSON object in a peer's request. The caller validates its fields.
 * @throws ShiplogError `bad-request` or `peer-protocol`.
 */
export async function readPeerCall(request: TransportRequest): Promise<Readonly<Record<string, unknown>>> {
  const { body } = request;
  if (request.method !== 'POST' || body === undefined) {
    throw new ShiplogError('bad-request', 'nodes ask with POST and a JSON body');
  }
  const bytes =
    body instanceof Uint8Array ? Buffer.from(body) : await readBody(body, LIMITS.controlPayloadBytesMax);
  const content = checked(bytes, request.headers);
  if (!v.is(v.object({}), content)) {
    throw new ShiplogError('peer-protocol', 'the peer sent a document that is not an object');
  }
  return content;
}

export function peerAnswer(content: unknown): TransportResponse {
  const body = Buffer.from(JSON.stringify(content));
  return {
    status: 200,
    headers: {
      'content-type': 'application/json',
      'content-length': String(body.length),
      'cache-control': 'no-store',
      [CHECKSUM_HEADER]: checksumOf(body),
    },
    body: bodyOf(body),
  };
}

function checked(bytes: Buffer, headers: Readonly<Record<string, string>>): unknown {
  const expected = headers[CHECKSUM_HEADER];
  if (expected !== checksumOf(bytes)) {
    throw new ShiplogError(
      'peer-protocol',
      `the peer's document has checksum ${checksumOf(bytes)}, its head says ${String(expected)}`,
    );
  }
  try {
    return JSON.parse(bytes.toString('utf8')) as unknown;
  } catch (error) {
    throw new ShiplogError('peer-protocol', 'the peer sent a document that is not JSON', { cause: error });
  }
}

function checksumOf(bytes: Uint8Array): string {
  return hex32(crc32(bytes));
}
