import { readFileSync } from 'node:fs';
import { expect } from 'chai';

import { withFigures, withSummary } from './figures.ts';
import type { RowReport } from './row-run.ts';

const rows = [{ name: 'pause' }, { name: 'clock' }];

const DOCUMENT = `# Reliability

| campaign, at aaaaaaa | rounds | acknowledged writes | lost | other failures |
|---|--:|--:|--:|--:|
| \`pause\` | 3 | 9,412 | 0 | 2 |
| \`clock\` | 2 | 5,350 | 0 | 0 |

A note.
`;

const NEW_TABLE = `| campaign, at bbbbbbb | rounds | acknowledged writes | lost | other failures |
|---|--:|--:|--:|--:|
| \`pause\` | 100 | 1,000 | 1 | 0 |
| \`clock\` | 0 | 0 | 0 | 0 |
`;

const RUN = { name: 'pause', elapsedMs: 61_000, keptDirectories: [] };
const LOSS: RowReport = {
  ...RUN,
  result: {
    rounds: 100,
    acknowledged: 1_000,
    refused: 2,
    unknown: 3,
    findings: [{ kind: 'lost', key: 'key', detail: 'is gone' }],
    notes: [],
  },
};

describe('withFigures', () => {
  it('drops all results of another commit', () => {
    const changed = withFigures(DOCUMENT, { commit: 'bbbbbbb', rows, reports: [LOSS] });
    expect(changed).to.equal(`# Reliability\n\n${NEW_TABLE}\nA note.\n`);
  });

  it('appends the table to a page that has none', () => {
    const changed = withFigures('# Reliability\n', { commit: 'bbbbbbb', rows, reports: [LOSS] });
    expect(changed).to.equal(`# Reliability\n\n${NEW_TABLE}`);
  });

  it('adds to the results of the same commit', () => {
    const changed = withFigures(DOCUMENT, { commit: 'aaaaaaa', rows, reports: [LOSS] });
    expect(changed).to.equal(DOCUMENT.replace('3 | 9,412 | 0 | 2', '103 | 10,412 | 1 | 2'));
  });

  it('counts a run that could not finish as a failure', () => {
    const reports = [{ ...RUN, failures: [new Error('no start')] }];
    const changed = withFigures(DOCUMENT, { commit: 'aaaaaaa', rows, reports });
    expect(changed).to.equal(DOCUMENT.replace('9,412 | 0 | 2', '9,412 | 0 | 3'));
  });
});

describe('withSummary', () => {
  it('sums up the table in the manual, and counts only the campaigns that have run', () => {
    const page = readFileSync(new URL('../../../../docs/reference/reliability.md', import.meta.url), 'utf8');
    expect(withSummary(page, DOCUMENT)).to.include(
      '\nAt commit aaaaaaa, 2 of the 2 campaigns ran 5 rounds in all, with 0 lost writes and 2 other failures.\n',
    );
    expect(withSummary(page, NEW_TABLE)).to.include(
      '1 of the 2 campaigns ran 100 rounds in all, with 1 lost',
    );
  });
});
