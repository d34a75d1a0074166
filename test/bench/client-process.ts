/** Writes with the JavaScript client, as a process of the bench: client-process.ts JSON, see GeneratedLoad. */
import { readFileSync } from 'node:fs';
import { connect } from '../../lib/client/node-index.ts';
import { LatencyHistogram } from '../../lib/tools/load-generator/latency-histogram.ts';
import { keyAt } from '../../lib/tools/load-generator/protocol.ts';
import { type GeneratedFigures, type GeneratedLoad, tokenIn } from './generated-load.ts';

const { url, tokenFile, caFile, keys, valueBytes, plan } = JSON.parse(process.argv[2]!) as GeneratedLoad;
const client = connect(url, { token: tokenIn(tokenFile!), ca: readFileSync(caFile!) });
const value = 'v'.repeat(valueBytes);

// A new process first has to connect, and to compile the client.
const warmUp = await write(plan.durationMs! / 2);
const figures = await write(plan.durationMs!);
console.log(`RESULT ${JSON.stringify({ ...figures, answered: warmUp.answered + figures.answered })}`);

async function write(durationMs: number): Promise<GeneratedFigures> {
  const latencies = new LatencyHistogram();
  const cpuBefore = process.cpuUsage();
  const startMs = performance.now();
  let answered = 0;
  const call = async (): Promise<void> => {
    for (let sentMs = startMs; sentMs < startMs + durationMs; sentMs = performance.now()) {
      await client.set(keyAt(Math.floor(Math.random() * keys)), value);
      latencies.record(performance.now() - sentMs);
      answered += 1;
    }
  };
  await Promise.all(Array.from({ length: plan.connections }, call));
  const elapsedMs = performance.now() - startMs;
  const { user, system } = process.cpuUsage(cpuBefore);
  const { p50, p99 } = latencies.figures!;
  const cpuShare = (user + system) / 1_000 / elapsedMs;
  return { answered, rate: (1_000 * answered) / elapsedMs, p50Ms: p50, p99Ms: p99, cpuShare };
}
