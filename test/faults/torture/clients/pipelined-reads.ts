/**
 * `GET /get/:key` for many keys on one connection, with questions ahead of the answers: a fraction of the
 * processor time of a client that takes turns, on both sides.
 */
import { connect } from 'node:net';

import type { Reading } from '../checks/history-check.ts';
import { type HttpAnswer, readAnswer } from './http-answer.ts';

/** A node reads no further from a client with 256 questions. */
const AHEAD_MAX = 200;
const SILENCE_TIMEOUT_MS = 20_000;

/**
 * Returns what this node has, even while it has no primary, in the order of `keys`.
 * @throws Error when one is answered neither 200 nor 404, or not at all.
 */
export async function readKeys(url: string, keys: readonly string[]): Promise<readonly Reading[]> {
  const { hostname, port, host } = new URL(url);
  const socket = connect(Number(port), hostname);
  socket.setTimeout(SILENCE_TIMEOUT_MS, () =>
    socket.destroy(new Error(`${url} said nothing for ${SILENCE_TIMEOUT_MS} ms`)),
  );
  const readings: Reading[] = [];
  let asked = 0;
  const askOn = (): void => {
    if (asked - readings.length > AHEAD_MAX / 2) return;
    const next = keys.slice(asked, readings.length + AHEAD_MAX);
    asked += next.length;
    socket.write(
      next.map((key) => `GET /get/${key} HTTP/1.1\r\nHost: ${host}\r\nShiplog-Read: any\r\n\r\n`).join(''),
    );
  };

  if (keys.length === 0) return [];
  askOn();
  let unread: Buffer = Buffer.alloc(0);
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    unread = unread.length === 0 ? chunk : Buffer.concat([unread, chunk]);
    for (let answer = readAnswer(unread); answer !== undefined; answer = readAnswer(unread)) {
      readings.push(readingOf(keys[readings.length]!, answer, url));
      unread = unread.subarray(answer.end);
    }
    // The socket is destroyed when its reader leaves.
    if (readings.length === keys.length) return readings;
    askOn();
  }
  throw new Error(`${url} closed the connection after ${readings.length} of ${keys.length} answers`);
}

function readingOf(key: string, { status, body, position }: HttpAnswer, url: string): Reading {
  if (status === 404) return { key, value: null, position: null };
  if (status !== 200 || body === undefined) {
    throw new Error(`GET /get/${key} of ${url} answered ${status} ${body}, expected 200 or 404`);
  }
  return { key, value: body, position };
}
