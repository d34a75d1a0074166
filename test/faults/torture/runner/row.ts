import type { Requirement } from '../../../support/requires.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { Finding } from '../checks/history-check.ts';
import type { Workbench } from '../rig/workbench.ts';

/** One kind of fault, and how to find out that it does no harm. */
export interface Row {
  readonly name: string;
  /** One line for `--help`. */
  readonly summary: string;
  readonly requirements: readonly Requirement[];
  readonly rounds: {
    /** The rounds of the nightly workflow, which take hours in all. */
    readonly full: number;
    /** The rounds before a release. They are enough for each kind of fault of the row to strike. */
    readonly release: number;
    /** A few: what `--short` and the tests run. 0 where it has none of them, or the fault strikes in `in-turn`. */
    readonly short: number;
  };
  /**
   * Its rounds add up, or it measures something that others beside it would disturb: no second cluster can
   * help.
   */
  readonly isOneCluster?: true;
  /** The load includes keys that expire, and range deletes. */
  readonly hasBulkKeys?: true;
  /** The row fails if a recovery takes too long, so a release run starts no other row beside it. */
  readonly judgesTime?: true;
  /**
   * Returns early at the first round with a finding.
   * @throws Error when it can't tell: a node that does not come up, a round without enough writes.
   */
  run(context: RowContext): Promise<RowResult>;
}

export interface RowContext {
  /**
   * 1, or where this cluster's share of the row begins: what goes in turn goes by the number of the round.
   */
  readonly firstRound: number;
  readonly rounds: number;
  readonly random: SeededRandom;
  readonly workbench: Workbench;
  /** Of the nodes' processes. */
  readonly nodeEnvironment: NodeJS.ProcessEnv;
  /** After each round. */
  readonly onRound: (progress: RoundProgress) => void;
}

export interface RoundProgress {
  readonly round: number;
  readonly acknowledged: number;
  readonly refused: number;
  readonly unknown: number;
}

export interface RowResult {
  /** Those that were carried out and judged. */
  readonly rounds: number;
  readonly acknowledged: number;
  readonly refused: number;
  readonly unknown: number;
  readonly findings: readonly Finding[];
  /** What the fault really hit, in the row's own words. */
  readonly notes: readonly string[];
}

export function sumOf(results: readonly RowResult[]): RowResult {
  const sum = (count: (result: RowResult) => number): number =>
    results.reduce((total, result) => total + count(result), 0);
  return {
    rounds: sum(({ rounds }) => rounds),
    acknowledged: sum(({ acknowledged }) => acknowledged),
    refused: sum(({ refused }) => refused),
    unknown: sum(({ unknown }) => unknown),
    findings: results.flatMap(({ findings }) => findings),
    notes: results.flatMap(({ notes }) => notes),
  };
}

/** Acknowledged, but not (any more) there or not certain to be. */
export function lostOf(findings: readonly Finding[]): number {
  return findings.filter(({ kind }) => kind === 'lost' || kind === 'stale' || kind === 'unsynced').length;
}

/** There, but in a way that nobody asked for. */
export function phantomOf(findings: readonly Finding[]): number {
  return findings.length - lostOf(findings);
}
