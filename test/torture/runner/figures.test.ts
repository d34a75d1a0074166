import { expect } from 'chai';

import { withFigures } from './figures.ts';
import type { RowReport } from './row-run.ts';

const DOCUMENT = `# Torture

| row | commit | rounds | acknowledged | refused | unknown | lost | phantom | time |
|---|---|--:|--:|--:|--:|--:|--:|--:|
| \`pause\` | aaaaaaa | 3 | 9412 | 0 | 0 | 0 | 0 | 15 s |
| \`clock\` | aaaaaaa | 2 | 5350 | 0 | 0 | 0 | 0 | 18 s |

- \`pause\`: a note.
`;

describe('withFigures', () => {
  it('puts a row that has run in the place of its line, and a new one at the end', () => {
    const changed = withFigures(DOCUMENT, [reportOf('pause', 100), reportOf('chaos', 5)], 'bbbbbbb');
    expect(changed).to.equal(
      DOCUMENT.replace(
        '| `pause` | aaaaaaa | 3 | 9412 | 0 | 0 | 0 | 0 | 15 s |',
        '| `pause` | bbbbbbb | 100 | 1000 | 2 | 3 | 1 | 0 | 61 s |',
      ).replace('18 s |\n', '18 s |\n| `chaos` | bbbbbbb | 5 | 1000 | 2 | 3 | 1 | 0 | 61 s |\n'),
    );
  });

  it('appends the table to a page that has none', () => {
    expect(withFigures('# Reliability\n', [reportOf('pause', 100)], 'bbbbbbb').split('\n')).to.deep.equal([
      '# Reliability',
      '',
      '## Latest results',
      '',
      ...DOCUMENT.split('\n').slice(2, 4),
      '| `pause` | bbbbbbb | 100 | 1000 | 2 | 3 | 1 | 0 | 61 s |',
      '',
    ]);
  });

  it('adds to a line of the same commit', () => {
    const changed = withFigures(DOCUMENT, [reportOf('pause', 100)], 'aaaaaaa');
    expect(changed).to.equal(
      DOCUMENT.replace('| 3 | 9412 | 0 | 0 | 0 | 0 | 15 s |', '| 103 | 10412 | 2 | 3 | 1 | 0 | 76 s |'),
    );
  });

  it('leaves the line of a row that could not tell', () => {
    expect(
      withFigures(
        DOCUMENT,
        [{ name: 'pause', elapsedMs: 1, keptDirectories: [], failures: [new Error('no start')] }],
        'bbbbbbb',
      ),
    ).to.equal(DOCUMENT);
  });
});

function reportOf(name: string, rounds: number): RowReport {
  const findings = [{ kind: 'lost', key: 'key', detail: 'is gone' }] as const;
  return {
    name,
    elapsedMs: 61_000,
    keptDirectories: [],
    result: { rounds, acknowledged: 1_000, refused: 2, unknown: 3, findings, notes: [] },
  };
}
