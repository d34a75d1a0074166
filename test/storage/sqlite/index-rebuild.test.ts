import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { IndexRebuild } from '../../../lib/storage/sqlite/index-rebuild.ts';

const ROOMY = { tableBytes: 400 * MIB, freeBytes: 1024 * MIB };

describe('IndexRebuild', () => {
  let nowMs: number;
  let attemptsMs: number[];
  let attempt: { readonly lastsMs: number; readonly cause?: string };
  let rebuild: IndexRebuild;

  beforeEach(() => {
    nowMs = 0;
    attemptsMs = [];
    attempt = { lastsMs: 0, cause: 'database or disk is full' };
    rebuild = new IndexRebuild({
      monotonicMs: () => nowMs,
      build: () => {
        attemptsMs.push(nowMs);
        nowMs += attempt.lastsMs;
        return attempt.cause;
      },
    });
  });

  function expectFailureUntil(endMs: number): void {
    for (; nowMs < endMs; nowMs += 1_000) expect(rebuild.advance(ROOMY)).to.include('disk is full');
  }

  it('names the space that it waits for, and builds once that is free', () => {
    attempt = { lastsMs: 0 };
    expect(rebuild.advance({ ...ROOMY, freeBytes: 200 * MIB })).to.include('228 MiB free');
    expect(rebuild.advance(ROOMY)).to.equal(undefined);
    expect(attemptsMs).to.have.length(1);
  });

  it('reports a failure, and tries again after growing pauses until it succeeds', () => {
    expectFailureUntil(150_000);
    attempt = { lastsMs: 0 };
    expect(rebuild.advance(ROOMY)).to.equal(undefined);
    expect(attemptsMs).to.deep.equal([0, 10_000, 30_000, 70_000, 150_000]);
  });

  it('pauses ten times as long as a slow attempt took', () => {
    attempt = { ...attempt, lastsMs: 60_000 };
    expectFailureUntil(700_000);
    expect(attemptsMs).to.deep.equal([0, 660_000]);
  });
});
