/** Replaces the primary in three ways, and measures how long writes pause. */
import { eventually } from '../../integration/init/eventually.ts';
import { type Deployment, LONG_WAIT, urlOf } from './deployment.ts';
import type { Load } from './load.ts';
import type { Service } from './service.ts';

const KINDS = ['kill', 'freeze', 'switchover'] as const;
type Kind = (typeof KINDS)[number];

export class Failovers {
  readonly pausesMs: Readonly<Record<Kind, number[]>> = { kill: [], freeze: [], switchover: [] };
  readonly #deployment: Deployment;
  readonly #load: Load;

  constructor(deployment: Deployment, load: Load) {
    this.#deployment = deployment;
    this.#load = load;
  }

  /** Causes one failover, and waits until the pair is ready for the next. Returns a line for the operator. */
  async causeNext(): Promise<string> {
    const { primary, replica, epochNumber } = await this.#deployment.untilReady();
    const kind = this.#rarestKindFor(primary);
    this.#load.takeLongestPauseMs();
    switch (kind) {
      case 'kill':
        // The unit starts the node again.
        await primary.signal('KILL');
        break;
      case 'freeze':
        await this.#freezeUntilReplaced(primary, replica);
        break;
      case 'switchover':
        await this.#deployment.shiplog(`promote ${urlOf(replica)} --yes`);
        break;
    }
    const after = await this.#deployment.untilReady();
    const readyMs = performance.now();
    await eventually(() => this.#load.hasWrittenSince(readyMs), LONG_WAIT);
    if (after.epochNumber === epochNumber) {
      throw new Error(`no new epoch followed the ${kind} of ${primary.name}`);
    }

    const pauseMs = this.#load.takeLongestPauseMs();
    this.pausesMs[kind].push(pauseMs);
    return `${kind} of ${primary.name}: epoch ${after.epochNumber}, writes paused for ${Math.round(pauseMs)} ms`;
  }

  /** This choice keeps the kinds even, also if an unplanned failover has swapped the roles. */
  #rarestKindFor(primary: Service): Kind {
    const allowed = KINDS.filter((kind) => kind !== 'kill' || primary === this.#deployment.killableNode);
    return allowed.toSorted((a, b) => this.pausesMs[a].length - this.pausesMs[b].length)[0]!;
  }

  async #freezeUntilReplaced(primary: Service, replica: Service): Promise<void> {
    await primary.signal('STOP');
    try {
      await eventually(async () => (await this.#deployment.statusOf(replica)).role === 'primary', LONG_WAIT);
      // The gateways have to find the new primary without a word from the old one.
      const replacedMs = performance.now();
      await eventually(() => this.#load.hasWrittenSince(replacedMs), LONG_WAIT);
    } finally {
      await primary.signal('CONT');
    }
  }
}
