/** Runs a sustained load of session writes, and lays out its figures. */
import { join } from 'node:path';
import type { LatencyFigures } from '../../../lib/tools/load-generator/latency-histogram.ts';
import { GENERATOR_CORE } from '../bench-process.ts';
import { ms, whole } from '../markdown.ts';
import type { StoreName } from '../peer.ts';
import type { Rig } from './rig.ts';

export const DAY_S = 86_400;

export interface SessionLoad {
  readonly url: string;
  readonly store: StoreName;
  readonly connections: number;
  readonly durationS: number;
  readonly ttlS: number;
  /** Ends the load before `durationS`, after this many writes. */
  readonly writesMax?: number;
  /** Overwrites keys at random among this many. Without it, every key is new. */
  readonly overwriteKeys?: number;
}

export interface WriterFigures {
  readonly written: number;
  readonly refused: number;
  readonly writesPerS: number;
  readonly latencyMs: LatencyFigures;
}

/** Runs a load from the generator's core. */
export function writeSessions(rig: Rig, load: Omit<SessionLoad, 'connections'>): Promise<WriterFigures> {
  const argument = JSON.stringify({ ...load, connections: rig.options.connections });
  const command = [process.execPath, join(import.meta.dirname, 'session-writer.ts'), argument];
  return rig.start(command, GENERATOR_CORE).result<WriterFigures>();
}

export const LOAD_HEADING = ['writes', 'writes/s', 'p50', 'p99', 'longest wait', 'refused'];

export function loadCells({ written, writesPerS, latencyMs, refused }: WriterFigures): readonly string[] {
  const { p50, p99, max } = latencyMs;
  return [whole(written), whole(writesPerS), ms(p50), ms(p99), ms(max), whole(refused)];
}
