import { expect } from 'chai';
import { Turns } from '../../lib/write/turns/turns.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { SeededRandom } from '../support/seeded-random.ts';

describe('the queues of turns', () => {
  it('take 4,096 callers, and a further one only after a turn has ended', async () => {
    const turns = new Turns({ clock: new FakeClock(), random: new SeededRandom(1) });
    const taken = await Promise.all(Array.from({ length: 4_096 }, (_, index) => turns.take([`key${index}`])));
    expect(taken).not.to.include(undefined);
    expect(await turns.take(['further'])).to.equal(undefined);
    turns.end(taken[0]!);
    expect(await turns.take(['further'])).not.to.equal(undefined);
  });
});
