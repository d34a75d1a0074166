import { renameSync, statSync } from 'node:fs';

import { type ExpectedEnd, Tally, endOf } from '../checks/aftermath.ts';
import { faultRow } from '../runner/fault-row.ts';
import { command } from '../rig/loop-disk.ts';

/** In the middle of a segment, or beyond all segments and within the database. */
const LOG_BYTES_MAX = 64 * 1024;
/** The limit holds for what the node says, too, and it has to say why it ends. */
const SAYS_BYTES_MAX = 4 * 1024;
const DATABASE_BYTES = { min: 256 * 1024, more: 256 * 1024 };

const ENDS: ExpectedEnd = { exitCodes: [67, 71], reason: /EFBIG|disk I\/O error/ };

/** Node ignores SIGXFSZ: a write across the limit takes what fits, and the next one gets EFBIG. */
export const shortWrite = faultRow({
  name: 'short-write',
  summary:
    'the files of the primary may not grow beyond a limit (ulimit -f): a write is cut short, ' +
    'the next one fails',
  requirements: ['prlimit'],
  rounds: { full: 50, release: 6, short: 0 },
  fault: ({ random, workbench }) => {
    const ends = new Tally();
    return {
      writersGoOn: false,
      strike: async ({ primary }, round) => {
        const isLog = round % 2 === 1;
        const saidBytes = statSync(workbench.path('primary.log')).size + SAYS_BYTES_MAX;
        const bytes = isLog
          ? saidBytes + random.below(LOG_BYTES_MAX - saidBytes)
          : DATABASE_BYTES.min + random.below(DATABASE_BYTES.more);
        await command('prlimit', ['--pid', String(primary.pid), `--fsize=${bytes}`]);
        ends.add(`a limit within the ${isLog ? 'log' : 'database'}: ${await endOf(primary, ENDS)}`);
        return 'primary';
      },
      repair: async (cluster) => {
        const log = workbench.path('primary.log');
        renameSync(log, `${log}.${ends.total}`);
        await cluster.spawnPrimary().ready();
      },
      notes: () => [ends.text],
    };
  },
});
