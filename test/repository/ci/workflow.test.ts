import { spawnSync } from 'node:child_process';
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { requires } from '../../support/requires.ts';

const PROJECT = join(import.meta.dirname, '../../..');

describe('the GitHub workflows', () => {
  it('pass actionlint', function () {
    requires(this, 'actionlint');
    const workflows = globSync('.github/workflows/*.yml', { cwd: PROJECT });
    expect(workflows).not.to.be.empty;
    const { status, stdout, stderr } = spawnSync('actionlint', workflows, { cwd: PROJECT, encoding: 'utf8' });
    expect(status, stdout + stderr).to.equal(0);
  });
});
