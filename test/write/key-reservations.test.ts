import { expect } from 'chai';
import { KeptReservations } from '../../lib/write/locks/kept-reservations.ts';
import type { LockTable } from '../../lib/write/locks/lock-table.ts';
import type { FakeClock } from '../support/fake-clock.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { CommitUnderTest } from './commit-under-test.ts';

describe('the queues of key reservations', () => {
  let clock: FakeClock;
  let locks: LockTable;

  beforeEach(async () => {
    ({ clock, locks } = await CommitUnderTest.create());
  });

  it('neither hold a barrier back, nor wait for one', async () => {
    const reservation = await locks.reserve(['key']);
    void locks.reserve(['key']);
    await clock.until(locks.addBarrier(['key', 'other']).ready);
    expect(await locks.reserve(['other'])).not.to.equal(undefined);
    reservation!.end();
    expect(locks.isReserved('key')).to.equal(true);
  });

  it('keep the next caller when a key reservation is ended twice', async () => {
    const first = await locks.reserve(['key']);
    const second = locks.reserve(['key']);
    first!.end();
    first!.end();
    expect(await second).not.to.equal(undefined);
    expect(locks.isReserved('key')).to.equal(true);
  });

  it('end a key reservation that is extended to the key of another caller', async () => {
    const reservation = await locks.reserve(['own']);
    await locks.reserve(['other']);
    expect(reservation!.extend(['own', 'free'])).to.equal(true);
    expect(reservation!.extend(['other'])).to.equal(false);
    expect(['own', 'free', 'other'].filter((key) => locks.isReserved(key))).to.deep.equal(['other']);
  });

  it('take 4,096 callers, and a further one only after a key reservation has ended', async () => {
    const taken = await Promise.all(
      Array.from({ length: 4_096 }, (_, index) => locks.reserve([`key${index}`])),
    );
    expect(taken).not.to.include(undefined);
    expect(await locks.reserve(['further'])).to.equal(undefined);
    taken[0]!.end();
    expect(await locks.reserve(['further'])).not.to.equal(undefined);
  });

  describe('a key reservation that is renewed', () => {
    let reservations: KeptReservations;
    let id: string;

    beforeEach(async () => {
      reservations = new KeptReservations({ clock, random: new SeededRandom(1) });
      id = reservations.keep((await locks.reserve(['key']))!, 1_000);
    });

    async function renewFor(durationMs: number): Promise<void> {
      for (let passedMs = 0; passedMs < durationMs; passedMs += 500) {
        reservations.renew(id, 1_000);
        await clock.advance(500);
      }
    }

    it('rejects other callers, instead of letting them go ahead without a reservation', async () => {
      const waiting = locks.reserve(['key']).catch((error: unknown) => error);
      await renewFor(2_000);
      expect(await waiting).to.have.property('code', 'overloaded');
      expect(reservations.resume(id)).not.to.equal(undefined);
    });

    it('lapses a second after its last renewal', async () => {
      await renewFor(2_000);
      await clock.advance(500);
      expect(locks.isReserved('key')).to.equal(false);
    });

    it('lapses after half a minute', async () => {
      await renewFor(30_000);
      expect(locks.isReserved('key')).to.equal(true);
      await renewFor(1_500);
      expect(locks.isReserved('key')).to.equal(false);
    });
  });
});
