/** Runs one step beside the probe, and reports its figures as they come. */
import { globSync, statSync } from 'node:fs';
import { messageOf } from '../../../lib/base/errors.ts';
import { readableBytes } from '../../../lib/base/readable-units.ts';
import { NODE_NAMES } from '../deployed/pair-folder.ts';
import { whole } from '../markdown.ts';
import { memoryOf } from '../process-figures.ts';
import { PROBE_DATABASE, probeUntil } from './probe.ts';
import type { Site } from './site.ts';
import type { Step, StepContext } from './steps.ts';

type Measurement = Pick<StepContext, 'site' | 'keys' | 'shuffled' | 'report'>;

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
  const time: StepContext['time'] = async (label, action) => {
    const startMs = performance.now();
    const result = await action();
    report(label, `${((performance.now() - startMs) / 1_000).toFixed(2)} s`);
    return result;
  };
  const before = await site.recover();
  await step.run({ ...measurement, ...before, time });
  report(`${step.name}: footprint`, footprintOf(site));
  const failovers = (await site.recover()).epoch - before.epoch;
  const { plannedFailovers = 0 } = step;
  if (failovers !== plannedFailovers) {
    throw new Error(`saw ${failovers} failovers, expected ${plannedFailovers}`);
  }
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
