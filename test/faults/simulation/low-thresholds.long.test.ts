import { expect } from 'chai';
import { LOW_THRESHOLDS_VARIABLE } from '../../../lib/storage/table/thresholds.ts';
import { effort } from '../../support/effort.ts';
import { TestProcess } from '../../support/test-process.ts';

const SEEDS = effort({ quick: 3, full: 20 });

describe('simulated clusters whose tables take the paths for large ones', () => {
  for (const flag of ['--swarm', '--failover']) {
    it(`break no promise in ${SEEDS} seeds with ${flag}`, async function () {
      this.timeout(900_000);
      const command = [
        process.execPath,
        `${import.meta.dirname}/main.ts`,
        flag,
        '--workers',
        '1',
        '--seeds',
        String(SEEDS),
      ];
      const search = new TestProcess(command, { env: { ...process.env, [LOW_THRESHOLDS_VARIABLE]: '1' } });
      await search.exited;
      // The exit code also demands every kind of event, which a few seeds don't bring.
      expect(search.output).to.include(`${SEEDS} clusters of`).and.include('no seed failed');
    });
  }
});
