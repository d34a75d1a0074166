/**
 * The generator of sustained loads, as a process: `session-writer.ts JSON`, where JSON is a `SessionLoad`.
 * It prints `RESULT JSON`. The generator of `shiplog bench` does not fit here: it repeats prepared requests, and
 * these need a hashed key and an idempotency key each.
 */
import { randomUUID } from 'node:crypto';
import { httpAnswerParser } from '../../../lib/tools/load-generator/http-protocol.ts';
import { LatencyHistogram } from '../../../lib/tools/load-generator/latency-histogram.ts';
import { realRawConnect } from '../../../lib/env/network/real-raw-connection.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import { RespAnswerParser } from '../resp-protocol.ts';
import { SESSION_VALUE, sessionKey } from './session-keys.ts';
import type { SessionLoad, WriterFigures } from './sustained-load.ts';

const load = JSON.parse(process.argv[2]!) as SessionLoad;
const { url, store, ttlS, durationS, overwriteKeys, writesMax = Infinity } = load;
const { host } = new URL(url);
const clientId = randomUUID();
const connect = realRawConnect(new RealClock());
const latencies = new LatencyHistogram();
const counts = { started: 0, written: 0, refused: 0 };

const writers = await Promise.all(Array.from({ length: load.connections }, openWriter));
const startMs = performance.now();
await Promise.all(writers.map((write) => write()));
printResult();

/** Connects, and returns a function that writes on this connection until the load is over. */
async function openWriter(): Promise<() => Promise<void>> {
  const done = Promise.withResolvers<void>();
  let sentMs = 0;
  const onReply = (status: number): void => {
    record(status, performance.now() - sentMs);
    writeNext();
  };
  const parser = store === 'shiplog' ? httpAnswerParser(onReply) : new RespAnswerParser(onReply);
  const connection = await connect(url, { onBytes: (bytes) => parser.push(bytes), onLost: done.reject });
  const send = (index: number): void => connection.write([Buffer.from(requestOf(index), 'latin1')]);

  function writeNext(): void {
    sentMs = performance.now();
    const index = counts.started;
    if (index >= writesMax || sentMs >= startMs + durationS * 1_000) {
      connection.close();
      done.resolve();
      return;
    }
    counts.started += 1;
    send(index);
  }

  return () => {
    writeNext();
    return done.promise;
  };
}

function requestOf(index: number): string {
  const key = sessionKey(overwriteKeys === undefined ? index : Math.floor(Math.random() * overwriteKeys));
  if (store === 'peer') {
    const words = ['SET', key, SESSION_VALUE, 'EX', String(ttlS)];
    return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
  }
  return (
    `POST /set/${key}?ttl=${ttlS}s HTTP/1.1\r\nHost: ${host}\r\nIdempotency-Key: ${clientId}-${index}\r\n` +
    `Content-Type: text/plain\r\nContent-Length: ${SESSION_VALUE.length}\r\n\r\n${SESSION_VALUE}`
  );
}

/** A refused write is counted and does not end the load: overload is among the things to measure. */
function record(status: number, waitMs: number): void {
  latencies.record(waitMs);
  if (status === 200) counts.written += 1;
  else counts.refused += 1;
}

function printResult(): void {
  if (counts.written === 0) throw new Error(`${url} took no write, and refused ${counts.refused}`);
  const elapsedMs = performance.now() - startMs;
  const figures: WriterFigures = {
    written: counts.written,
    refused: counts.refused,
    writesPerS: (1_000 * counts.written) / elapsedMs,
    latencyMs: latencies.figures!,
  };
  console.log(`RESULT ${JSON.stringify(figures)}`);
}
