import { type ExpectedEnd, Tally, endOf } from '../checks/aftermath.ts';
import { faultRow } from '../runner/fault-row.ts';
import { LOOP_DISK_REQUIREMENTS } from '../rig/loop-disk.ts';
import type { NodeProcess } from '../../../support/node-process.ts';

/** The log notices first, or SQLite does. */
const ENDS: ExpectedEnd = { exitCodes: [67, 71], reason: /EROFS|EIO|disk I\/O error/ };
/** Nothing can be written to the data directory: that is no start. */
const START_ENDS: ExpectedEnd = { exitCodes: [77], reason: /the file system is read-only/ };

export const readOnly = faultRow({
  name: 'read-only',
  summary:
    'the file system of the primary or the replica turns read-only under load, as after an error of its disk',
  requirements: LOOP_DISK_REQUIREMENTS,
  rounds: { full: 50, release: 6, short: 0 },
  fileSystem: 'ext4',
  fault: ({ disks }) => {
    const ends = new Tally();
    let struck: 'primary' | 'replica' = 'primary';

    return {
      writersGoOn: false,
      strike: async (cluster, round) => {
        struck = round % 2 === 1 ? 'primary' : 'replica';
        // A sync that is under way at that moment can return 0 although its data is forgotten, as in a power
        // cut.
        await cluster[struck].freezeBetweenCalls();
        await disks![struck].turnReadOnly();
        cluster[struck].thaw();
        ends.add(`${struck}: ${await endOf(cluster[struck], ENDS)}`);
        return struck;
      },
      repair: async (cluster) => {
        const spawn = (): NodeProcess =>
          struck === 'primary' ? cluster.spawnPrimary() : cluster.spawnReplica();
        ends.add(`start: ${await endOf(spawn(), START_ENDS)}`);
        await disks![struck].mountAgain();
        await spawn().ready();
      },
      notes: () => [ends.text],
    };
  },
});
