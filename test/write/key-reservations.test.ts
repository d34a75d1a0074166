import { expect } from 'chai';
import { KeyReservations } from '../../lib/write/reservations/key-reservations.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { SeededRandom } from '../support/seeded-random.ts';

describe('the queues of key reservations', () => {
  it('take 4,096 callers, and a further one only after a key reservation has ended', async () => {
    const reservations = new KeyReservations({ clock: new FakeClock(), random: new SeededRandom(1) });
    const taken = await Promise.all(
      Array.from({ length: 4_096 }, (_, index) => reservations.take([`key${index}`])),
    );
    expect(taken).not.to.include(undefined);
    expect(await reservations.take(['further'])).to.equal(undefined);
    reservations.end(taken[0]!);
    expect(await reservations.take(['further'])).not.to.equal(undefined);
  });

  describe('a key reservation that is renewed', () => {
    let clock: FakeClock;
    let reservations: KeyReservations;
    let id: string;

    beforeEach(async () => {
      clock = new FakeClock();
      reservations = new KeyReservations({ clock, random: new SeededRandom(1) });
      id = reservations.keep((await reservations.take(['key']))!, 1_000);
    });

    async function renewFor(durationMs: number): Promise<void> {
      for (let passedMs = 0; passedMs < durationMs; passedMs += 500) {
        reservations.renew(id, 1_000);
        await clock.advance(500);
      }
    }

    it('rejects other callers, instead of letting them go ahead without a reservation', async () => {
      const waiting = reservations.take(['key']).catch((error: unknown) => error);
      await renewFor(2_000);
      expect(await waiting).to.have.property('code', 'overloaded');
      expect(reservations.resume(id, [])).not.to.equal(undefined);
    });

    it('lapses a second after its last renewal', async () => {
      await renewFor(2_000);
      await clock.advance(500);
      expect(reservations.isTaken('key')).to.equal(false);
    });

    it('lapses after half a minute', async () => {
      await renewFor(30_000);
      expect(reservations.isTaken('key')).to.equal(true);
      await renewFor(1_500);
      expect(reservations.isTaken('key')).to.equal(false);
    });
  });
});
