import { execFileSync } from 'node:child_process';
import { expect } from 'chai';
import { commandLine, commandLineWithKey } from '../../../lib/env/observe/command-line.ts';
import { printable } from '../../../lib/env/observe/printable.ts';
import { requires } from '../../support/requires.ts';

describe('a suggested command', () => {
  it('gives the shell its words back, also after it was made printable', function () {
    requires(this, 'bash');
    const words = ['plain', '', "it's $HOME", 'tab\t', "line\n'\\n", '\u001b1', '\ufeffé', 'a\u202eb'];
    const line = printable(commandLine(['printf', '%s\\0', ...words], {}));
    const printed = execFileSync('bash', ['-c', line], { encoding: 'utf8' });
    expect(printed.split('\0')).to.deep.equal([...words, '']);
  });

  it('keeps a key that begins with a dash from being taken for a flag', () => {
    const lineFor = (key: string): string => commandLineWithKey(['shiplog', 'history'], key, { limit: 1 });
    expect(lineFor('x')).to.equal('shiplog history x --limit 1');
    expect(lineFor('-x')).to.equal('shiplog history --limit 1 -- -x');
  });
});
