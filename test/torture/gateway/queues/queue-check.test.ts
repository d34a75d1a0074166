import { expect } from 'chai';

import type { Outcome } from '../key-check.ts';
import {
  type Push,
  type QueueContent,
  type QueueHistory,
  type Take,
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
const take = (job: string, sentMs: number, answeredMs = sentMs + 1): Take => ({
  job,
  gateway: 'one',
  sentMs,
  answeredMs,
  isAfterLeaving: false,
});
const historyOf = (parts: Partial<QueueHistory>): QueueHistory => ({
  key: 'queue',
  pushes: [push('a1', 10), push('a2', 20)],
  takes: [],
  misses: [],
  ...parts,
});
const verdictOf = (parts: Partial<QueueHistory>, content: Partial<QueueContent> = {}): string[] =>
  checkQueue(historyOf(parts), { waiting: [], ...content }).map(({ kind, detail }) => `${kind}: ${detail}`);

const BOTH = [take('a1', 30), take('a2', 40)];
const REVERSED = [take('a2', 30), take('a1', 40)];
const FIRST = [take('a1', 30)];

describe('the queue judge of the gateway campaign', () => {
  it('accepts jobs that were taken once, or still wait', () => {
    expect(verdictOf({ takes: BOTH })).to.deep.equal([]);
    expect(verdictOf({ takes: FIRST }, { waiting: ['a2'] })).to.deep.equal([]);
  });

  it('accepts either fate of a push in doubt', () => {
    const pushes = [push('a1', 10, 'unknown'), push('a2', 20, 'unknown')];
    expect(verdictOf({ pushes, takes: FIRST })).to.deep.equal([]);
  });

  it('finds a lost job, which neither a nil nor a half-close explains', () => {
    const lost = ['lost: acknowledged, but gone: a2'];
    expect(verdictOf({ takes: FIRST })).to.deep.equal(lost);
    expect(verdictOf({ takes: FIRST, misses: [{ sentMs: 35 }] })).to.deep.equal(lost);
  });

  it('lets a hang-up explain one loss, of a job that was pushed before it', () => {
    const [early, late] = [15, 25].map((goneMs) => ({ sentMs: 0, goneMs }));
    expect(verdictOf({ takes: FIRST, misses: [late!] })).to.deep.equal([]);
    expect(verdictOf({ misses: [late!, early!] })).to.deep.equal([]);
    expect(verdictOf({ misses: [late!] })).to.deep.equal(['lost: acknowledged, but gone: a1']);
    expect(verdictOf({ takes: FIRST, misses: [early!] })).to.deep.equal(['lost: acknowledged, but gone: a2']);
  });

  it('finds a job that went to a consumer that had left', () => {
    const takes = [...FIRST, { ...take('a2', 40), isAfterLeaving: true }];
    expect(verdictOf({ takes })).to.deep.equal(['lost: sent to a consumer that had left: a2']);
  });

  it('finds a job that was taken twice, or taken and returned', () => {
    expect(verdictOf({ takes: [...BOTH, take('a2', 50)] })).to.deep.equal(['phantom: there twice: a2']);
    expect(verdictOf({ takes: BOTH }, { waiting: ['a1'] })).to.deep.equal(['phantom: there twice: a1']);
  });

  it('finds a job that was refused or never pushed', () => {
    expect(verdictOf({ pushes: [push('a1', 10, 'refused')], takes: BOTH })).to.deep.equal([
      'phantom: refused or never pushed: a1, a2',
    ]);
  });

  it("finds a producer's jobs out of order", () => {
    expect(verdictOf({ takes: REVERSED })).to.deep.equal([
      'misplaced: taken after a later job of the same producer: a1',
    ]);
  });

  it('accepts any order of overlapping calls, and of different producers', () => {
    expect(verdictOf({ takes: [take('a2', 30, 35), take('a1', 32, 40)] })).to.deep.equal([]);
    const pushes = [push('a1', 10), push('b1', 20)];
    expect(verdictOf({ pushes, takes: [take('b1', 30), take('a1', 40)] })).to.deep.equal([]);
  });

  it('lets a call without a job explain one late job, which it could have held', () => {
    const misses = [{ sentMs: 15 }];
    expect(verdictOf({ takes: REVERSED, misses })).to.deep.equal([]);
    expect(verdictOf({ takes: REVERSED, misses: [{ sentMs: 35 }] })).to.have.length(1);
    const pushes = [push('a1', 10), push('a2', 20), push('a3', 21)];
    expect(verdictOf({ pushes, takes: [take('a3', 25), ...BOTH], misses })).to.have.length(1);
  });

  it('lets no such call explain a job that a later pop of its own gateway has overtaken', () => {
    const verdictWith = (gateway: string, sinceMs: number): string[] =>
      verdictOf({ takes: REVERSED, misses: [{ sentMs: 15, barrier: { gateway, sinceMs } }] });
    expect(verdictWith('one', 25)).to.deep.equal([
      'misplaced: taken after a later job of the same producer: a1',
    ]);
    expect([verdictWith('two', 25), verdictWith('one', 35)]).to.deep.equal([[], []]);
  });

  it('gives each late job the call that can explain it', () => {
    const pushes = [push('a1', 10), push('a2', 20), push('b1', 10), push('b2', 20)];
    const takes = [...REVERSED, { ...take('b2', 32), gateway: 'two' }, take('b1', 42)];
    const misses = [{ sentMs: 15 }, { sentMs: 15, barrier: { gateway: 'two', sinceMs: 25 } }];
    expect(verdictOf({ pushes, takes, misses })).to.deep.equal([]);
  });

  it('awaits a job that still waits, but none that a hang-up may have cost', () => {
    expect(isDelivered(historyOf({ takes: FIRST }), { waiting: ['a2'] })).to.equal(false);
    const misses = [{ sentMs: 0, goneMs: 25 }];
    expect(isDelivered(historyOf({ takes: FIRST, misses }), { waiting: [] })).to.equal(true);
  });

  describe('with moves', () => {
    const misses = [{ sentMs: 0, goneMs: 25 }];

    it('accepts a job in the second list whose consumer has left', () => {
      expect(verdictOf({ takes: FIRST, misses }, { moved: ['a1', 'a2'] })).to.deep.equal([]);
    });

    it('lets no hang-up explain a loss', () => {
      expect(verdictOf({ takes: FIRST, misses }, { moved: ['a1'] })).to.deep.equal([
        'lost: acknowledged, but gone: a2',
      ]);
    });

    it('finds a move that no call explains', () => {
      expect(verdictOf({ takes: FIRST }, { moved: ['a1', 'a2'] })).to.deep.equal([
        'lost: moved, but no consumer was told: a2',
      ]);
    });

    it('finds a move that was reported but not made, or made by half', () => {
      expect(verdictOf({ takes: BOTH }, { waiting: ['a2'], moved: ['a1'] })).to.deep.equal([
        'lost: received, but not in the second list: a2',
      ]);
      expect(verdictOf({ takes: BOTH }, { waiting: ['a2'], moved: ['a1', 'a2'] })).to.deep.equal([
        'phantom: there twice: a2',
      ]);
    });
  });
});
