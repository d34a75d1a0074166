import { expect } from 'chai';
import { LastProbe } from '../../lib/protocol/last-probe.ts';

describe('the last probe of a check', () => {
  let nowMs: number;
  let lastProbe: LastProbe;

  beforeEach(() => {
    nowMs = 0;
    lastProbe = new LastProbe({ name: 'pump', clock: { monotonicMs: () => nowMs }, validMs: 1000 });
  });

  it('proves nothing before the first probe, or once a passed one is too old', () => {
    expect([lastProbe.check.verdict, lastProbe.check.ageMs]).to.deep.equal(['unknown', null]);
    lastProbe.pass();
    nowMs = 1000;
    expect(lastProbe.check).to.deep.equal({
      name: 'pump',
      verdict: 'ok',
      ageMs: 1000,
      cause: null,
      remedy: null,
    });
    nowMs = 1001;
    expect([lastProbe.check.verdict, lastProbe.check.ageMs]).to.deep.equal(['unknown', 1001]);
  });

  it('keeps a failure until a probe passes', () => {
    const failure = { cause: 'it is dry', remedy: 'fill it' };
    lastProbe.fail(failure);
    nowMs = 5000;
    expect(lastProbe.check).to.deep.equal({ name: 'pump', verdict: 'failed', ageMs: 5000, ...failure });
    lastProbe.pass();
    expect(lastProbe.check.verdict).to.equal('ok');
  });
});
