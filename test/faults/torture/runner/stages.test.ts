import { readFileSync } from 'node:fs';
import { expect } from 'chai';

import { ROWS } from '../rows/rows.ts';
import { stagesOf } from './stages.ts';

describe('the release run', () => {
  const stages = stagesOf(ROWS, 'release', 4);

  it('has rounds of every row', () => {
    expect(stages.flatMap(({ rows }) => rows)).to.have.members([...ROWS]);
    expect(ROWS.filter(({ rounds }) => rounds.release < 1)).to.deep.equal([]);
  });

  it('runs nothing beside a row that judges time', () => {
    const timed = stages.filter(({ rows }) => rows.some(({ judgesTime }) => judgesTime));
    expect(timed.map(({ rowsAtOnce, jobs }) => rowsAtOnce * jobs)).to.deep.equal([1]);
  });
});

describe('the nightly workflow', () => {
  it('runs each row once', () => {
    const workflow = readFileSync(
      new URL('../../../../.github/workflows/campaigns.yml', import.meta.url),
      'utf8',
    );
    const names = [...workflow.matchAll(/^ {10}- ([\w,-]+)$/gm)].flatMap(([, list]) => list!.split(','));
    expect(names).to.have.members(ROWS.map(({ name }) => name));
  });
});
