/**
 * The least that a socket in Node can do: one fixed answer per request head, nothing is parsed. Right
 * only for a generator that sends each request in one piece and waits for its answer, as ours do.
 */
import type { Socket } from 'node:net';
import type { BareLog } from './bare-log.ts';

const GET = 'G'.charCodeAt(0);

export function answerBarely(valueBytes: number, log?: BareLog): (socket: Socket) => void {
  const getAnswer = answerWith('v'.repeat(valueBytes));
  const okAnswer = answerWith('OK');
  return (socket) => {
    socket.on('data', (chunk: Buffer) => {
      if (chunk[0] === GET) socket.write(getAnswer);
      else if (log === undefined) socket.write(okAnswer);
      else log(chunk, () => socket.write(okAnswer));
    });
    socket.on('error', () => socket.destroy());
  };
}

function answerWith(body: string): Buffer {
  return Buffer.from(
    `HTTP/1.1 200 OK\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: ` +
      `${body.length}\r\n\r\n${body}`,
  );
}
