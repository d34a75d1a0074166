import { expect } from 'chai';

import type { Outcome } from '../key-check.ts';
import {
  type Dequeue,
  type Push,
  type QueueContent,
  type QueueHistory,
  checkQueue,
  isDelivered,
} from './queue-check.ts';

/** A job's first letter names its producer. */
const push = (job: string, sentMs: number, outcome: Outcome = 'acknowledged'): Push => ({
  job,
  producer: job[0]!,
  sentMs,
  answeredMs: sentMs + 1,
  outcome,
});
const dequeue = (job: string, sentMs: number, answeredMs = sentMs + 1): Dequeue => ({
  job,
  gateway: 'one',
  sentMs,
  answeredMs,
  isAfterLeaving: false,
});
const historyOf = (parts: Partial<QueueHistory>): QueueHistory => ({
  key: 'queue',
  pushes: [push('a1', 10), push('a2', 20)],
  dequeues: [],
  misses: [],
  ...parts,
});
const verdictOf = (parts: Partial<QueueHistory>, content: Partial<QueueContent> = {}): string[] =>
  checkQueue(historyOf(parts), { waiting: [], ...content }).map(({ kind, detail }) => `${kind}: ${detail}`);

const BOTH = [dequeue('a1', 30), dequeue('a2', 40)];
const REVERSED = [dequeue('a2', 30), dequeue('a1', 40)];
const FIRST = [dequeue('a1', 30)];

