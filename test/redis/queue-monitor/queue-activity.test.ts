import { expect } from 'chai';
import { type KeyFlow, QueueActivity } from '../../../lib/redis/queue-monitor/queue-activity.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('the activity of queues', () => {
  const push = (key: string): KeyFlow => ({
    key,
    type: 'list',
    entered: 1,
    left: 0,
    popped: 0,
    isByWorker: false,
    takesJob: false,
  });

  it('keeps the totals when the last minute is over', () => {
    const clock = new FakeClock();
    const activity = new QueueActivity(clock);
    activity.noteFlows([push('jobs')]);
    clock.advanceSync(40_000);
    activity.noteFlows([push('jobs'), push('jobs')]);
    expect(activity.trafficOf('jobs').lastMinute).to.deep.equal({ entered: 3, left: 0 });
    clock.advanceSync(30_000);
    expect(activity.trafficOf('jobs').lastMinute).to.deep.equal({ entered: 2, left: 0 });
    clock.advanceSync(30_000);
    expect(activity.trafficOf('jobs').total.entered).to.equal(3);
    expect(activity.busiestUnder('')).to.deep.equal([]);
  });

  it('remembers a quiet queue through a flood of keys with one write each, and forgets those', () => {
    const clock = new FakeClock();
    const activity = new QueueActivity(clock);
    activity.noteFlows(Array.from({ length: 10 }, () => push('jobs')));
    clock.advanceSync(120_000);
    for (let user = 0; user < 10_000; user += 1) activity.noteFlows([push(`inbox:${user}`)]);
    expect(activity.trafficOf('jobs').total.entered).to.equal(10);
    expect(activity.busiestUnder('inbox:')).to.have.length.below(2_000);
  });
});
