import { join } from 'node:path';
import { expect } from 'chai';
import { parseTestArguments } from './test-arguments.ts';
import { TestProcess } from './test-process.ts';

describe("the test runner's arguments", () => {
  async function run(...args: string[]): Promise<{ code: number | null; output: string }> {
    const runner = new TestProcess([process.execPath, join(import.meta.dirname, '../main.ts'), ...args]);
    return { code: await runner.exited, output: runner.output };
  }

  it('name a folder in any spelling, and files by a pattern', () => {
    const given = ['test/support', './test/support/', import.meta.dirname, 'test/support/test-arg*.test.ts'];
    expect(parseTestArguments(given)).to.deep.equal({
      files: ['test/support/test-arguments.test.ts'],
      folders: ['test/support'],
      options: [],
      missing: [],
    });
  });

  it("do not take an option's value for a path", () => {
    const options = ['-g', 'lib', '--timeout', '5000', '--bail'];
    expect(parseTestArguments([...options, 'test/write'])).to.deep.include({
      folders: ['test/write'],
      options,
    });
  });

  it('select only the tests of a folder (slow)', async () => {
    const { code, output } = await run('test/repository/ci', '--dry-run');
    expect(output).to.match(/ 1\/1 .* test\/repository\/ci\//);
    expect(code).to.equal(0);
  });

  it('are refused if a path is mistyped', async () => {
    const { code, output } = await run('test/repository/ci', 'test/wirte');
    expect(output).to.match(/^no such file or folder in .*: test\/wirte\n$/);
    expect(code).to.equal(2);
  });

  it('are refused if a folder has no tests of the chosen suite', async () => {
    expect(await run('--nightly', 'test/repository/ci')).to.deep.equal({
      code: 2,
      output: 'test/repository/ci has no nightly tests: try --regular\n',
    });
  });
});
