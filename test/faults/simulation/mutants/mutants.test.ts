import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { transformSync } from 'esbuild';
import { applyEdit } from './apply-edit.ts';
import type { Bug } from './mutant.ts';
import { MUTANTS } from './mutants.ts';

const ALL_BUGS: readonly Bug[] = [
  'premature-ack',
  'unsynced-tail-trusted',
  'unsynced-data-replicated',
  'torn-append',
  'unsynced-directory',
  'torn-tail-misjudged',
  'unchecked-length',
  'non-atomic-apply',
  'premature-log-removal',
  'stale-promotion',
  'split-brain',
  'divergent-suffix',
  'duplicate-epoch',
  'truncation-at-watermark',
  'empty-primary',
  'retention-race',
  'duplicate-apply',
  'assumed-confirmation',
  'partial-batch',
  'wrong-expiry',
  'lost-update',
  'repeated-request',
  'inconsistent-listing',
  'stale-node',
  'inconsistent-watch',
  'lagging-holder',
  'illegitimate-takeover',
  'needless-outage',
  'wrong-restore',
  'needed-archive-deleted',
  'gap-in-archive',
  'cloned-primary',
  'wrong-successor',
  'stale-cache',
];

describe('the mutants', () => {
  it('show each of the bugs that a simulation can show, and no other', () => {
    expect(new Set(MUTANTS.map(({ bug }) => bug))).to.deep.equal(new Set(ALL_BUGS));
  });

  it('all fit the text of the product, and leave its syntax intact', () => {
    const misfits = MUTANTS.flatMap(({ name, edits = [] }) =>
      edits.flatMap((edit) => {
        try {
          const text = readFileSync(join(import.meta.dirname, '../../../../lib', edit.file), 'utf8');
          applyEdit(text, edit, name);
          const ofFile = edits.filter(({ file }) => file === edit.file);
          transformSync(
            ofFile.reduce((each, next) => applyEdit(each, next, name), text),
            { loader: 'ts' },
          );
          return [];
        } catch (error) {
          return [String(error)];
        }
      }),
    );
    expect(misfits).to.deep.equal([]);
  });

  it('fit code that the formatter has wrapped', () => {
    const edit = { file: 'any.ts', from: 'sync(file, { all: true });', to: ';' };
    expect(applyEdit('open();\nsync(\n  file,\n  { all: true },\n);', edit, 'any')).to.equal('open();\n;');
  });

  it('have names of their own', () => {
    expect(new Set(MUTANTS.map(({ name }) => name)).size).to.equal(MUTANTS.length);
  });

  it('are all in the table of MUTANTS.md, with the seed at which the nightly test begins to look', () => {
    const rows = readFileSync(join(import.meta.dirname, 'MUTANTS.md'), 'utf8')
      .split('\n')
      .filter((line) => line.startsWith('| ') && !line.startsWith('| bug |'));
    const told = rows.map((row) =>
      row
        .split('|')
        .slice(1, 4)
        .map((cell) => cell.trim())
        .join(' '),
    );
    expect(told.sort()).to.deep.equal(
      MUTANTS.map(({ bug, name, caughtAt }) => `${bug} ${name} ${caughtAt}`).sort(),
    );
  });
});
