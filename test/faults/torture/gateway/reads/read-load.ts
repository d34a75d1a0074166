/** Keeps keys in the near caches of all gateways, beside the writers, and judges every read of them. */
import type { Finding } from '../../checks/history-check.ts';
import { within } from '../../rig/within.ts';
import type { Fault } from '../faults.ts';
import { type Gateway, nearCacheFigure } from '../gateways.ts';
import type { Lane } from '../site/lane.ts';
import { SubjectClients } from './subject-clients.ts';
import { SUBJECTS, type Way } from './subjects.ts';

const WAYS = [...new Set(SUBJECTS.flatMap(({ ways }) => ways))];
/** A short run on a busy machine may need this much more time until each way has succeeded. */
const OVERTIME_MS_MAX = 30_000;

export class ReadLoad implements Disposable {
  readonly faults: readonly Fault[];
  readonly #gateways: readonly Gateway[];
  readonly #clients: readonly SubjectClients[];
  readonly #finalNotes: string[] = [];

  /** Starts the work. */
  constructor(gateways: readonly Gateway[], lane: Lane, faults: readonly Fault[]) {
    this.faults = faults.map((fault) => this.#followedByWrites(fault));
    this.#gateways = gateways;
    this.#clients = SUBJECTS.map((subject) => new SubjectClients(subject, gateways, lane));
  }

  get findings(): readonly Finding[] {
    return this.#clients.flatMap(({ findings }) => findings);
  }

  get notes(): readonly string[] {
    return [this.#summary, ...this.#finalNotes];
  }

  /** @throws Error if one way of writing has never succeeded, or if a gateway has had no hit. */
  async finish(): Promise<void> {
    if (!(await within(OVERTIME_MS_MAX, () => WAYS.every((way) => this.#writeCountOf(way) > 0)))) {
      throw new Error(`expected writes of each way, but got ${this.#summary}`);
    }
    await Promise.all(this.#clients.map((clients) => clients.stopWriting()));
    for (const gateway of this.#gateways) {
      const [hits, misses, recalls] = await Promise.all(
        ['hits', 'misses', 'recalls'].map((name) => nearCacheFigure(gateway, name)),
      );
      const note = `near cache of gateway ${gateway.name}: ${hits} hits, ${misses} misses, ${recalls} recalls`;
      if (hits === 0) throw new Error(`${note}, expected some hits`);
      this.#finalNotes.push(note);
    }
  }

  [Symbol.dispose](): void {
    for (const clients of this.#clients) clients[Symbol.dispose]();
  }

  /** A gateway's lease outlasts the strike only by about 0.3 s, and a write has to meet that time. */
  #followedByWrites(fault: Fault): Fault {
    return {
      ...fault,
      strike: async (primary) => {
        await fault.strike(primary);
        for (const clients of this.#clients) clients.writeNow();
      },
    };
  }

  get #summary(): string {
    const readCount = this.#clients.reduce((sum, { judgedReadCount }) => sum + judgedReadCount, 0);
    const writes = WAYS.map((way) => `${this.#writeCountOf(way)} by ${way}`).join(', ');
    return `${readCount} judged reads of keys that are mostly read; their writes: ${writes}`;
  }

  #writeCountOf(way: Way): number {
    return this.#clients.flatMap(({ acknowledgedWays }) => acknowledgedWays).filter((each) => each === way)
      .length;
  }
}
