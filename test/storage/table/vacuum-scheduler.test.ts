import { expect } from 'chai';
import { GIB, MIB } from '../../../lib/base/limits.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { VacuumScheduler } from '../../../lib/storage/table/vacuum-scheduler.ts';
import { FakeClock } from '../../support/fake-clock.ts';

/** A table that needs three steps to move. */
function renewerUnderTest({
  usedBytes = GIB,
  unusedBytes = GIB,
  freeBytes = 100 * GIB,
  givesSpaceBack = false,
} = {}) {
  const clock = new FakeClock();
  const warnings: string[] = [];
  const state = {
    usedBytes,
    unusedBytes,
    freeBytes,
    givesSpaceBack,
    steps: 0,
    moves: 0,
    failure: undefined as Error | undefined,
  };
  const vacuumScheduler = new VacuumScheduler({
    store: {
      get givesSpaceBack() {
        return state.givesSpaceBack;
      },
      sizeBytes: () => state.usedBytes,
      unusedBytes: () => state.unusedBytes,
      vacuum: () => {
        if (state.failure !== undefined) return Promise.reject(state.failure);
        state.steps += 1;
        state.givesSpaceBack = state.steps === 3;
        return Promise.resolve(!state.givesSpaceBack);
      },
    },
    clock,
    logger: { ...SILENT_LOGGER, warn: (message) => void warnings.push(message) },
    freeBytes: () => Promise.resolve(state.freeBytes),
    onMoved: () => {
      state.moves += 1;
      return Promise.resolve();
    },
  });
  return { clock, state, warnings, vacuumScheduler };
}

describe('VacuumScheduler', () => {
  it('moves a table of which a tenth is unused, and then has nothing left to do', async () => {
    const { clock, state, vacuumScheduler } = renewerUnderTest({ unusedBytes: 100 * MIB });
    await clock.advance(60_000);
    expect(state.steps).to.equal(0);
    state.unusedBytes = 200 * MIB;
    await clock.advance(60_000);
    expect(state.steps).to.equal(3);
    expect(state.moves, 'times that somebody was told').to.equal(1);
    await vacuumScheduler.stop();
  });

  it('waits until the disk has room for what is used', async () => {
    const { clock, state, vacuumScheduler } = renewerUnderTest({ freeBytes: GIB });
    await clock.advance(60_000);
    expect(state.steps).to.equal(0);
    state.freeBytes = 2 * GIB;
    await clock.advance(60_000);
    expect(state.steps).to.equal(3);
    await vacuumScheduler.stop();
  });

  it('says when a table can not move, and tries again later', async () => {
    const { clock, state, warnings, vacuumScheduler } = renewerUnderTest();
    state.failure = new Error('no room');
    await clock.advance(60_000);
    expect(warnings).to.have.length(1);
    state.failure = undefined;
    await clock.advance(10 * 60_000);
    expect(state.steps).to.equal(3);
    await vacuumScheduler.stop();
  });

  it('leaves a table alone that gives space back by itself', async () => {
    const { clock, state, vacuumScheduler } = renewerUnderTest({ givesSpaceBack: true });
    await clock.advance(60_000);
    expect(state.steps).to.equal(0);
    await vacuumScheduler.stop();
  });

  it('stops in the middle', async () => {
    const { clock, state, warnings, vacuumScheduler } = renewerUnderTest();
    await clock.advance(5_001);
    await vacuumScheduler.stop();
    await clock.advance(60_000);
    expect([state.steps, warnings]).to.deep.equal([1, []]);
  });
});
