import { writeFileSync } from 'node:fs';
import { Agent, get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

import { type Disturbance, disturbances } from '../runner/disturbance.ts';
import { faultRow } from '../runner/fault-row.ts';
import type { NodeProcess } from '../../../support/node-process.ts';
import type { Workbench } from '../rig/workbench.ts';

const DAY_MS = 86_400_000;
const DAYS_MAX = 10;
const LASTS_MS_MIN = 300;
const LASTS_MS_MORE_MAX = 1_500;
const SEEN_TIMEOUT_MS = 30_000;
/** Between the date of an answer and the time when it is looked at. */
const DATE_OFF_MS_MAX = 5_000;
const POLL_INTERVAL_MS = 20;
const PRELOAD = new URL('clock-preload.ts', import.meta.url);

/** The wall clocks of nodes, each of which can be set. */
export class WallClocks {
  readonly #file: string;

  constructor(workbench: Workbench) {
    this.#file = workbench.path('clock-shift');
  }

  /** For nodes that are to be started. */
  within(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
    return {
      ...environment,
      NODE_OPTIONS: `${environment['NODE_OPTIONS'] ?? ''} --import=${PRELOAD.href}`,
      TORTURE_CLOCK_FILE: this.#file,
    };
  }

  /**
   * Resolves when the node's answers bear that date.
   * @throws Error when they don't.
   */
  async jump(node: NodeProcess, shiftMs: number): Promise<void> {
    writeFileSync(this.#file, String(shiftMs));
    process.kill(node.pid, 'SIGUSR2');
    const deadlineMs = performance.now() + SEEN_TIMEOUT_MS;
    while (Math.abs((await dateOf(node.url)) - Date.now() - shiftMs) > DATE_OFF_MS_MAX) {
      if (performance.now() > deadlineMs) {
        throw new Error(`the clock of ${node.url} did not jump by ${shiftMs} ms`);
      }
      await sleep(POLL_INTERVAL_MS);
    }
  }
}

/**
 * Of the answer to a plain read, which the node itself dates. Each on a connection of its own: one that came
 * behind Koa stays there, and has Node's date.
 */
function dateOf(url: string): Promise<number> {
  const agent = new Agent({ keepAlive: true });
  return new Promise<number>((resolve, reject) => {
    get(`${url}/get/shared-0`, { agent }, (response) => {
      response.resume();
      resolve(Date.parse(response.headers.date ?? ''));
    }).once('error', reject);
  }).finally(() => agent.destroy());
}

export const clock = faultRow({
  name: 'clock',
  summary:
    `the wall clock of the primary or the replica jumps by up to ${DAYS_MAX} days, forwards or back, ` +
    'and returns',
  requirements: [],
  rounds: { full: 100, release: 8, short: 0 },
  judgesTime: true,
  fault: ({ random, workbench }) => {
    const clocks = new WallClocks(workbench);
    return disturbances({
      within: (environment) => clocks.within(environment),
      disturb: async (cluster, round): Promise<Disturbance> => {
        const struck = round % 2 === 1 ? 'primary' : 'replica';
        const days = 1 + random.uniform() * (DAYS_MAX - 1);
        await clocks.jump(cluster[struck], Math.round((round % 4 < 2 ? days : -days) * DAY_MS));
        return {
          struck,
          lastsMs: LASTS_MS_MIN + random.below(LASTS_MS_MORE_MAX),
          end: () => clocks.jump(cluster[struck], 0),
        };
      },
    });
  },
});
