/** Failed writes and full disks on a primary that streams early. */
import { setTimeout as sleep } from 'node:timers/promises';
import { endOf } from '../checks/aftermath.ts';
import { CallInjection } from '../faults/call-fault.ts';
import { within } from '../rig/within.ts';
import type { EarlyFault } from './early-campaign.ts';
import { activeSegmentOf, findEarlyGroup } from './early-group.ts';

const TIMEOUT_MS = 60_000;
const EXIT_DISK_FAILED = 67;
const HEADROOM_BYTES_MAX = 128 * 1024;
/** In some rounds, the disk stays full until the primary hands over. */
const STAYS_FULL_MS_MAX = 4_000;

export const EARLY_IO_ERRORS: readonly EarlyFault[] = [failedWrite('EIO')];

export const EARLY_FULL_DISKS: readonly EarlyFault[] = [
  // A file system that copies on write can refuse a write to space that is allocated.
  failedWrite('ENOSPC'),
  {
    name: 'a full disk answers 507',
    strike: async ({ primary, load, random }) => {
      await primary.disk!.fill(random.below(HEADROOM_BYTES_MAX));
      if (!(await within(TIMEOUT_MS, () => load.answered(507) > 0))) {
        throw new Error(`on a full disk, expected an answer 507 within ${TIMEOUT_MS} ms`);
      }
      await sleep(random.below(STAYS_FULL_MS_MAX));
      primary.disk!.makeRoom();
      return 'not-aimed';
    },
  },
];

/** The primary can't refuse a group that the replica has, so it must end. */
function failedWrite(code: 'EIO' | 'ENOSPC'): EarlyFault {
  const strike: EarlyFault['strike'] = async ({ cluster, primary, replica, workbench }) => {
    const { process: node } = primary;
    const fault = { calls: 'overwrite', effect: `late-${code}`, nth: 1 } as const;
    const injection = await CallInjection.attach(node.pid, fault, [activeSegmentOf(primary)], workbench);
    const group = await findEarlyGroup(primary, replica);
    if (group !== undefined) await endOf(node, { exitCodes: [EXIT_DISK_FAILED], reason: new RegExp(code) });
    await Promise.all([node.isRunning ? node.kill() : undefined, injection.detach()]);
    cluster.restart(primary);
    await primary.process.ready();
    return group === undefined ? 'missed' : { ...group, mayBeRemoved: true };
  };
  return { name: `a streamed write fails with ${code}`, strike };
}
