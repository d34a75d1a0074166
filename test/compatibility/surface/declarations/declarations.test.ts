import { join } from 'node:path';
import { expect } from 'chai';
import { recordedRelease } from '../records.ts';
import { Compiler } from './compiler.ts';
import { exportDifferences } from './export-differences.ts';
import { declarationsOf } from './package-declarations.ts';

describe('the declarations of the package', () => {
  const { version, lines } = recordedRelease();

  it(`offer all that ${version} exported`, async () => {
    using compiler = new Compiler();
    const today = compiler.write(
      'today.d.ts',
      await declarationsOf(join(import.meta.dirname, '../../../..')),
    );
    const old = compiler.write(`${version}.d.ts`, lines.declarations.join('\n'));
    expect(exportDifferences(compiler.open([today, old]), { old, today })).to.deep.equal([]);
  });
});
