import { expect } from 'chai';
import { ARCHIVED } from '../mutants/plans.ts';
import { type SimulationOptions, runSimulation } from '../simulation.ts';

describe('the archive, in the simulation', () => {
  it('restores across switchovers, retention and a flaky store, in the same way for the same seed', async () => {
    const options: SimulationOptions = {
      seed: 1,
      plan: {
        ...ARCHIVED,
        archive: { ...ARCHIVED.archive, retentionMs: 4_000, faults: ['flaky'], faultMs: 2_000 },
        actions: [['promote', 1]],
      },
    };
    const { violations, counters, traceHash } = await runSimulation(options);
    expect(violations.map(({ code, message }) => `${code}: ${message}`)).to.deep.equal([]);
    for (const name of [
      'switchovers',
      'restoresByTime',
      'restoresByPosition',
      'archiveDeletes',
      'lateRequests',
    ] as const) {
      expect(counters[name], name).to.be.above(0);
    }
    expect((await runSimulation(options)).traceHash).to.equal(traceHash);
  });
});
