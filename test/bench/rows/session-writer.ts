/**
 * The generator of sustained loads, as a process: `session-writer.ts JSON`, where JSON is a `SessionLoad`.
 * It prints `SAMPLE INDEX JSON` after each interval, and `RESULT JSON` at the end. The generator of
 * `shiplog bench` does not fit here: it sends no idempotency keys and keeps no figures over time.
 */
import { randomUUID } from 'node:crypto';
import { HttpAnswerParser } from '../../../lib/cli/bench/http-answer-parser.ts';
import { LatencyHistogram } from '../../../lib/cli/bench/latency-histogram.ts';
import { realRawConnect } from '../../../lib/env/network/real-raw-connection.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import { RespAnswerParser } from '../resp-protocol.ts';
import { SESSION_VALUE, sessionKey } from './session-keys.ts';
import type { SessionLoad, WriterFigures, WriterSample } from './sustained-load.ts';

const SAMPLES = 60;
const SAMPLE_MS_MIN = 250;

const load = JSON.parse(process.argv[2]!) as SessionLoad;
const { url, store, ttlS, durationS, overwriteKeys, writesPerS, writesMax = Infinity } = load;
const { host } = new URL(url);
const clientId = randomUUID();
const connect = realRawConnect(new RealClock());
const latencies = new LatencyHistogram();
const counts = { started: 0, written: 0, refused: 0, samples: 0 };
let interval = { startMs: 0, written: 0, longestMs: 0 };

const writers = await Promise.all(Array.from({ length: load.connections }, openWriter));
const cpuBefore = process.cpuUsage();
const startMs = performance.now();
interval.startMs = startMs;
const sampleMs = Math.max(SAMPLE_MS_MIN, (durationS * 1_000) / SAMPLES);
const sampler = setInterval(printSample, sampleMs);
await Promise.all(writers.map((write) => write()));
clearInterval(sampler);
// A much shorter last interval would give a meaningless rate, unless it holds the end of a stall.
if (
  counts.samples === 0 ||
  Math.max(performance.now() - interval.startMs, interval.longestMs) > sampleMs / 2
) {
  printSample();
}
printResult();

/** Connects, and returns a function that writes on this connection until the load is over. */
async function openWriter(): Promise<() => Promise<void>> {
  const done = Promise.withResolvers<void>();
  let dueMs = 0;
  const onReply = (status: number): void => {
    record(status, performance.now() - dueMs);
    writeNext();
  };
  const parser = store === 'shiplog' ? new HttpAnswerParser(onReply) : new RespAnswerParser(onReply);
  const connection = await connect(url, { onBytes: (bytes) => parser.push(bytes), onLost: done.reject });
  const send = (index: number): void => connection.write([Buffer.from(requestOf(index), 'latin1')]);

  function writeNext(): void {
    const nowMs = performance.now();
    const index = counts.started;
    // At a fixed rate, a wait counts from the due time, so that a stall shows in every write that it delays.
    dueMs = writesPerS === undefined ? nowMs : startMs + (index * 1_000) / writesPerS;
    if (index >= writesMax || Math.max(nowMs, dueMs) >= startMs + durationS * 1_000) {
      connection.close();
      done.resolve();
      return;
    }
    counts.started += 1;
    if (dueMs > nowMs) setTimeout(send, dueMs - nowMs, index);
    else send(index);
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
  interval.longestMs = Math.max(interval.longestMs, waitMs);
  if (status === 200) {
    counts.written += 1;
    interval.written += 1;
  } else {
    counts.refused += 1;
  }
}

function printSample(): void {
  const nowMs = performance.now();
  const sample: WriterSample = {
    atS: (nowMs - startMs) / 1_000,
    written: counts.written,
    writesPerS: (1_000 * interval.written) / (nowMs - interval.startMs),
    longestMs: interval.longestMs,
  };
  console.log(`SAMPLE ${counts.samples} ${JSON.stringify(sample)}`);
  counts.samples += 1;
  interval = { startMs: nowMs, written: 0, longestMs: 0 };
}

function printResult(): void {
  if (counts.written === 0) throw new Error(`${url} took no write, and refused ${counts.refused}`);
  const elapsedMs = performance.now() - startMs;
  const cpu = process.cpuUsage(cpuBefore);
  const figures: WriterFigures = {
    written: counts.written,
    refused: counts.refused,
    writesPerS: (1_000 * counts.written) / elapsedMs,
    latencyMs: latencies.figures!,
    cpuShare: (cpu.user + cpu.system) / 1_000 / elapsedMs,
  };
  console.log(`RESULT ${JSON.stringify(figures)}`);
}
