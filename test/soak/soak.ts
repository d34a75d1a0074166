/** The course of a soak: install, load with failovers, and judge. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../lib/base/errors.ts';
import { whole } from '../bench/markdown.ts';
import { median } from '../bench/statistics.ts';
import { type Deployment, GATEWAY_SOCKET, type Settings } from './deployment.ts';
import { Failovers } from './failovers.ts';
import { checkDigests, checkExpiry, checkRestore } from './final-checks.ts';
import { gaugesOf } from './gauges.ts';
import { Load } from './load.ts';
import type { Report } from './report.ts';
import { sample } from './sampler.ts';
import { Tally } from './tally.ts';

/** In a shorter run, the warm-up lasts beyond the first third. */
const JUDGED_MINUTES_MIN = 10;

export interface SoakOptions {
  readonly minutes: number;
  readonly failoverIntervalMs: number;
  readonly samplesFile: string;
  readonly log: (line: string) => void;
}

export async function soak(deployment: Deployment, report: Report, options: SoakOptions): Promise<void> {
  const { minutes, samplesFile, log } = options;
  await deployment.install(shortenedSettings(minutes));
  const survivorPids = (): string[] => deployment.survivors.map(({ name, pid }) => `${name}: ${pid}`);
  const pidsBefore = survivorPids();
  const before = await deployment.untilReady();

  log('the load begins');
  const tally = new Tally();
  const sockets = deployment.gateways.map((gateway) => gateway.path(GATEWAY_SOCKET));
  const load = new Load(sockets, tally);
  const failovers = new Failovers(deployment, load);
  const sampling = sample(gaugesOf(deployment), samplesFile, AbortSignal.timeout(minutes * 60_000));
  await report.check('each planned failover succeeded', () => causeFailovers(failovers, options));
  for (const [gauge, series] of await sampling) {
    report.addLevel(gauge, series, { isJudged: minutes >= JUDGED_MINUTES_MIN && gauge.restarts !== true });
  }
  reportLoad(report, tally, failovers);

  log('the final checks begin');
  await report.check('expired sessions left both tables', async () =>
    checkExpiry(deployment, await load.finish()),
  );
  await report.check('no acknowledged write was lost, and no reply was wrong', () => {
    const { wrongReplyCount, wrongReplyExamples } = tally;
    assert.ok(wrongReplyCount === 0, [`${wrongReplyCount} wrong replies`, ...wrongReplyExamples].join('\n'));
  });
  await report.check('node1 and the gateways never restarted', () =>
    assert.deepEqual(survivorPids(), pidsBefore),
  );
  await report.check('the digests of both nodes are equal', () => checkDigests(deployment));
  await report.check('a restore from the archive equals the table', () => checkRestore(deployment));

  const after = await deployment.untilReady();
  const plannedCount = Object.values(failovers.pausesMs).flat().length;
  report.add('unplanned epochs', whole(after.epochNumber - before.epochNumber - plannedCount));
}

/**
 * Returns the settings whose defaults the load would not reach within the first third of a run. The archive
 * gets a size bound, because `archiveRetention` is at least an hour.
 */
export function shortenedSettings(minutes: number): Settings {
  const keptMinutes = Math.min(10, Math.max(1, Math.floor(minutes / 9)));
  return {
    segmentBytes: '1MiB',
    retentionBytesMin: `${2 * keptMinutes}MiB`,
    ...(keptMinutes < 10 && { retentionMsMin: `${keptMinutes}m` }),
    idempotencyMs: `${keptMinutes}m`,
    archiveMaxBytes: `${Math.max(4, Math.round(1.6 * keptMinutes))}MiB`,
  };
}

/** A failover that goes wrong does not end the run. This function throws for all of them at its end. */
async function causeFailovers(
  failovers: Failovers,
  { minutes, failoverIntervalMs, log }: SoakOptions,
): Promise<void> {
  const endMs = performance.now() + minutes * 60_000;
  const problems: string[] = [];
  let dueMs = performance.now() + failoverIntervalMs / 2;
  while (dueMs < endMs) {
    await sleep(Math.max(0, dueMs - performance.now()));
    try {
      log(await failovers.causeNext());
    } catch (error) {
      problems.push(messageOf(error));
      log(`a failover went wrong: ${messageOf(error)}`);
    }
    dueMs = Math.max(dueMs + failoverIntervalMs, performance.now());
  }
  assert.ok(problems.length === 0, problems.join('\n'));
}

function reportLoad(report: Report, tally: Tally, failovers: Failovers): void {
  const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
  for (const [kind, pausesMs] of Object.entries(failovers.pausesMs)) {
    if (pausesMs.length === 0) continue;
    const result = `median ${seconds(median(pausesMs))}, max ${seconds(Math.max(...pausesMs))}`;
    report.add(`write pause, ${pausesMs.length} × ${kind}`, result);
  }
  report.add('reads', whole(tally.readCount));
  report.add('writes', whole(tally.writeCount));
  if (tally.errorCounts.size === 0) report.add('client errors', '0');
  for (const [kind, count] of tally.errorCounts) report.add(`client errors: ${kind}`, whole(count));
}
