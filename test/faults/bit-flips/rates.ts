/** Sums up the rounds of a campaign. */
import type { CallName, Round, Verdict } from './flip-round.ts';

export function shareOf(rounds: readonly Round[], call: CallName, outcome: Verdict['outcome']): number {
  return countOf(rounds, call, outcome) / Math.max(1, rounds.length);
}

/** Returns a line for each round in which one of the chosen calls has succeeded wrongly. */
export function wrongResultsOf(
  rounds: readonly Round[],
  isChosen: (call: CallName) => boolean = () => true,
): string[] {
  return rounds.flatMap(({ description, verdicts }) => {
    const wrong = verdicts.filter(({ call, outcome }) => outcome === 'wrong' && isChosen(call));
    if (wrong.length === 0) return [];
    return `${description}: ${wrong.map(({ call }) => call).join('; ')}: ${wrong.at(-1)!.detail}`;
  });
}

/** Returns a Markdown table with a row for each call. */
export function ratesOf(rounds: readonly Round[]): string {
  const { uniform = [], aimed = [] } = Object.groupBy(rounds, ({ aim }) =>
    aim === 'uniform' ? aim : 'aimed',
  );
  const calls = new Set(rounds.flatMap(({ verdicts }) => verdicts.map(({ call }) => call)));
  const rows = [...calls].sort().map((call) => {
    const cells = [uniform, aimed].flatMap((some) =>
      (['wrong', 'refused'] as const).map(
        (outcome) => `${countOf(some, call, outcome)} (${(100 * shareOf(some, call, outcome)).toFixed(2)} %)`,
      ),
    );
    return `| ${call} | ${cells.join(' | ')} |`;
  });
  return [
    `| call | wrong, of ${uniform.length} uniform flips | refused | wrong, of ${aimed.length} aimed flips | refused |`,
    '|---|--:|--:|--:|--:|',
    ...rows,
    `After ${rounds.filter(({ verdicts }) => verdicts.length === 0).length} flips the node refused to start.`,
  ].join('\n');
}

function countOf(rounds: readonly Round[], call: CallName, outcome: Verdict['outcome']): number {
  return rounds.filter(({ verdicts }) =>
    verdicts.some((each) => each.call === call && each.outcome === outcome),
  ).length;
}