describe('the queue judge of the gateway campaign', () => {
  it('accepts jobs that were taken once, or still wait', () => {
    expect(verdictOf({ dequeues: BOTH })).to.deep.equal([]);
    expect(verdictOf({ dequeues: FIRST }, { waiting: ['a2'] })).to.deep.equal([]);
  });

  it('accepts either fate of a push in doubt', () => {
    const pushes = [push('a1', 10, 'unknown'), push('a2', 20, 'unknown')];
    expect(verdictOf({ pushes, dequeues: FIRST })).to.deep.equal([]);
  });

  it('finds a lost job, which neither a nil nor a half-close explains', () => {
    const lost = ['lost: acknowledged, but gone: a2'];
    expect(verdictOf({ dequeues: FIRST })).to.deep.equal(lost);
    expect(verdictOf({ dequeues: FIRST, misses: [{ sentMs: 35 }] })).to.deep.equal(lost);
  });

  it('lets a hang-up explain one loss, of a job that was pushed before it', () => {
    const [early, late] = [15, 25].map((goneMs) => ({ sentMs: 0, goneMs }));
    expect(verdictOf({ dequeues: FIRST, misses: [late!] })).to.deep.equal([]);
    expect(verdictOf({ misses: [late!, early!] })).to.deep.equal([]);
    expect(verdictOf({ misses: [late!] })).to.deep.equal(['lost: acknowledged, but gone: a1']);
    expect(verdictOf({ dequeues: FIRST, misses: [early!] })).to.deep.equal([
      'lost: acknowledged, but gone: a2',
    ]);
  });

  it('finds a job that went to a consumer that had left', () => {
    const dequeues = [...FIRST, { ...dequeue('a2', 40), isAfterLeaving: true }];
    expect(verdictOf({ dequeues })).to.deep.equal(['lost: sent to a consumer that had left: a2']);
  });

  it('finds a job that was taken twice, or taken and returned', () => {
    expect(verdictOf({ dequeues: [...BOTH, dequeue('a2', 50)] })).to.deep.equal(['phantom: there twice: a2']);
    expect(verdictOf({ dequeues: BOTH }, { waiting: ['a1'] })).to.deep.equal(['phantom: there twice: a1']);
  });

  it('finds a job that was refused or never pushed', () => {
    expect(verdictOf({ pushes: [push('a1', 10, 'refused')], dequeues: BOTH })).to.deep.equal([
      'phantom: refused or never pushed: a1, a2',
    ]);
  });

  it("finds a producer's jobs out of order", () => {
    expect(verdictOf({ dequeues: REVERSED })).to.deep.equal([
      'misplaced: taken after a later job of the same producer: a1',
    ]);
  });

  it('accepts any order of overlapping calls, and of different producers', () => {
    expect(verdictOf({ dequeues: [dequeue('a2', 30, 35), dequeue('a1', 32, 40)] })).to.deep.equal([]);
    const pushes = [push('a1', 10), push('b1', 20)];
    expect(verdictOf({ pushes, dequeues: [dequeue('b1', 30), dequeue('a1', 40)] })).to.deep.equal([]);
  });

  it('lets a call without a job explain one late job, which it could have held', () => {
    const misses = [{ sentMs: 15 }];
    expect(verdictOf({ dequeues: REVERSED, misses })).to.deep.equal([]);
    expect(verdictOf({ dequeues: REVERSED, misses: [{ sentMs: 35 }] })).to.have.length(1);
    const pushes = [push('a1', 10), push('a2', 20), push('a3', 21)];
    expect(verdictOf({ pushes, dequeues: [dequeue('a3', 25), ...BOTH], misses })).to.have.length(1);
  });

  it('lets no such call explain a job that a later pop of its own gateway has overtaken', () => {
    const verdictWith = (gateway: string, sinceMs: number): string[] =>
      verdictOf({ dequeues: REVERSED, misses: [{ sentMs: 15, barrier: { gateway, sinceMs } }] });
    expect(verdictWith('one', 25)).to.deep.equal([
      'misplaced: taken after a later job of the same producer: a1',
    ]);
    expect([verdictWith('two', 25), verdictWith('one', 35)]).to.deep.equal([[], []]);
  });

  it('gives each late job the call that can explain it', () => {
    const pushes = [push('a1', 10), push('a2', 20), push('b1', 10), push('b2', 20)];
    const dequeues = [...REVERSED, { ...dequeue('b2', 32), gateway: 'two' }, dequeue('b1', 42)];
    const misses = [{ sentMs: 15 }, { sentMs: 15, barrier: { gateway: 'two', sinceMs: 25 } }];
    expect(verdictOf({ pushes, dequeues, misses })).to.deep.equal([]);
  });

  it('awaits a job that still waits, but none that a hang-up may have cost', () => {
    expect(isDelivered(historyOf({ dequeues: FIRST }), { waiting: ['a2'] })).to.equal(false);
    const misses = [{ sentMs: 0, goneMs: 25 }];
    expect(isDelivered(historyOf({ dequeues: FIRST, misses }), { waiting: [] })).to.equal(true);
  });

  describe('with moves', () => {
    const misses = [{ sentMs: 0, goneMs: 25 }];

    it('accepts a job in the second list whose consumer has left', () => {
      expect(verdictOf({ dequeues: FIRST, misses }, { moved: ['a1', 'a2'] })).to.deep.equal([]);
    });

    it('lets no hang-up explain a loss', () => {
      expect(verdictOf({ dequeues: FIRST, misses }, { moved: ['a1'] })).to.deep.equal([
        'lost: acknowledged, but gone: a2',
      ]);
    });

    it('finds a move that no call explains', () => {
      expect(verdictOf({ dequeues: FIRST }, { moved: ['a1', 'a2'] })).to.deep.equal([
        'lost: moved, but no consumer was told: a2',
      ]);
    });

    it('finds a move that was reported but not made, or made by half', () => {
      expect(verdictOf({ dequeues: BOTH }, { waiting: ['a2'], moved: ['a1'] })).to.deep.equal([
        'lost: received, but not in the second list: a2',
      ]);
      expect(verdictOf({ dequeues: BOTH }, { waiting: ['a2'], moved: ['a1', 'a2'] })).to.deep.equal([
        'phantom: there twice: a2',
      ]);
    });
  });
});
