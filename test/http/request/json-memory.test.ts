/**
 * Bodies that become many times as large as objects: a node has a heap of 1 GiB (bin/shiplog), and ends where
 * that is full.
 */
import { spawnSync } from 'node:child_process';
import { expect } from 'chai';

const MILLIONS_OF_FIELDS =
  `Buffer.from('{' + Array.from({ length: 64 }, (_, part) => Array.from({ length: 65_536 }, (_, ` +
  `index) => '"' + part + '-' + index + '":0').join()).join() + '}')`;
const DOCUMENTS = {
  'a line of an import with millions of fields': `
    const { ImportLines } = await import('./lib/services/import/import-lines.ts');
    new ImportLines(0).take(${MILLIONS_OF_FIELDS});`,
  'the same among those that are skipped': `
    const { ImportLines } = await import('./lib/services/import/import-lines.ts');
    new ImportLines(1).take(${MILLIONS_OF_FIELDS});
    throw { code: 'bad-json' };`,
  'a value of megabytes of brackets': `
    const { decodeValue } = await import('./lib/http/request/value.ts');
    decodeValue('json', Buffer.from('['.repeat(8 << 20) + ']'.repeat(8 << 20)));`,
};

describe('JSON that is small as text and large as objects', () => {
  for (const [name, script] of Object.entries(DOCUMENTS)) {
    it(`is refused before it is built: ${name} (slow)`, () => {
      const code = `try { ${script} } catch (error) { console.log(error.code); }`;
      const { stdout, stderr } = spawnSync(
        process.execPath,
        ['--max-old-space-size=300', '--input-type=module', '-e', code],
        { encoding: 'utf8' },
      );
      expect(stdout, stderr.slice(0, 2_000)).to.equal('bad-json\n');
    });
  }
});
