import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';

import { FUZZ_TARGETS } from '../../fuzz/targets.ts';
import type { Row } from '../runner/row.ts';
import type { Workbench } from '../rig/workbench.ts';

const CASES_PER_ROUND = FUZZ_TARGETS.reduce((sum, { cases }) => sum + cases, 0);
const ROUND = fileURLToPath(new URL('../../fuzz/round.ts', import.meta.url));

/**
 * Nothing is broken here but input. What the table calls acknowledged are inputs that were answered or
 * refused.
 */
export const fuzz: Row = {
  name: 'fuzz',
  summary:
    `${CASES_PER_ROUND.toLocaleString('en')} inputs that nobody should send: logs, streams, peers, ` +
    'HTTP, configuration, arguments',
  requirements: [],
  rounds: { full: 400, release: 4, short: 1 },
  run: async ({ rounds, random, workbench, onRound }) => {
    for (let round = 1; round <= rounds; round += 1) {
      await sendAll(random.below(2 ** 31), workbench);
      onRound({ round, acknowledged: CASES_PER_ROUND, refused: 0, unknown: 0 });
    }
    return {
      rounds,
      acknowledged: rounds * CASES_PER_ROUND,
      refused: 0,
      unknown: 0,
      findings: [],
      notes: [],
    };
  },
};

/**
 * In a process of its own: it works without a pause, and watches all of its process.
 * @throws Error with the input that fails.
 */
async function sendAll(seed: number, workbench: Workbench): Promise<void> {
  const child = spawn(process.execPath, [ROUND, String(seed)], { stdio: ['ignore', 'ignore', 'pipe'] });
  workbench.addProcess(child);
  const [said, [code]] = await Promise.all([text(child.stderr), once(child, 'exit')]);
  if (code !== 0) throw new Error(said || `node ${ROUND} ${seed} ended with ${code}`);
}
