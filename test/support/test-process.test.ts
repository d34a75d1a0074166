import { expect } from 'chai';
import { TestProcess } from './test-process.ts';

describe('a process of a test', () => {
  const never = (): boolean => false;

  it('has all its output when it has ended', async () => {
    const shell = new TestProcess(['sh', '-c', 'printf out; printf err >&2; exit 3']);
    expect([await shell.exited, shell.stdout, shell.stderr]).to.deep.equal([3, 'out', 'err']);
  });

  it('shows its output if it ends before it is ready', async () => {
    const shell = new TestProcess(['sh', '-c', 'echo no room >&2; exit 3']);
    expect(await shell.untilReady(never).catch(String)).to.include('code 3 before it was ready:\nno room');
  });

  it('says that its program is missing', async () => {
    const missing = new TestProcess(['/no/such/program']);
    expect(await missing.untilReady(never).catch(String)).to.include('ENOENT');
  });

  it('is killed if it is not ready in time', async () => {
    const sleeper = new TestProcess(['sleep', '60']);
    expect(await sleeper.untilReady(never, { withinMs: 0 }).catch(String)).to.include('was not ready');
    expect(sleeper.ending).to.equal('SIGKILL');
  });
});
