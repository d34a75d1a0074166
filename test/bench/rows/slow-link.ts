/**
 * The way from a node to its follower, on which only so many writes pass in a second. What was written to the
 * node at full speed arrives like a constant load, and meanwhile the node leaves its core to others.
 *
 *   node slow-link.ts <port to listen on> <port of the node> <writes per second>
 *
 * SIGUSR2 holds the log back, and lets it go on again.
 */
import { type IncomingMessage, createServer, request } from 'node:http';
import { setTimeout as wait } from 'node:timers/promises';
import { StreamDecoder } from '../../../lib/cluster/replication/stream-protocol.ts';

/** Less than two frames of a few writes. */
const PIECE_BYTES = 256;
const LATE_MS_MAX = 50;
const HELD_POLL_MS = 10;
const [port, nodePort, writesPerS] = process.argv.slice(2).map(Number) as [number, number, number];
let isHeld = false;
process.on('SIGUSR2', () => (isHeld = !isHeld));

const server = createServer((asked, answer) => {
  const { method, url, headers } = asked;
  const passedOn = request({ port: nodePort, host: '127.0.0.1', method, path: url, headers }, (response) => {
    answer.writeHead(response.statusCode!, response.headers);
    if (url!.startsWith('/wal?') && response.statusCode === 200) {
      passSlowly(response, (piece) => answer.write(piece)).catch(() => answer.destroy());
    } else {
      response.on('error', () => answer.destroy()).pipe(answer);
    }
  });
  passedOn.on('error', () => answer.destroy());
  answer.once('close', () => passedOn.destroy());
  asked.pipe(passedOn);
  passedOn.flushHeaders();
});
// What is confirmed arrives in a request that never ends.
server.requestTimeout = 0;
server.listen(port, '127.0.0.1', () => console.log(`ready at http://127.0.0.1:${port}`));

async function passSlowly(stream: IncomingMessage, pass: (piece: Buffer) => void): Promise<void> {
  const decoder = new StreamDecoder();
  let dueMs = performance.now();
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    for (let offset = 0; offset < chunk.length; offset += PIECE_BYTES) {
      const piece = chunk.subarray(offset, offset + PIECE_BYTES);
      pass(piece);
      for (const record of decoder.push(piece)) {
        if (record.type === 'frame') dueMs += (1_000 * record.header.operationCount) / writesPerS;
      }
      // What is late is made up for, but not what was not there.
      dueMs = Math.max(dueMs, performance.now() - LATE_MS_MAX);
      const earlyMs = dueMs - performance.now();
      if (earlyMs > 0) await wait(earlyMs);
      while (isHeld) await wait(HELD_POLL_MS);
    }
  }
}
