import { expect } from 'chai';
import { existsSync, rmSync } from 'node:fs';

import type { Row, RowContext, RowResult } from './row.ts';
import { runRow, sharesOf } from './row-run.ts';

describe('runRow', () => {
  it('gives every round to one cluster, and ranges of nearly the same length', () => {
    expect(sharesOf(30, 4)).to.deep.equal([
      { firstRound: 1, rounds: 8 },
      { firstRound: 9, rounds: 7 },
      { firstRound: 16, rounds: 8 },
      { firstRound: 24, rounds: 7 },
    ]);
  });

  it('makes no cluster for a few rounds', () => {
    expect(sharesOf(13, 4).map(({ rounds }) => rounds)).to.deep.equal([7, 6]);
    expect(sharesOf(1, 4)).to.deep.equal([{ firstRound: 1, rounds: 1 }]);
  });

  it('gives no cluster more rounds than it can carry, and runs as many at a time as there are jobs', async () => {
    expect(sharesOf(200, 2).map(({ rounds }) => rounds)).to.deep.equal([50, 50, 50, 50]);
    let running = 0;
    const together: number[] = [];
    const row = rowThat(async (context) => {
      together.push((running += 1));
      await new Promise(setImmediate);
      running -= 1;
      return resultOf(context, []);
    });
    const report = await runRow(row, { rounds: 200, jobs: 2, seed: 1 });
    expect('result' in report && report.result).to.deep.include({
      rounds: 200,
      notes: [1, 51, 101, 151].map((first, index) => `cluster ${index + 1}: from ${first}`),
    });
    expect(together).to.deep.equal([1, 2, 2, 2]);
  });

  it('runs clusters side by side, each with a directory and chance of its own, and adds up what they found', async () => {
    const begun: RowContext[] = [];
    const draws = new Set<number>();
    let allHaveBegun: () => void;
    const together = new Promise<void>((resolve) => (allHaveBegun = resolve));
    const progress: number[] = [];
    const report = await runRow(
      rowThat(async (context) => {
        begun.push(context);
        draws.add(context.random.uniform());
        if (begun.length === 3) allHaveBegun();
        await together;
        for (let round = 1; round <= context.rounds; round += 1) {
          context.onRound({ round, acknowledged: 10, refused: 0, unknown: 0 });
        }
        return resultOf(context, []);
      }),
      { rounds: 18, jobs: 3, seed: 1, onRound: ({ round }) => progress.push(round) },
    );
    expect(report).to.deep.include({
      name: 'fake',
      keptDirectories: [],
      result: {
        rounds: 18,
        acknowledged: 180,
        refused: 18,
        unknown: 0,
        findings: [],
        notes: ['cluster 1: from 1', 'cluster 2: from 7', 'cluster 3: from 13'],
      },
    });
    expect(draws.size).to.equal(3);
    expect(new Set(begun.map(({ workbench }) => workbench.directory)).size).to.equal(3);
    expect(begun.some(({ workbench }) => existsSync(workbench.directory))).to.equal(false);
    expect(progress).to.deep.equal(Array.from({ length: 18 }, (_, index) => index + 1));
  });

  it('keeps one cluster where the row can use no other', async () => {
    const begun: RowContext[] = [];
    await runRow(
      { ...rowThat(async (context) => (begun.push(context), resultOf(context, []))), isOneCluster: true },
      { rounds: 18, jobs: 3, seed: 1 },
    );
    expect(begun.map(({ firstRound, rounds }) => ({ firstRound, rounds }))).to.deep.equal([
      { firstRound: 1, rounds: 18 },
    ]);
  });

  it('tells what one cluster lost and keeps its files, and lets the others go on', async () => {
    const lost = { kind: 'lost', key: 'key', detail: 'is gone' } as const;
    const report = await runRow(
      rowThat(async (context) => resultOf(context, context.firstRound === 1 ? [lost] : [])),
      { rounds: 12, jobs: 2, seed: 1 },
    );
    expect('result' in report && report.result).to.deep.include({ rounds: 12, findings: [lost] });
    expect(report.keptDirectories).to.have.length(1);
    for (const directory of report.keptDirectories) rmSync(directory, { recursive: true });
  });

  it('can not tell when a cluster could not, and says why of each', async () => {
    const failures = ['it did not start', 'it hung'].map((message) => new Error(message));
    const run: Row['run'] = async (context) =>
      context.firstRound === 1
        ? resultOf(context, [])
        : Promise.reject(failures[context.firstRound === 7 ? 0 : 1]!);
    const report = await runRow(rowThat(run), { rounds: 18, jobs: 3, seed: 1 });
    expect(report).to.deep.include({ failures }).and.not.to.have.property('result');
    for (const directory of report.keptDirectories) rmSync(directory, { recursive: true });
  });
});

function rowThat(run: Row['run']): Row {
  return { name: 'fake', summary: '', requirements: [], rounds: { full: 1, release: 1, short: 1 }, run };
}

function resultOf({ firstRound, rounds }: RowContext, findings: RowResult['findings']): RowResult {
  return {
    rounds,
    acknowledged: 10 * rounds,
    refused: rounds,
    unknown: 0,
    findings,
    notes: [`from ${firstRound}`],
  };
}
