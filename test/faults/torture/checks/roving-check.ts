/**
 * What has to hold when the nodes have come to rest, whatever happened before: every write has one
 * fate, all nodes show the same, and it is what was written.
 */
import type { SeededRandom } from '../../../support/seeded-random.ts';
import { type Fates, checkFates } from './fate-check.ts';
import { compareLogs, verifyNodes } from './final-check.ts';
import type { History } from '../clients/history.ts';
import { type Finding, checkPositions, checkReadings } from './history-check.ts';
import { readLog, readSalvage } from './logged-operation.ts';
import { readKeys } from '../clients/pipelined-reads.ts';
import { Workload } from '../clients/workload.ts';
import { compareDigests } from './table-reader.ts';
import type { SettledCluster, RovingCluster } from '../rig/roving-cluster.ts';

/**
 * Keys that are read one by one besides those of the round; on replicas, all that are. The digests have every
 * key.
 */
const KEYS_SAMPLED = 200;

export interface JudgedRound {
  readonly findings: readonly Finding[];
  /** Writes in salvage files: all, and those that a client had been told are durable. */
  readonly setAside: number;
  readonly acknowledgedSetAside: number;
}

export interface RovingCheckOptions {
  readonly history: History;
  readonly random: SeededRandom;
  readonly mayBeSetAside: boolean;
  /** Keys whose writes are not in the history. The check only compares them between nodes and logs. */
  readonly unrecordedKeys?: readonly string[];
}

export class RovingCheck {
  readonly #options: RovingCheckOptions;
  /** Everything up to here has been judged. */
  #judgedLsn: number;

  constructor(options: RovingCheckOptions, startLsn: number) {
    this.#options = options;
    this.#judgedLsn = startLsn;
  }

  /** Judges all writes since the last time. To be called while nothing is written. */
  async judgeRound(round: number, cluster: RovingCluster, settled: SettledCluster): Promise<JudgedRound> {
    const { history } = this.#options;
    const { visibleLsn } = settled;
    const fates = this.#checkFates(round, cluster, settled);
    this.#judgedLsn = visibleLsn;
    const judged = { setAside: fates.setAside, acknowledgedSetAside: fates.acknowledgedSetAside };
    if (fates.findings.length > 0) return { ...judged, findings: fates.findings };
    history.settleByFate(round, fates.fateOf);

    const ofRound = history.writesIn(round).map(({ key }) => key);
    for (const seat of [settled.primary, ...settled.replicas]) {
      const keys = seat === settled.primary ? ofRound : this.#sample(ofRound);
      const readings = await readKeys(seat.url, [
        ...new Set([...Workload.sharedKeys, ...keys, ...this.#sample(history.keys)]),
      ]);
      const findings = checkReadings(seat.name, readings, history);
      if (findings.length > 0) return { ...judged, findings };
    }
    const different = await Promise.all(
      settled.replicas.map((replica) => compareDigests(settled.primary.url, replica.url, visibleLsn)),
    );
    return { ...judged, findings: different.flat() };
  }

  /** Everything once more, from every side. The nodes are stopped at the end of it. */
  async finish(cluster: RovingCluster, settled: SettledCluster): Promise<readonly Finding[]> {
    const { history, unrecordedKeys = [] } = this.#options;
    const keys = [...new Set([...history.keys, ...Workload.sharedKeys, ...unrecordedKeys])];
    const readings = await readKeys(settled.primary.url, keys);
    const recorded = readings.filter(({ key }) => !unrecordedKeys.includes(key));
    const findings = [
      ...checkReadings(settled.primary.name, recorded, history),
      ...checkPositions(history.records, { isOneHistory: true }),
      ...(await verifyNodes(cluster.urls)),
    ];
    await cluster.stop(settled);
    return [...findings, ...compareLogs(cluster.seats, readings)];
  }

  #checkFates(
    round: number,
    cluster: RovingCluster,
    { primary, visibleLsn, epochTags }: SettledCluster,
  ): Fates {
    const { history, mayBeSetAside, unrecordedKeys = [] } = this.#options;
    return checkFates({
      writes: history.writesIn(round),
      surviving: readLog(primary.dataDirectory, {
        afterLsn: this.#judgedLsn,
        throughLsn: visibleLsn,
        epochTags,
      }).filter(({ key }) => !unrecordedKeys.includes(key)),
      setAside: cluster.seats.flatMap((seat) => readSalvage(seat.dataDirectory)),
      mayBeSetAside,
    });
  }

  #sample(keys: readonly string[]): readonly string[] {
    return Array.from({ length: KEYS_SAMPLED }, () => this.#options.random.pick(keys));
  }
}
