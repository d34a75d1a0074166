import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync, readdirSync, rmSync } from 'node:fs';

import { SYNC_CALLS } from '../faults/call-fault.ts';
import { type Disturbance, disturbances } from '../runner/disturbance.ts';
import { faultRow } from '../runner/fault-row.ts';
import { attached, detached } from '../rig/strace.ts';
import type { Workbench } from '../rig/workbench.ts';

const LASTS_MS_MIN = 1_000;
const LASTS_MS_MORE_MAX = 2_000;
const DELAY_MS_MIN = 20;
const DELAY_MS_MORE_MAX = 400;

interface Target {
  readonly name: string;
  /** The threads to trace. With `-f` among the options, strace adds all untraced threads of their process. */
  readonly threadIds: readonly string[];
  readonly options: readonly string[];
  readonly calls: string;
}

/** Syncs of a running process take longer, from now on. */
export class SlowSyncs {
  readonly #strace: ChildProcess;
  readonly #file: string;

  private constructor(strace: ChildProcess, file: string) {
    this.#strace = strace;
    this.#file = file;
  }

  /** Delays all syncs except the log's writes into allocated space. */
  static attach(pid: number, delayMs: number, workbench: Workbench): Promise<SlowSyncs> {
    const target = { name: `syncs-${pid}`, threadIds: [String(pid)], options: ['-f'], calls: SYNC_CALLS };
    return SlowSyncs.#trace(target, delayMs, workbench);
  }

  /**
   * Delays the syncs and writes of libuv's threads, where the log writes with O_DSYNC. SQLite's threads call
   * `pwrite64` too, but for each page and without a sync.
   */
  static attachToLog(pid: number, delayMs: number, workbench: Workbench): Promise<SlowSyncs> {
    const threadIds = poolThreadsOf(pid);
    const target = { name: `log-${pid}`, threadIds, options: [], calls: `${SYNC_CALLS},pwrite64` };
    return SlowSyncs.#trace(target, delayMs, workbench);
  }

  static async #trace(target: Target, delayMs: number, workbench: Workbench): Promise<SlowSyncs> {
    const { name, threadIds, options, calls } = target;
    const file = workbench.path(`slow-${name}.log`);
    rmSync(file, { force: true });
    const strace = spawn(
      'strace',
      [
        ...options,
        '-p',
        threadIds.join(','),
        '-o',
        file,
        '-e',
        `trace=${calls}`,
        '-e',
        `inject=${calls}:delay_exit=${delayMs * 1_000}`,
      ],
      { stdio: ['ignore', 'ignore', 'pipe'] },
    );
    workbench.addProcess(strace);
    await attached(strace, threadIds.length);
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

function poolThreadsOf(pid: number): readonly string[] {
  return readdirSync(`/proc/${pid}/task`).filter((id) => {
    try {
      return readFileSync(`/proc/${pid}/task/${id}/comm`, 'utf8') === 'libuv-worker\n';
    } catch {
      // The thread has ended meanwhile, which those of the pool never do.
      return false;
    }
  });
}

/** Delays every sync of a process. A thread can have only one tracer, so the log's must attach first. */
export async function slowDown(
  pid: number,
  delayMs: number,
  workbench: Workbench,
): Promise<Record<'log' | 'others', SlowSyncs>> {
  const log = await SlowSyncs.attachToLog(pid, delayMs, workbench);
  return { log, others: await SlowSyncs.attach(pid, delayMs, workbench) };
}

export const slowDisk = faultRow({
  name: 'slow-disk',
  summary: 'every sync of the primary or the replica takes up to 420 ms longer',
  requirements: ['strace', 'root'],
  rounds: { full: 100, release: 6, short: 0 },
  judgesTime: true,
  fault: ({ random, workbench }) => {
    let delayed = 0;
    return disturbances({
      disturb: async (cluster, round): Promise<Disturbance> => {
        const struck = round % 2 === 1 ? 'primary' : 'replica';
        const { log, others } = await slowDown(
          cluster[struck].pid,
          DELAY_MS_MIN + random.below(DELAY_MS_MORE_MAX),
          workbench,
        );
        return {
          struck,
          lastsMs: LASTS_MS_MIN + random.below(LASTS_MS_MORE_MAX),
          end: async () => {
            await Promise.all([log.end(), others.end()]);
            if (log.count === 0) throw new Error(`round ${round}: no sync of the ${struck} was held up`);
            delayed += log.count + others.count;
          },
        };
      },
      notes: () => [`${delayed} syncs were held up`],
    });
  },
});
