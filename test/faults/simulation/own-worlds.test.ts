import { expect } from 'chai';
import { addCounts, noCounts } from './counters.ts';
import { AGING, EXPIRING_KEYS, IN_STEP, LISTED_KEYS, WATCHED_KEYS } from './mutants/plans.ts';
import { runSimulation } from './simulation.ts';
import { effort } from '../../support/effort.ts';

describe('keys that expire, in the simulation', () => {
  for (const seed of effort({ quick: [1], full: [1, 2, 3] })) {
    it(`live until their deadlines on every node, under all faults (seed ${seed})`, async () => {
      const { violations, counters } = await runSimulation({ seed, plan: EXPIRING_KEYS });
      expect(violations.map(({ code, message }) => `${code}: ${message}`)).to.deep.equal([]);
      expect(counters.operations).to.be.greaterThan(100);
    });
  }
});

describe('binary values, in the simulation', () => {
  for (const seed of effort({ quick: [1], full: [1, 2] })) {
    it(`stay the same on every node and in the archive, whatever happens (seed ${seed})`, async () => {
      const plan = { hasBinaryValues: true, archive: {} };
      const { violations, counters } = await runSimulation({ seed, plan });
      expect(violations.map(({ code, message }) => `${code}: ${message}`)).to.deep.equal([]);
      expect(counters.operations).to.be.greaterThan(100);
    });
  }
});

describe('renewals, in the simulation', () => {
  it('leave the same rows on every node and in the archive, whatever happens (slow)', async () => {
    const plan = { renewingClients: 2, segmentBytes: 4096, archive: {} };
    const { violations, counters } = await runSimulation({ seed: 1, plan });
    expect(violations.map(({ code, message }) => `${code}: ${message}`)).to.deep.equal([]);
    expect(counters.renewals).to.be.greaterThan(0);
  });
});

describe('replicas in step, in the simulation', () => {
  for (const seed of effort({ quick: [1], full: [1, 2, 3] })) {
    it(`show every acknowledged write, under all faults (seed ${seed})`, async () => {
      const { violations, counters } = await runSimulation({ seed, plan: { ...IN_STEP, operations: 600 } });
      expect(violations.map(({ code, message }) => `${code}: ${message}`)).to.deep.equal([]);
      expect(counters.judgedReads, 'reads of nodes in step').to.be.greaterThan(500);
      for (const name of ['doubtfulReads', 'confirmedReads', 'heldReads', 'heldWrites'] as const) {
        expect(counters[name], name).to.be.greaterThan(0);
      }
    });
  }
});

describe('read replicas, in the simulation', () => {
  for (const seed of effort({ quick: [1], full: [1, 2, 3] })) {
    it(`keep the bounds of reads, and end the watches that fall behind (seed ${seed}) (slow)`, async () => {
      const { violations, counters } = await runSimulation({ seed, plan: AGING });
      expect(violations.map(({ code, message }) => `${code}: ${message}`)).to.deep.equal([]);
      expect(counters.boundedReads, 'bounded reads on nodes that are not in step').to.be.greaterThan(10);
      expect(counters.checkedWatches).to.be.greaterThan(100);
    });
  }
});

describe('pages of keys, in the simulation', () => {
  for (const seed of effort({ quick: [1], full: [1, 2, 3] })) {
    it(`list each key that existed throughout exactly once, from any node (seed ${seed})`, async () => {
      const { violations, counters } = await runSimulation({ seed, plan: LISTED_KEYS });
      expect(violations.map(({ code, message }) => `${code}: ${message}`)).to.deep.equal([]);
      expect(counters.judgedReads, 'lists that came to their end').to.be.greaterThan(50);
    });
  }
});

describe('watchers, in the simulation', () => {
  it('get each change once and in order from any node, or an error that explains the gap (slow)', async () => {
    const seen = noCounts();
    const isAllSeen = (): boolean =>
      seen.watchedBatches > 1_000 && seen.compactedWatches > 0 && seen.lostWatches > 0 && seen.promotions > 0;
    // Few seeds have all of these events. A quick run begins at one that does.
    for (let seed = effort({ quick: 48, full: 31 }); seed <= 90 && !isAllSeen(); seed += 1) {
      const { violations, counters } = await runSimulation({ seed, plan: WATCHED_KEYS });
      expect(
        violations.map(({ code, message }) => `${code}: ${message}`),
        `seed ${seed}`,
      ).to.deep.equal([]);
      addCounts(seen, counters);
    }
    expect(isAllSeen(), JSON.stringify(seen)).to.equal(true);
  });
});
