/** A load by wrk, by Shiplog's own generator or by its JavaScript client, in a process of its own. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { HttpProtocol } from '../../lib/tools/load-generator/http-protocol.ts';
import type { LoadPlan } from '../../lib/tools/load-generator/load-generator.ts';
import { KEY_PREFIX, type Protocol, keyAt } from '../../lib/tools/load-generator/protocol.ts';
import { BenchProcess, GENERATOR_CORE } from './bench-process.ts';
import { etcdProtocol, webdisProtocol } from './deployed/http-protocols.ts';
import { PostgresProtocol } from './deployed/postgres-protocol.ts';
import { RespProtocol } from './resp-protocol.ts';

export interface GeneratedLoad {
  readonly url: string;
  readonly protocol: 'http' | 'etcd' | 'webdis' | 'resp' | 'postgres';
  readonly tokenFile?: string;
  readonly caFile?: string;
  /** `fill` writes each key once, in random order; `mostly-get` writes a tenth. */
  readonly what: 'get' | 'set' | 'mostly-get' | 'fill';
  readonly keys: number;
  readonly valueBytes: number;
  /** The TTL that each write gives its key. */
  readonly ttlS?: number | undefined;
  readonly plan: LoadPlan;
  /** Writes with the JavaScript client, at the nodes' default ack level. */
  readonly usesClient?: boolean;
  /** Each write is answered once so many replicas have it on their disks. */
  readonly replicas?: number;
}

export interface GeneratedFigures {
  /** All requests that the servers have answered, also those of a warm-up. */
  readonly answered: number;
  readonly rate: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Of the generator's core: near 1, it is the generator that is measured. */
  readonly cpuShare: number;
}

/** @throws Error if any request failed or found nothing: figures with those in them mean nothing. */
export function generateLoad(load: GeneratedLoad): Promise<GeneratedFigures> {
  if (load.what === 'get' && ['http', 'etcd', 'webdis'].includes(load.protocol)) return readWithWrk(load);
  const program = load.usesClient === true ? 'client-process.ts' : 'load-process.ts';
  const command = [process.execPath, join(import.meta.dirname, program), JSON.stringify(load)];
  return new BenchProcess(command, GENERATOR_CORE).result();
}

export function protocolOf({
  url,
  protocol,
  valueBytes,
  ttlS,
  tokenFile,
  replicas = 0,
}: GeneratedLoad): Protocol {
  const accessToken = tokenFile && tokenIn(tokenFile);
  const protocols = {
    http: () =>
      new HttpProtocol({ url, valueBytes, ttlS, accessToken, ...(replicas > 0 && { ack: replicas }) }),
    etcd: () => etcdProtocol(valueBytes),
    webdis: () => webdisProtocol(valueBytes, ttlS),
    resp: () => new RespProtocol(valueBytes, replicas, ttlS),
    postgres: () => new PostgresProtocol(valueBytes),
  };
  return protocols[protocol]();
}

export function tokenIn(tokenFile: string): string {
  return readFileSync(tokenFile, 'utf8').trim().split(/\s/).at(-1)!;
}

async function readWithWrk(load: GeneratedLoad): Promise<GeneratedFigures> {
  const { url, keys, plan } = load;
  const { bytes, digitsAt } = protocolOf(load).template('get');
  const head = bytes.toString('latin1', 0, digitsAt);
  const tail = bytes.toString('latin1', digitsAt + keyAt(0).length - KEY_PREFIX.length);
  const command = [
    ...['wrk', '--threads', '1', '--connections', String(plan.connections), '--timeout', '60'],
    ...['--duration', String(Math.ceil(plan.durationMs! / 1_000))],
    ...['--script', join(import.meta.dirname, 'wrk.lua'), url, '--', head, tail, String(keys)],
  ];
  const wrk = new BenchProcess(command, GENERATOR_CORE);
  const { failed, ...figures } = await wrk.result<GeneratedFigures & { failed: number }>();
  if (failed > 0 || figures.answered === 0) {
    throw new Error(`get on ${url}: ${figures.answered} answered, ${failed} failed`);
  }
  return figures;
}
