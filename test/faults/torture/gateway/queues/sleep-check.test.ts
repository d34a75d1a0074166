import { expect } from 'chai';

import type { Outcome } from '../key-check.ts';
import { type Span, calmSpansOf, checkSleep } from './sleep-check.ts';

const span = (fromMs: number, untilMs: number): Span => ({ fromMs, untilMs });

interface Story {
  readonly outcome?: Outcome;
  readonly fate?: number | 'waiting' | 'vanished';
  readonly wait?: Span;
  readonly calm?: readonly Span[];
}

/**
 * The job is acknowledged at 10. A number as its fate is the time of its dequeue. A worker may sleep for 30.
 */
function verdictOf(story: Story): string[] {
  const { outcome = 'acknowledged', fate = 100, wait = span(0, 100), calm = [span(0, 200)] } = story;
  const dequeue = { job: 'a1', gateway: 'two', sentMs: 0, isAfterLeaving: false };
  const history = {
    key: 'queue',
    pushes: [{ job: 'a1', producer: 'a', sentMs: 0, answeredMs: 10, outcome }],
    dequeues: typeof fate === 'number' ? [{ ...dequeue, answeredMs: fate }] : [],
    misses: [],
    waits: [{ ...wait, gateway: 'one' }],
  };
  const content = { waiting: fate === 'waiting' ? ['a1'] : [] };
  return checkSleep(history, content, calm, 30).map(({ detail }) => detail);
}

describe('the sleep judge of the gateway campaign', () => {
  it('finds a worker that sleeps beside a job, whether that is taken later or never', () => {
    const slept = ['a consumer of gateway one has slept for 90 ms beside a1'];
    expect([verdictOf({}), verdictOf({ fate: 'waiting' })]).to.deep.equal([slept, slept]);
  });

  it('accepts a job that is taken soon, or that waits while the workers are busy', () => {
    expect([verdictOf({ fate: 40 }), verdictOf({ wait: span(80, 100) })]).to.deep.equal([[], []]);
  });

  it('accepts a sleep beside a push in doubt, or a job that has vanished', () => {
    expect([verdictOf({ outcome: 'unknown' }), verdictOf({ fate: 'vanished' })]).to.deep.equal([[], []]);
  });

  it('counts only a time without a fault', () => {
    expect(verdictOf({ calm: [] })).to.deep.equal([]);
    expect(verdictOf({ calm: [span(0, 35), span(75, 200)] })).to.deep.equal([]);
    expect(verdictOf({ calm: [span(0, 35), span(65, 200)] })).to.have.length(1);
  });

  it('takes a time for calm only if every gateway has kept writing', () => {
    const probes = [
      [0, 10, 20, 50, 60, 70],
      [5, 15, 25, 35, 45, 55, 65],
    ];
    expect(calmSpansOf(probes, 10)).to.deep.equal([span(5, 20), span(50, 65)]);
  });
});
