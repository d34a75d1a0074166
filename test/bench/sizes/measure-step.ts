/** Runs one step beside the probe, and reports its figures as they come. */
import { globSync, statSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { messageOf } from '../../../lib/base/errors.ts';
import { MIB } from '../../../lib/base/limits.ts';
import { readableBytes } from '../../../lib/base/readable-units.ts';
import { NODE_NAMES } from '../deployed/pair-folder.ts';
import { whole } from '../markdown.ts';
import { memoryOf } from '../process-figures.ts';
import { until } from '../rows/rig.ts';
import { PROBE_DATABASE, probeUntil } from './probe.ts';
import { type Site, WAIT_MS_MAX } from './site.ts';
import type { Step, StepContext } from './steps.ts';

type Measurement = Pick<StepContext, 'site' | 'keys' | 'report'>;

/** A site counts as idle if it writes less than this. The probe alone stays below it. */
const IDLE = { ms: 2_000, bytesMax: 8 * MIB };

/** Returns what went wrong: the step's own error, errors of the probe, and unplanned failovers. */
export async function measureStep(step: Step, measurement: Measurement): Promise<readonly string[]> {
  const { site, report } = measurement;
  const stepEnd = new AbortController();
  const probe = probeUntil(await site.connectRedis(PROBE_DATABASE), stepEnd.signal);
  const faults: string[] = [];
  await runStep(step, measurement).catch((error: unknown) => faults.push(messageOf(error)));
  stepEnd.abort();
  const { longestMs, errors } = await probe;
  report(`${step.name}: longest wait`, `${whole(longestMs)} ms, ${errors.length} errors`);
  return [...faults, ...new Set(errors)];
}

async function runStep(step: Step, measurement: Measurement): Promise<void> {
  const { site, report } = measurement;
  const time: StepContext['time'] = async (label, action, keyCount) => {
    const bytesBefore = keyCount === undefined ? 0 : await bytesWrittenWhenIdle(site);
    const startMs = performance.now();
    const result = await action();
    report(label, `${((performance.now() - startMs) / 1_000).toFixed(2)} s`);
    if (keyCount !== undefined) {
      const bytes = (await bytesWrittenWhenIdle(site)) - bytesBefore;
      report(`${label}: bytes written for each key`, whole(bytes / keyCount));
    }
    return result;
  };
  const before = await site.recover();
  await step.run({ ...measurement, ...before, time });
  const failovers = (await site.recover()).epoch - before.epoch;
  report(`${step.name}: footprint`, footprintOf(site));
  const { plannedFailovers = 0 } = step;
  if (failovers !== plannedFailovers) {
    throw new Error(`saw ${failovers} failovers, expected ${plannedFailovers}`);
  }
}

/** Waits for the work that nodes do after they have answered, such as checkpoints. */
async function bytesWrittenWhenIdle(site: Site): Promise<number> {
  const isIdle = async (): Promise<boolean> => {
    const bytesBefore = site.bytesWritten();
    await wait(IDLE.ms);
    return site.bytesWritten() - bytesBefore < IDLE.bytesMax;
  };
  await until(isIdle, 0, 'the nodes keep writing', WAIT_MS_MAX);
  return site.bytesWritten();
}

/** Describes the larger of the two nodes. */
function footprintOf(site: Site): string {
  const tables = globSync(`${site.folder}/*/data/*/store.sqlite`).map((path) => statSync(path).size);
  const memories = NODE_NAMES.map((name) => memoryOf(site.process(name).pid));
  const largest = (sizes: readonly number[]): string => readableBytes(Math.max(...sizes));
  const resident = largest(memories.map(({ residentBytes }) => residentBytes));
  const anonymous = largest(memories.map(({ anonymousBytes }) => anonymousBytes));
  return `table ${largest(tables)}, RSS ${resident} (${anonymous} anonymous)`;
}
