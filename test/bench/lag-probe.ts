/**
 * lag-probe.ts PRIMARY REPLICA WRITES_PER_S SECONDS KEYS VALUE_BYTES WARM_UP_MS
 *
 * Writes to the primary at a fixed rate, and beside that measures how far the replica is behind.
 */
import { HttpProtocol } from '../../lib/cli/bench/http-protocol.ts';
import { LagProbe } from '../../lib/cli/bench/lag-probe.ts';
import { LoadGenerator } from '../../lib/cli/bench/load-generator.ts';
import { mixedWorkload } from '../../lib/cli/bench/workload.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { RealRandom } from '../../lib/env/real-random.ts';
import { realRawConnect } from '../../lib/env/network/real-raw-connection.ts';

const CONNECTIONS = 64;

const [url, replicaUrl, ...numbers] = process.argv.slice(2) as [string, string, ...string[]];
const [writesPerS, seconds, keys, valueBytes, warmUpMs] = numbers.map(Number) as [
  number,
  number,
  number,
  number,
  number,
];
const clock = new RealClock();
const connect = realRawConnect(clock);

const lagsMs: number[] = [];
const countsFromMs = clock.monotonicMs() + warmUpMs;
const firstLag = Promise.withResolvers<void>();
const loadEnded = new AbortController();
const probe = new LagProbe({ clock, connect, url, replicaUrl, index: 0, onLag: noteLag }).run(
  loadEnded.signal,
);
const generator = new LoadGenerator({
  clock,
  connect,
  url,
  protocol: new HttpProtocol({ url, valueBytes }),
  workload: mixedWorkload(new RealRandom(), 0, keys),
  plan: {
    connections: CONNECTIONS,
    pipeline: 1,
    durationMs: warmUpMs + seconds * 1_000,
    requestsPerS: writesPerS,
  },
  // The nodes need these cores, too, and latencies are not asked for.
  spinMs: 0,
});
const { requestsPerS, failed, gaveUp, errors } = await generator.run();
// On a busy machine, a short load can be over before the first sample.
await Promise.race([firstLag.promise, probe]);
loadEnded.abort();
const { error } = await probe;
if (failed > 0 || gaveUp !== null || error !== null) {
  throw new Error(`the lag can't be measured: ${error ?? JSON.stringify(errors)}`);
}
console.log(`RESULT ${JSON.stringify({ lagsMs, writesPerS: requestsPerS })}`);

function noteLag(lagMs: number): void {
  if (clock.monotonicMs() < countsFromMs) return;
  lagsMs.push(lagMs);
  firstLag.resolve();
}
