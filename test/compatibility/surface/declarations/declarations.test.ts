import { join } from 'node:path';
import { expect } from 'chai';
import type { Project } from 'typescript/unstable/sync';
import { recordedReleases } from '../records.ts';
import { ACCEPTED_DIFFERENCES } from './accepted-differences.ts';
import { Compiler } from './compiler.ts';
import { exportDifferences } from './export-differences.ts';
import { declarationsOf } from './package-declarations.ts';

describe('the declarations of the package', () => {
  const releases = recordedReleases();
  const records = new Map<string, string>();
  let compiler: Compiler;
  let project: Project;
  let today: string;

  before(async () => {
    compiler = new Compiler();
    today = compiler.write('today.d.ts', await declarationsOf(join(import.meta.dirname, '../../../..')));
    for (const { version, lines } of releases) {
      records.set(version, compiler.write(`${version}.d.ts`, lines.declarations.join('\n')));
    }
    project = compiler.open([today, ...records.values()]);
  });
  after(() => compiler[Symbol.dispose]());

  for (const { version } of releases) {
    it(`offer all that ${version} exported`, () => {
      const found = exportDifferences(project, { old: records.get(version)!, today });
      const accepted = ACCEPTED_DIFFERENCES.filter(({ versions }) => versions.includes(version)).flatMap(
        ({ differences }) => differences,
      );
      const problems = [
        ...found.filter((line) => !accepted.includes(line)),
        ...accepted.filter((line) => !found.includes(line)).map((line) => `(accepted, but stale) ${line}`),
      ];
      if (problems.length > 0) {
        expect.fail(
          [
            'Mend these, or edit test/compatibility/surface/declarations/accepted-differences.ts:',
            ...problems,
          ].join('\n'),
        );
      }
    });
  }

  it('have accepted differences only from recorded releases', () => {
    expect([...records.keys()]).to.include.members(ACCEPTED_DIFFERENCES.flatMap(({ versions }) => versions));
  });
});
