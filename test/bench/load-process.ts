/** Shiplog's own load generator as a process of the bench: load-process.ts JSON, see GeneratedLoad. */
import { readFileSync } from 'node:fs';
import { HttpProtocol } from '../../lib/tools/load-generator/http-protocol.ts';
import { LoadGenerator } from '../../lib/tools/load-generator/load-generator.ts';
import { eachKeyOnce, mixedWorkload } from '../../lib/tools/load-generator/workload.ts';
import { realRawConnect } from '../../lib/env/network/real-raw-connection.ts';
import { NO_TLS } from '../../lib/env/network/tls-credentials.ts';
import { RealRandom } from '../../lib/env/real-random.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { PostgresProtocol, withLogin } from './deployed/postgres-protocol.ts';
import type { GeneratedLoad, GeneratedFigures } from './generated-load.ts';
import { RespProtocol } from './resp-protocol.ts';

const READ_PERCENT = { get: 100, 'mostly-get': 90, set: 0 } as const;

const {
  url,
  protocol,
  keys,
  valueBytes,
  what,
  plan,
  tokenFile,
  caFile,
  replicas = 0,
} = JSON.parse(process.argv[2]!) as GeneratedLoad;
const clock = new RealClock();
const connect = realRawConnect(clock, () => ({
  ...NO_TLS,
  serverCas: caFile && readFileSync(caFile, 'utf8'),
}));
const accessToken = tokenFile && readFileSync(tokenFile, 'utf8').trim().split(/\s/).at(-1);
const protocols = {
  http: () => new HttpProtocol({ url, valueBytes, accessToken, ...(replicas > 0 && { ack: replicas }) }),
  resp: () => new RespProtocol(valueBytes, replicas),
  postgres: () => new PostgresProtocol(valueBytes),
};
const cpuBefore = process.cpuUsage();
const load = await new LoadGenerator({
  clock,
  connect: protocol === 'postgres' ? withLogin(connect) : connect,
  url,
  protocol: protocols[protocol](),
  workload: what === 'fill' ? eachKeyOnce('set') : mixedWorkload(new RealRandom(), READ_PERCENT[what], keys),
  plan: what === 'fill' ? { ...plan, requestsMax: keys } : plan,
}).run();
const cpu = process.cpuUsage(cpuBefore);
const figures: GeneratedFigures = { load, cpuShare: (cpu.user + cpu.system) / 1_000 / load.elapsedMs };
console.log(`RESULT ${JSON.stringify(figures)}`);
