import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';

import { SYNC_CALLS } from '../faults/call-fault.ts';
import { type Disturbance, disturbances } from '../runner/disturbance.ts';
import { faultRow } from '../runner/fault-row.ts';
import { attached, detached } from '../rig/strace.ts';
import type { Workbench } from '../rig/workbench.ts';

const LASTS_MS_MIN = 1_000;
const LASTS_MS_MORE_MAX = 2_000;
const DELAY_MS_MIN = 20;
const DELAY_MS_MORE_MAX = 400;

/** Every sync of a running process takes longer, from now on. */
export class SlowSyncs {
  readonly #strace: ChildProcess;
  readonly #file: string;

  private constructor(strace: ChildProcess, file: string) {
    this.#strace = strace;
    this.#file = file;
  }

  static async attach(pid: number, delayMs: number, workbench: Workbench): Promise<SlowSyncs> {
    const file = workbench.path(`slow-syncs-${pid}.log`);
    rmSync(file, { force: true });
    const strace = spawn(
      'strace',
      [
        '-f',
        '-p',
        String(pid),
        '-o',
        file,
        '-e',
        `trace=${SYNC_CALLS}`,
        '-e',
        `inject=${SYNC_CALLS}:delay_exit=${delayMs * 1_000}`,
      ],
      { stdio: ['ignore', 'ignore', 'pipe'] },
    );
    workbench.addProcess(strace);
    await attached(strace);
    return new SlowSyncs(strace, file);
  }

  /** How many were held up. */
  get count(): number {
    return readFileSync(this.#file, 'latin1').split('(DELAYED)').length - 1;
  }

  end(): Promise<void> {
    return detached(this.#strace);
  }
}

export const slowDisk = faultRow({
  name: 'slow-disk',
  summary: 'every sync of the primary or the replica takes up to 420 ms longer',
  requirements: ['strace', 'root'],
  rounds: { full: 100, short: 0 },
  fault: ({ random, workbench }) => {
    let delayed = 0;
    return disturbances({
      disturb: async (cluster, round): Promise<Disturbance> => {
        const struck = random.pick(['primary', 'replica'] as const);
        const syncs = await SlowSyncs.attach(
          cluster[struck].pid,
          DELAY_MS_MIN + random.below(DELAY_MS_MORE_MAX),
          workbench,
        );
        return {
          struck,
          lastsMs: LASTS_MS_MIN + random.below(LASTS_MS_MORE_MAX),
          end: async () => {
            await syncs.end();
            if (syncs.count === 0) throw new Error(`round ${round}: no sync of the ${struck} was held up`);
            delayed += syncs.count;
          },
        };
      },
      notes: () => [`${delayed} syncs were held up`],
    });
  },
});
