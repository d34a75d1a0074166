/** Puts the faults of a pair that streams early into rows. */
import type { Requirement } from '../../../support/requires.ts';
import type { FaultRow } from '../runner/fault-row.ts';
import { POWER_REQUIREMENTS } from '../faults/power.ts';
import { type Row, sumOf } from '../runner/row.ts';
import { type EarlyFault, runEarlyCampaign } from './early-campaign.ts';
import { EARLY_CUTS } from './early-cuts.ts';
import { EARLY_FULL_DISKS, EARLY_IO_ERRORS } from './early-disk-errors.ts';

const REQUIREMENTS: readonly Requirement[] = [...POWER_REQUIREMENTS, 'strace'];
const EARLY_SHARE = 1 / 5;

export const earlyStreaming: Row = {
  name: 'early-streaming',
  summary: 'only those rounds of power-cut, io-error and disk-full in which the primary streams early',
  requirements: REQUIREMENTS,
  rounds: { full: 24, release: 8, short: 0 },
  run: (context) => runEarlyCampaign(context, [...EARLY_CUTS, ...EARLY_IO_ERRORS, ...EARLY_FULL_DISKS]),
};

/** Gives a share of the row's rounds to these faults. Each kind of round is numbered by itself. */
export function withEarlyRounds(faults: readonly EarlyFault[], row: FaultRow): FaultRow {
  return {
    ...row,
    requirements: [...new Set([...row.requirements, ...REQUIREMENTS])],
    run: async (context) => {
      const { firstRound, rounds } = context;
      const earlyBefore = Math.floor((firstRound - 1) * EARLY_SHARE);
      const earlyRounds = Math.floor((firstRound - 1 + rounds) * EARLY_SHARE) - earlyBefore;
      const plain = await row.run({
        ...context,
        firstRound: firstRound - earlyBefore,
        rounds: rounds - earlyRounds,
      });
      if (earlyRounds === 0 || plain.findings.length > 0) return plain;
      const earlyContext = { ...context, firstRound: earlyBefore + 1, rounds: earlyRounds };
      return sumOf([plain, await runEarlyCampaign(earlyContext, faults)]);
    },
  };
}
