import { expect } from 'chai';
import { renderReadings } from '../../../lib/env/observe/metric-reading.ts';
import { QueueReadings } from '../../../lib/redis/queue-monitor/queue-readings.ts';
import type { Queue } from '../../../lib/protocol/queues-document.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('the series of job queues', () => {
  const list = (key: string, more?: Partial<Queue>): Queue => ({
    key,
    type: 'list',
    length: 1,
    isQueue: false,
    ...more,
  });
  const flood = (isQueue: boolean): Queue[] =>
    Array.from({ length: 500 }, (_, user) => list(`${isQueue}:${user}`, { isQueue }));

  it('are bounded within an hour, and still have room for a long list and a stuck queue', async () => {
    const clock = new FakeClock();
    const readings = new QueueReadings(clock);
    const scrape = async (queues: readonly Queue[]): Promise<string[]> => {
      const text = await renderReadings(readings.of(queues, { showsNames: true, stuckAfterMs: 1 }));
      return text.match(/(?<=_length\{queue=")[^"]+/g) ?? [];
    };
    expect(await scrape(flood(false))).to.have.length(100);
    expect(await scrape(flood(true))).to.have.length(200);
    const late = [
      list('stuck', { isQueue: true, stall: { durationMs: 2, isStuck: true } }),
      list('long', { length: 5_000 }),
      list('short'),
    ];
    clock.advanceSync(3_599_000);
    expect(await scrape(late)).to.deep.equal(['stuck', 'long']);
    clock.advanceSync(1_000);
    expect(await scrape(late)).to.deep.equal(['stuck', 'long', 'short']);
  });
});
