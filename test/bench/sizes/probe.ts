/** A light load through the gateway, which shows what an application notices of a step. */
import { randomUUID } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import { messageOf } from '../../../lib/base/errors.ts';

export const PROBE_DATABASE = 0;
const PAUSE_MS = 20;

export interface ProbeFigures {
  /** The longest time for a SET and the GET after it. */
  readonly longestMs: number;
  readonly p99Ms: number;
  readonly errors: readonly string[];
}

export async function probeUntil(redis: Redis, signal: AbortSignal, key = 'probe'): Promise<ProbeFigures> {
  const waitsMs: number[] = [];
  const errors: string[] = [];
  while (!signal.aborted) {
    const startMs = performance.now();
    await writeAndRead(redis, key).catch((error: unknown) => errors.push(messageOf(error)));
    waitsMs.push(performance.now() - startMs);
    await wait(PAUSE_MS);
  }
  waitsMs.sort((one, other) => other - one);
  return { longestMs: waitsMs[0] ?? 0, p99Ms: waitsMs[Math.floor(waitsMs.length / 100)] ?? 0, errors };
}

export async function writeAndRead(redis: Redis, key: string): Promise<void> {
  const value = randomUUID();
  await redis.set(key, value);
  const read = await redis.get(key);
  if (read !== value) throw new Error(`GET ${key} returned ${read}, expected ${value}`);
}
