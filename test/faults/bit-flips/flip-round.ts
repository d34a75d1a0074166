/** One round of the campaign: a fresh table, one flipped bit, and every call. The seed decides everything. */
import { messageOf } from '../../../lib/base/errors.ts';
import { flipBit } from '../../support/damage-row.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { AIMS, type Aim, type FlipTargets } from './flip-targets.ts';
import { type JudgedCall, READS, WRITES, WrongResult } from './judged-calls.ts';
import type { LoggedNode } from './logged-node.ts';
import type { SampleTable } from './sample-table.ts';

export type CallName = keyof typeof READS | keyof typeof WRITES;

export interface Verdict {
  readonly call: CallName;
  readonly outcome: 'right' | 'refused' | 'wrong';
  readonly detail?: string;
}

export interface Round {
  readonly aim: Aim;
  readonly description: string;
  /** Empty if the node refuses to start. */
  readonly verdicts: readonly Verdict[];
}

/** One round in so many is aimed. */
export const ROUNDS_PER_AIMED = 4;

export async function playRound(sample: SampleTable, targets: FlipTargets, seed: number): Promise<Round> {
  const random = new SeededRandom(seed);
  const aim = seed % ROUNDS_PER_AIMED === 0 ? AIMS[(seed / ROUNDS_PER_AIMED) % AIMS.length]! : 'uniform';
  const { offset, bit, place } = targets.choose(aim, random);
  const isRunning = random.chance(0.5);
  const description = `seed ${seed} (${aim}, ${isRunning ? 'running' : 'stopped'}): bit ${bit} of ${place}`;
  sample.reset();
  if (!isRunning) flipBit(sample.path, offset, bit);
  await using logged = await (isRunning ? sample.start() : sample.start().catch(() => undefined));
  if (logged === undefined) return { aim, description, verdicts: [] };
  if (isRunning) {
    await logged.scan();
    // No other process uses the table, so it does not matter that this drops SQLite's locks.
    flipBit(sample.path, offset, bit);
  }
  return { aim, description, verdicts: await judgeCalls(logged, sample, random) };
}

export async function judgeCalls(
  logged: LoggedNode,
  sample: SampleTable,
  random: SeededRandom,
): Promise<Verdict[]> {
  const verdicts: Verdict[] = [];
  const judge = async (name: string, call: JudgedCall): Promise<void> => {
    logged.forgetDamage();
    try {
      await call(logged, sample);
      verdicts.push({ call: name as CallName, outcome: 'right' });
    } catch (error) {
      const outcome = error instanceof WrongResult ? 'wrong' : 'refused';
      verdicts.push({ call: name as CallName, outcome, detail: messageOf(error) });
    }
  };
  for (const [name, call] of Object.entries(READS)) await judge(name, call);
  const writes = Object.entries(WRITES);
  while (writes.length > 0) await logged.finish(judge(...writes.splice(random.below(writes.length), 1)[0]!));
  return verdicts;
}
