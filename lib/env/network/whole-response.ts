/** Small requests to outside services, whose responses are read at once. */
import { MIB } from '../../base/limits.ts';
import { printable } from '../observe/printable.ts';
import { type Transport, type TransportRequest, readBody } from './transport.ts';

export interface WholeResponse {
  readonly status: number;
  /** Names are in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
}

const BODY_BYTES_MAX = 1 * MIB;
const QUOTED_LENGTH_MAX = 400;

/** @throws TransportError if there is no complete response, or if its body is larger than 1 MiB. */
export async function requestWhole(
  transport: Transport,
  origin: string,
  request: TransportRequest,
): Promise<WholeResponse> {
  const { status, headers, body } = await transport.request(origin, request);
  return { status, headers, body: await readBody(body, BODY_BYTES_MAX) };
}

/** Returns the parsed body, or undefined if it is not JSON. */
export function jsonOf({ body }: WholeResponse): unknown {
  try {
    return JSON.parse(body.toString());
  } catch {
    return undefined;
  }
}

/** Prepares a service's words for an error message: one short line, without the request's secrets. */
export function quoteService(words: string, secrets: readonly (string | undefined)[]): string {
  let text = words;
  for (const secret of secrets) {
    if (secret !== undefined && secret !== '') text = text.replaceAll(secret, '***');
  }
  return printable(text.replaceAll(/\s+/g, ' ').trim().slice(0, QUOTED_LENGTH_MAX));
}
