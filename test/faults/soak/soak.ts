/** The course of a soak: install, load with failovers, and judge. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../lib/base/errors.ts';
import { MIB } from '../../../lib/base/limits.ts';
import { whole } from '../../bench/markdown.ts';
import { median } from '../../bench/statistics.ts';
import { CACHE_BOUND_BYTES, CACHE_PREFIX } from './bounded-cache.ts';
import { type Deployment, GATEWAY_SOCKET, type Settings } from './deployment.ts';
import { Failovers } from './failovers.ts';
import { checkSecrecy } from './archive-search.ts';
import { checkDigests, checkExpiry, checkRestore } from './final-checks.ts';
import { ARCHIVE_BYTES_MAX, gaugesOf } from './gauges.ts';
import { Load } from './load.ts';
import type { Report } from './report.ts';
import { sample } from './sampler.ts';
import { Tally } from './tally.ts';

/** In a shorter run, the warm-up lasts beyond the first third. */
const JUDGED_MINUTES_MIN = 20;
/** A write replaces one page of at most 16 KiB, and the root that lists the pages, however large the tag is. */
const TAG_WRITE_BYTES_MAX = 25_000;
/** Writes and failovers empty the near caches, and a busy machine ends their leases. Most reads still hit. */
const HIT_SHARE_MIN = 0.1;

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
  await load.fill();
  await checkTagWrite('at first', deployment, load, report);
  load.start();
  const failovers = new Failovers(deployment, load);
  const sampling = sample(gaugesOf(deployment, load.tag), samplesFile, AbortSignal.timeout(minutes * 60_000));
  await report.check('each planned failover succeeded', () => causeFailovers(failovers, options));
  for (const [gauge, series] of await sampling) {
    report.addLevel(gauge, series, { isJudged: minutes >= JUDGED_MINUTES_MIN && gauge.restarts !== true });
  }
  reportLoad(report, tally, failovers);

  log('the final checks begin');
  await report.check('expired sessions left both tables', async () =>
    checkExpiry(deployment, await load.finish()),
  );
  await report.check('eviction spared all other keys', () =>
    load.withClient((redis) => load.cache.checkBystanders(redis)),
  );
  await checkTagWrite('at last', deployment, load, report);
  for (const [index, { name }] of deployment.gateways.entries()) {
    await report.check(`${name} shows exactly the members of the tag`, () =>
      load.withClient((redis) => load.tag.checkMembers(redis), sockets[index]),
    );
    await report.check(`${name} used its near cache`, async () => {
      const info = await load.withClient((redis) => redis.info('shiplog'), sockets[index]);
      checkNearCache(name, info, load.hotKeys.readCount / sockets.length, report);
    });
  }
  await report.check('no acknowledged write was lost, and no reply was wrong', () => {
    const { wrongReplyCount, wrongReplyExamples } = tally;
    assert.ok(wrongReplyCount === 0, [`${wrongReplyCount} wrong replies`, ...wrongReplyExamples].join('\n'));
  });
  await report.check('node1 and the gateways never restarted', () =>
    assert.deepEqual(survivorPids(), pidsBefore),
  );
  await report.check('the digests of both nodes are equal', () => checkDigests(deployment));
  await report.check('a restore from the archive equals the table', () => checkRestore(deployment));
  const secrecy = deployment.isEncrypted
    ? 'no object shows a key or a value'
    : 'the plain objects show keys and values';
  await report.check(secrecy, () => checkSecrecy(deployment));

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
    // The bytes decide how much log stays, so that its size does not depend on how busy the machine is.
    retentionBytesMin: '16MiB',
    retentionMsMin: '1m',
    idempotencyMs: `${keptMinutes}m`,
    archiveMaxBytes: `${ARCHIVE_BYTES_MAX / MIB}MiB`,
    // Retention joins only small objects. At the default interval, this load would make none.
    archiveIntervalMs: '3s',
    evict: [`${CACHE_PREFIX}=${CACHE_BOUND_BYTES / MIB}MiB`],
  };
}

/** Measures a write to the tag while the rest of the load stands still. */
function checkTagWrite(when: string, deployment: Deployment, load: Load, report: Report): Promise<void> {
  return report.check(`a write to the tag was cheap ${when}`, async () => {
    // Both nodes write the same log, and node1 never restarts.
    const writtenLogBytes = (): Promise<number> => deployment.writtenLogBytes(deployment.nodes[0]!);
    await deployment.untilReady();
    const bytes = await load.withClient((redis) => load.tag.measureWrite(redis, writtenLogBytes));
    report.add(
      `log per write to the tag, at ${whole(load.tag.memberCount)} members`,
      `${whole(bytes)} bytes`,
    );
    assert.ok(
      bytes > 0 && bytes <= TAG_WRITE_BYTES_MAX,
      `it took ${bytes} bytes, expected at most ${TAG_WRITE_BYTES_MAX}`,
    );
  });
}

/** @param info is the gateway's reply to INFO. */
function checkNearCache(name: string, info: string, readCount: number, report: Report): void {
  const figureOf = (field: string): number =>
    Number(new RegExp(`^shiplog_near_cache_${field}:(\\d+)`, 'm').exec(info)?.[1]);
  const [hits, recalls] = [figureOf('hits'), figureOf('recalls')];
  const figures = `${whole(hits)} hits, ${whole(recalls)} recalls, about ${whole(readCount)} reads of hot keys`;
  report.add(`near cache of ${name}`, figures);
  assert.ok(hits >= HIT_SHARE_MIN * readCount && recalls > 0, figures);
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
