/**
 * Decides when calls run, and with which others. The calls that wait for the same keys form a *round*: they share one
 * view, one frame and one sync. A key is in one round at a time, and calls never overtake each other on a key.
 */
import type { Clock } from '../../env/time/clock.ts';
import { REDIS_LIMITS } from './limits.ts';

export interface RoundMember {
  readonly queueKeys: readonly string[];
  readonly scriptCount: number;
  mayShareWith(other: this): boolean;
}

export class Rounds<Call extends RoundMember> {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #run: (calls: readonly Call[]) => Promise<void>;
  /** The keys of the rounds that are running. */
  readonly #busyKeys = new Set<string>();
  #waiting: Call[] = [];
  #isDue = false;

  /** @param run resolves when reads show the round's writes. It never rejects. */
  constructor(clock: Pick<Clock, 'defer'>, run: (calls: readonly Call[]) => Promise<void>) {
    this.#clock = clock;
    this.#run = run;
  }

  add(call: Call): void {
    this.#waiting.push(call);
    this.#schedule();
  }

  /** The calls that arrive in one turn of the event loop may share a round. */
  #schedule(): void {
    if (this.#isDue || this.#waiting.length === 0) return;
    this.#isDue = true;
    this.#clock.defer(() => {
      this.#isDue = false;
      const { rounds, waiting } = planRounds(this.#waiting, this.#busyKeys);
      this.#waiting = waiting;
      for (const calls of rounds) void this.#start(calls);
    });
  }

  async #start(calls: readonly Call[]): Promise<void> {
    const keys = calls.flatMap(({ queueKeys }) => queueKeys);
    for (const key of keys) this.#busyKeys.add(key);
    await this.#run(calls);
    for (const key of keys) this.#busyKeys.delete(key);
    this.#schedule();
  }
}

/** Sorts the calls into new rounds, and those that go on waiting. This function is pure. */
export function planRounds<Call extends RoundMember>(
  calls: readonly Call[],
  busyKeys: ReadonlySet<string>,
): { readonly rounds: Call[][]; readonly waiting: Call[] } {
  const rounds: Call[][] = [];
  const waiting: Call[] = [];
  /** Maps each key to the list that has its latest call. */
  const lists = new Map<string, Call[]>();
  const listFor = (call: Call): Call[] => {
    if (call.queueKeys.some((key) => busyKeys.has(key))) return waiting;
    const [earlier, ...others] = new Set(
      call.queueKeys.map((key) => lists.get(key)).filter((list) => list !== undefined),
    );
    if (earlier === undefined) return rounds[rounds.push([]) - 1]!;
    return others.length === 0 && earlier !== waiting && mayJoin(call, earlier) ? earlier : waiting;
  };
  for (const call of calls) {
    const list = listFor(call);
    list.push(call);
    for (const key of call.queueKeys) lists.set(key, list);
  }
  return { rounds, waiting };
}

function mayJoin<Call extends RoundMember>(call: Call, round: readonly Call[]): boolean {
  const scriptCount = round.reduce((count, each) => count + each.scriptCount, call.scriptCount);
  const hasRoom = round.length < REDIS_LIMITS.callsMax && scriptCount <= REDIS_LIMITS.scriptsMax;
  return hasRoom && round.every((each) => each.mayShareWith(call));
}
