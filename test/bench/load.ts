/** Closed-loop load on one server: every connection sends its next request when it has its answer. */
import { join } from 'node:path';
import { BenchProcess, GENERATOR_CORE, isOnPath } from './bench-process.ts';
import { runWrk } from './wrk.ts';

export interface LoadOptions {
  readonly url: string;
  readonly method: 'get' | 'set';
  readonly connections: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly seconds: number;
  /** Of a connection before each request, in the mean; with wrk only. Default: none. */
  readonly pauseMs?: number;
}

export interface LoadFigures {
  readonly requestsPerS: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

interface GeneratorResult {
  readonly requests: number;
  readonly seconds: number;
  readonly errors: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export type GeneratorName = 'wrk' | 'autocannon';

/** wrk costs a tenth of autocannon per request, so more of what is measured is the server. */
export function chooseGenerator(): GeneratorName {
  return isOnPath('wrk') ? 'wrk' : 'autocannon';
}

/** @throws Error if any request failed: figures with errors in them mean nothing. */
export async function runLoad(generator: GeneratorName, options: LoadOptions): Promise<LoadFigures> {
  const { requests, seconds, errors, p50Ms, p99Ms } = await generate(generator, options);
  if (errors > 0 || requests === 0) {
    throw new Error(`${errors} of ${requests} ${options.method} requests to ${options.url} failed`);
  }
  return { requestsPerS: requests / seconds, p50Ms, p99Ms };
}

function generate(
  generator: GeneratorName,
  { url, method, connections, keys, valueBytes, seconds, pauseMs = 0 }: LoadOptions,
): Promise<GeneratorResult> {
  const what = [method, String(keys), String(valueBytes)];
  if (generator === 'autocannon') {
    const program = join(import.meta.dirname, 'autocannon-load.ts');
    const command = [process.execPath, program, url, ...what, String(connections), String(seconds)];
    return new BenchProcess(command, GENERATOR_CORE).result();
  }
  const script = join(import.meta.dirname, 'wrk-load.lua');
  const args = [`--connections=${connections}`, `--script=${script}`, url, '--', ...what, String(pauseMs)];
  return runWrk(args, seconds);
}
