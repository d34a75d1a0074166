import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { requires } from '../../support/requires.ts';
import { InitFolder, PROJECT } from './init-folder.ts';

describe('shiplog init, under strace', () => {
  let folder: InitFolder;

  before(function () {
    requires(this, 'strace');
    folder = new InitFolder();
  });
  after(() => folder?.remove());

  for (const line of ['10.0.0.1', 'add-token shop', 'revoke-token shop']) {
    it(`syncs all files and folders that \`init ${line}\` changes`, () => {
      const trace = join(folder.scratch, 'trace');
      const strace = [
        '-fyz',
        '--seccomp-bpf',
        '-o',
        trace,
        '-e',
        'trace=/^(open|mkdir|rename|unlink|rmdir|fsync)',
      ];
      const init = [join(PROJECT, 'bin/shiplog'), 'init', ...line.split(' '), '--dir', folder.path('deep')];
      execFileSync('strace', [...strace, ...init], { stdio: 'pipe' });
      const calls = readFileSync(trace, 'utf8')
        .split('\n')
        .filter((call) => call.includes(folder.scratch));
      expect(calls.join()).to.include('rename');
      expect(unsyncedAfter(calls)).to.deep.equal([]);
    });
  }
});

function unsyncedAfter(calls: readonly string[]): readonly string[] {
  const unsynced = new Set<string>();
  for (const call of calls) {
    if (call.includes(' fsync(')) unsynced.delete(/<(.+?)>/.exec(call)![1]!);
    const path = [...call.matchAll(/"(\/.+?)"/g)].at(-1)?.[1];
    if (path === undefined || (call.includes(' open') && !call.includes('O_CREAT'))) continue;
    if (call.includes('O_CREAT')) unsynced.add(path);
    if (/ (unlink|rmdir)/.test(call)) unsynced.delete(path);
    // A scratch folder need not survive a power cut.
    if (!/\.part-\w+$/.test(path)) unsynced.add(dirname(path));
  }
  return [...unsynced];
}
