import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { transformSync } from 'esbuild';
import { applyEdit } from './apply-edit.ts';
import type { Bug } from './mutant.ts';
import { MUTANTS } from './mutants.ts';

const ALL_BUGS: readonly Bug[] = [
  'B1',
  'B3',
  'B4',
  'B5',
  'B6',
  'B7',
  'B8',
  'B9',
  'B10',
  'B12',
  'B13',
  'B14',
  'B15',
  'B16',
  'B17',
  'B20',
  'B21',
  'B26',
  'B29',
  'B30',
  'B31',
  'B32',
  'B33',
  'B34',
  'B35',
  'B36',
  'B37',
  'B38',
  'B39',
  'B40',
  'B41',
  'B42',
  'B43',
  'B44',
];

describe('the mutants', () => {
  it('show each of the bugs that a simulation can show, and no other', () => {
    expect(new Set(MUTANTS.map(({ bug }) => bug))).to.deep.equal(new Set(ALL_BUGS));
  });

  it('all fit the text of the product, and leave its syntax intact', () => {
    const misfits = MUTANTS.flatMap(({ name, edits = [] }) =>
      edits.flatMap((edit) => {
        try {
          const text = readFileSync(join(import.meta.dirname, '../../../lib', edit.file), 'utf8');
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
      .filter((line) => line.startsWith('| B'));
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
