import { expect } from 'chai';
import { TrafficMeter } from '../../../lib/http/traffic/traffic-meter.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

describe('TrafficMeter', () => {
  let clock: FakeClock;
  let meter: TrafficMeter;
  const slice = () => meter.sliceAt(clock.monotonicMs());

  beforeEach(() => {
    clock = new FakeClock();
    meter = new TrafficMeter({ clock, random: new SeededRandom(1) });
    meter.setTokens(['shop']);
  });

  it('shows the last minute, and keeps totals for as long as the token exists', async () => {
    for (let round = 0; round < 4; round += 1) {
      slice().clients.of('shop', '10.0.0.1').calls += 1;
      await clock.advance(25_000);
    }
    expect(meter.recent().clients.map(({ calls }) => calls)).to.deep.equal([2]);
    await clock.advance(60_000);
    expect(meter.recent()).to.deep.equal({ windowMs: 60_000, clients: [], keys: [] });
    meter.setTokens(['shop', 'crawler']);
    expect(meter.totals().get('shop')).to.include({ calls: 4 });
    meter.setTokens(['crawler']);
    expect([...meter.totals().keys()]).to.deep.equal([null, 'crawler']);
  });

  it('loses no call of a flood of addresses, and keeps only a thousand of them', () => {
    for (let index = 0; index < 20_000; index += 1) slice().clients.of('shop', `fd00::${index}`).calls += 1;
    expect(slice().clients.entries).to.have.length(1_001);
    expect(meter.recent().clients[0]).to.include({ token: 'shop', address: null, calls: 19_000 });
    expect(meter.totals().get('shop')).to.include({ calls: 20_000 });
  });

  it('finds a busy key among many, and keeps only a thousand of them', () => {
    const { keys } = slice();
    for (let index = 0; index < 400_000; index += 1) {
      if (keys.picks()) keys.add(index % 8 === 0 ? 'busy' : `key${index}`, true);
    }
    expect(keys.entries.length).to.be.at.most(1_000);
    const [busiest] = meter.recent().keys;
    expect(busiest).to.include({ key: 'busy', writes: 0 });
    expect(busiest!.reads).to.be.closeTo(50_000, 10_000);
  });
});
