/** A load by Shiplog's own generator, in a process of its own. */
import { join } from 'node:path';
import type { LoadFigures } from '../../lib/tools/load-generator/load-figures.ts';
import type { LoadPlan } from '../../lib/tools/load-generator/load-generator.ts';
import { BenchProcess, GENERATOR_CORE } from './bench-process.ts';

export interface GeneratedLoad {
  readonly url: string;
  readonly protocol: 'http' | 'resp' | 'postgres';
  readonly tokenFile?: string;
  readonly caFile?: string;
  /** `fill` writes each key once; `mostly-get` writes a tenth. */
  readonly what: 'get' | 'set' | 'mostly-get' | 'fill';
  readonly keys: number;
  readonly valueBytes: number;
  readonly plan: LoadPlan;
  /** Each write is answered once so many replicas have it on their disks. */
  readonly replicas?: number;
}

export interface GeneratedFigures {
  readonly load: LoadFigures;
  /** Of the generator's core: near 1, it is the generator that is measured. */
  readonly cpuShare: number;
}

/** @throws Error if any request failed or found nothing: figures with those in them mean nothing. */
export async function generateLoad(load: GeneratedLoad): Promise<GeneratedFigures> {
  const command = [process.execPath, join(import.meta.dirname, 'load-process.ts'), JSON.stringify(load)];
  const child = new BenchProcess(command, GENERATOR_CORE);
  const figures = await child.result<GeneratedFigures>();
  const { answered, failed, missing, errors, gaveUp } = figures.load;
  if (failed + missing > 0 || answered === 0 || gaveUp !== null) {
    throw new Error(
      `${load.what} on ${load.url}: ${answered} answered, ${missing} found no key, ${failed} failed: ` +
        JSON.stringify(errors),
    );
  }
  return figures;
}
