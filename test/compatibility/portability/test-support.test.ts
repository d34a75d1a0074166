import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { expect } from 'chai';
import Mocha from 'mocha';
import { createSandbox } from 'sinon';
import { type Requirement, requires } from '../../support/requires.ts';
import { timeSince } from '../../support/test-times.ts';

describe('the support of the tests', () => {
  const sandbox = createSandbox();

  afterEach(() => {
    sandbox.restore();
    syncBuiltinESMExports();
  });

  /** Returns the title of a test that has this requirement under CI. */
  function titleUnderCi(platform: string, requirement: Requirement): string {
    sandbox.stub(process, 'platform').value(platform);
    sandbox.stub(process, 'env').value({ CI: 'true', PATH: '' });
    const test = new Mocha.Test('works');
    requires({ test, skip: () => {} } as unknown as Mocha.Context, requirement);
    return test.title;
  }

  for (const requirement of ['linux', 'mount'] as const) {
    it(`skips a test that requires ${requirement} on macOS, even under CI`, () => {
      expect(titleUnderCi('darwin', requirement)).to.equal('works (skipped: needs Linux)');
    });
  }

  it('runs a test that requires linux on Linux', () => {
    expect(titleUnderCi('linux', 'linux')).to.equal('works');
  });

  it('fails a test that lacks a program under CI on Linux', () => {
    expect(() => titleUnderCi('linux', 'actionlint')).to.throw('this test needs actionlint');
  });

  it('measures processor time without /proc', () => {
    sandbox.stub(fs, 'existsSync').returns(false);
    sandbox.stub(fs, 'readFileSync').throws(new Error('ENOENT'));
    syncBuiltinESMExports();
    expect(timeSince().cpuSeconds).to.be.greaterThan(0);
  });

  it('has a temporary directory whose path holds no symbolic link', () => {
    expect(fs.realpathSync(tmpdir())).to.equal(tmpdir());
  });
});
