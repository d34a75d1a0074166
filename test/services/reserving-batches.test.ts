import { expect } from 'chai';
import { MIB } from '../../lib/base/limits.ts';
import { type BatchResult, type BatchWrite, executeBatch } from '../../lib/services/write-api.ts';
import { formatPosition } from '../../lib/protocol/position.ts';
import type { ReservationDocument } from '../../lib/protocol/reservation-document.ts';
import { UndoPair, put } from './past/undo-pair.ts';

describe('key reservations on the primary', () => {
  let pair: UndoPair;
  let requestCount = 0;
  /** The callers that have got their answers, in that order. */
  let answered: string[];

  beforeEach(async () => {
    pair = await UndoPair.start({ archive: null });
    await pair.write(put('a', 'first'), put('b', 'first'));
    answered = [];
  });
  afterEach(() => pair.stopAll());

  const position = (key: string) => pair.primary.node.reads.read(key)!.position;
  const current = (key: string): BatchWrite => ({
    operation: put(key, 'next'),
    condition: { ifMatch: [position(key)] },
  });
  const stale = (key: string): BatchWrite => ({
    operation: put(key, 'stale'),
    condition: { ifMatch: [{ ...position(key), lsn: 1 }] },
  });

  /** Sends a batch that asks for a key reservation of 500 ms, under an idempotency key. */
  async function send(
    name: string,
    writes: readonly BatchWrite[],
    id?: string,
    count = (requestCount += 1),
  ): Promise<BatchResult> {
    const request = { requestId: String(count).padStart(32, 'a'), fingerprint: '1'.repeat(16) };
    const result = await executeBatch(
      pair.primary.node.writes,
      writes,
      {},
      { request, keyReservation: { lengthMs: 500, id } },
    );
    answered.push(name);
    return result;
  }

  async function reservationOf(sending: Promise<BatchResult>): Promise<ReservationDocument> {
    return ((await pair.clock.until(sending)) as { keyReservation: ReservationDocument }).keyReservation;
  }

  it('gives a loser the current rows, and logs nothing for it', async () => {
    const { lsn } = pair.primary.node.reads.visiblePosition();
    const absent = { operation: { kind: 'check', key: 'c' }, condition: { ifNoneMatch: '*' } } as const;
    const { rows } = await reservationOf(
      send('one', [stale('a'), absent, { operation: put('b', 'v'), condition: {} }]),
    );
    expect(rows).to.deep.equal([
      { key: 'a', value: 'first', position: formatPosition(position('a')) },
      { key: 'c', value: null },
    ]);
    expect(pair.primary.node.reads.visiblePosition().lsn).to.equal(lsn);
  });

  it('gives the loser of a conflict its key reservation without the rows if they have more than 1 MiB', async () => {
    for (const key of ['a', 'b', 'c', 'd']) await pair.write(put(key, 'v'.repeat(MIB / 2)));
    await pair.write(put('e', 'v'));
    expect((await reservationOf(send('one', ['a', 'b'].map(stale)))).rows).to.have.length(2);
    expect(await reservationOf(send('two', ['c', 'd', 'e'].map(stale)))).to.have.all.keys('id');
  });

  it('gives the loser of a conflict its key reservation without the rows if they are more than 256', async () => {
    const missing = (prefix: string, length: number): BatchWrite[] =>
      Array.from({ length }, (_, index) => ({
        operation: put(`${prefix}${index}`, 'v'),
        condition: { ifMatch: '*' },
      }));
    expect((await reservationOf(send('one', missing('few', 256)))).rows).to.have.length(256);
    expect(await reservationOf(send('two', missing('many', 257)))).to.have.all.keys('id');
  });

  it('records a failure that a later attempt could escape, and repeats a success to its retry', async () => {
    const create: BatchWrite = { operation: put('a', 'again'), condition: { ifNoneMatch: '*' } };
    await reservationOf(send('one', [create], undefined, 9_001));
    await pair.write({ kind: 'delete', key: 'a' });
    expect(await pair.clock.until(send('retry', [create], undefined, 9_001))).to.include({
      outcome: 'precondition-failed',
    });
    const change = current('b');
    await pair.clock.until(send('two', [change], undefined, 9_002));
    expect(await pair.clock.until(send('retry', [change], undefined, 9_002))).to.include({
      outcome: 'written',
      isReplayed: true,
    });
  });

  it('lets the others wait in their order, even if their conditions hold', async () => {
    const { id } = await reservationOf(send('one', [stale('a')]));
    const [second, third] = [send('two', [current('a')]), send('three', [current('a')])];
    await pair.clock.advance(100);
    expect(answered).to.deep.equal(['one']);
    expect(await pair.clock.until(send('one', [current('a')], id))).to.include({ outcome: 'written' });
    const reservation = await reservationOf(second);
    await pair.clock.advance(100);
    expect(answered).to.have.members(['one', 'one', 'two']);
    await pair.clock.until(send('two', [current('a')], reservation.id));
    expect((await reservationOf(third)).rows![0]).to.include({ position: formatPosition(position('a')) });
  });

  it('delays the next caller once if the holder never returns', async () => {
    await reservationOf(send('dead', [stale('a')]));
    const next = send('next', [current('a')]);
    await pair.clock.advance(450);
    expect(answered).to.deep.equal(['dead']);
    await pair.clock.advance(100);
    expect(await next).to.include({ outcome: 'written' });
  });

  it('goes on at once if the owner gives its key reservation back', async () => {
    const { id } = await reservationOf(send('one', [stale('a')]));
    const next = send('next', [current('a')]);
    const giving = executeBatch(
      pair.primary.node.writes,
      [stale('a')],
      {},
      { keyReservation: { lengthMs: 0, id } },
    );
    await pair.clock.advance(100);
    expect(answered).to.deep.equal(['one', 'next']);
    expect(await next).to.include({ outcome: 'written' });
    expect(await giving).not.to.have.property('keyReservation');
  });

  it('keeps no key reservation for a caller that has hung up', async () => {
    const options = { keyReservation: { lengthMs: 500 }, caller: { isGone: true } };
    const result = await pair.clock.until(executeBatch(pair.primary.node.writes, [stale('a')], {}, options));
    expect(result).not.to.have.property('keyReservation');
    void send('next', [current('a')]);
    await pair.clock.advance(100);
    expect(answered).to.deep.equal(['next']);
  });

  it('holds up neither a write without a key reservation, nor a batch that only checks the key', async () => {
    await reservationOf(send('one', [stale('a')]));
    const startMs = pair.clock.monotonicMs();
    await pair.clock.until(executeBatch(pair.primary.node.writes, [current('a')]));
    await pair.clock.until(
      send('two', [{ ...current('a'), operation: { kind: 'check', key: 'a' } }, current('b')]),
    );
    expect(pair.clock.monotonicMs() - startMs).to.be.below(100);
  });

  it('sends a caller that loses within its key reservation to the end of the queue', async () => {
    const { id } = await reservationOf(send('one', [stale('a')]));
    void send('two', [current('a')]);
    await reservationOf(send('one', [stale('a')], id));
    expect(answered).to.deep.equal(['one', 'two', 'one']);
  });

  it("lets two holders that want each other's keys both go on at once", async () => {
    const [ofA, ofB] = [
      await reservationOf(send('one', [stale('a')])),
      await reservationOf(send('two', [stale('b')])),
    ];
    const startMs = pair.clock.monotonicMs();
    const both = [current('a'), current('b')];
    await pair.clock.until(Promise.all([send('one', both, ofA.id), send('two', both.toReversed(), ofB.id)]));
    expect(pair.clock.monotonicMs() - startMs).to.be.below(100);
  });

  it('answers without a key reservation if the wait gets too long', async () => {
    const waiting = Array.from({ length: 6 }, (_, index) => send(String(index), [stale('a')]));
    await pair.clock.advance(1_600);
    expect(answered).to.have.length(6);
    expect(await waiting[5]).not.to.have.property('keyReservation');
  });
});
