/** Shiplog's own load generator as a process of the bench: load-process.ts JSON, see GeneratedLoad. */
import { readFileSync } from 'node:fs';
import { LoadGenerator } from '../../lib/tools/load-generator/load-generator.ts';
import { type Workload, mixedWorkload } from '../../lib/tools/load-generator/workload.ts';
import { realRawConnect } from '../../lib/env/network/real-raw-connection.ts';
import { NO_TLS } from '../../lib/env/network/tls-credentials.ts';
import { RealRandom } from '../../lib/env/real-environment.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { withLogin } from './deployed/postgres-protocol.ts';
import { fillOrder } from './fill-order.ts';
import { type GeneratedLoad, type GeneratedFigures, protocolOf } from './generated-load.ts';

const READ_PERCENT = { get: 100, 'mostly-get': 90, set: 0 } as const;

const options = JSON.parse(process.argv[2]!) as GeneratedLoad;
const { url, protocol, keys, what, plan, caFile, ttlS } = options;
const clock = new RealClock();
const connect = realRawConnect(clock, () => ({
  ...NO_TLS,
  serverCas: caFile && readFileSync(caFile, 'utf8'),
}));
const open = protocol === 'postgres' ? withLogin(connect, ttlS) : connect;
let cpuBefore = process.cpuUsage();
const load = await new LoadGenerator({
  clock,
  // The load begins when the last connection is open.
  connect: (...args) => open(...args).finally(() => (cpuBefore = process.cpuUsage())),
  url,
  protocol: protocolOf(options),
  workload: what === 'fill' ? fillWorkload() : mixedWorkload(new RealRandom(), READ_PERCENT[what], keys),
  plan: what === 'fill' ? { ...plan, requestsMax: keys } : plan,
}).run();
const cpu = process.cpuUsage(cpuBefore);
const { answered, failed, missing, errors, gaveUp } = load;
if (failed + missing > 0 || answered === 0 || gaveUp !== null) {
  throw new Error(
    `${what} on ${url}: ${answered} answered, ${missing} found no key, ${failed} failed: ` +
      JSON.stringify(errors),
  );
}
const figures: GeneratedFigures = {
  answered,
  rate: load.requestsPerS,
  p50Ms: load.all.latencyMs!.p50,
  p99Ms: load.all.latencyMs!.p99,
  cpuShare: (cpu.user + cpu.system) / 1_000 / load.elapsedMs,
};
console.log(`RESULT ${JSON.stringify(figures)}`);

function fillWorkload(): Workload {
  const order = fillOrder(keys).values();
  return { kind: () => 'set', key: () => order.next().value! };
}
