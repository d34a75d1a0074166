import { expect } from 'chai';
import { LastTrial } from '../../lib/protocol/last-trial.ts';

describe('the last probe of a check', () => {
  let nowMs: number;
  let trial: LastTrial;

  beforeEach(() => {
    nowMs = 0;
    trial = new LastTrial({ name: 'pump', clock: { monotonicMs: () => nowMs }, validMs: 1000 });
  });

  it('proves nothing before the first probe, or once a passed one is too old', () => {
    expect([trial.check.verdict, trial.check.ageMs]).to.deep.equal(['unknown', null]);
    trial.pass();
    nowMs = 1000;
    expect(trial.check).to.deep.equal({
      name: 'pump',
      verdict: 'ok',
      ageMs: 1000,
      cause: null,
      remedy: null,
    });
    nowMs = 1001;
    expect([trial.check.verdict, trial.check.ageMs]).to.deep.equal(['unknown', 1001]);
  });

  it('keeps a failure until a probe passes', () => {
    const failure = { cause: 'it is dry', remedy: 'fill it' };
    trial.fail(failure);
    nowMs = 5000;
    expect(trial.check).to.deep.equal({ name: 'pump', verdict: 'failed', ageMs: 5000, ...failure });
    trial.pass();
    expect(trial.check.verdict).to.equal('ok');
  });
});
