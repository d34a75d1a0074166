/** Decides which rows run side by side. A stage begins when the stage before it has ended. */
import { SHORT_ROWS_AT_ONCE } from './row-run.ts';
import type { Row } from './row.ts';

export type RunLength = keyof Row['rounds'];

export interface Stage {
  readonly rows: readonly Row[];
  readonly rowsAtOnce: number;
  /** The most clusters that one row may run at once. */
  readonly jobs: number;
}

export function stagesOf(rows: readonly Row[], length: RunLength, jobs: number): readonly Stage[] {
  if (length === 'full') return [{ rows, rowsAtOnce: 1, jobs }];
  if (length === 'short') return [{ rows, rowsAtOnce: SHORT_ROWS_AT_ONCE, jobs }];
  const timed = rows.filter(({ judgesTime }) => judgesTime === true);
  // The rows that need one cluster take longest. They begin first, so that none runs alone at the end.
  const untimed = rows
    .filter(({ judgesTime }) => judgesTime !== true)
    .toSorted((one, other) => Number(other.isOneCluster === true) - Number(one.isOneCluster === true));
  return [
    { rows: timed, rowsAtOnce: 1, jobs: 1 },
    { rows: untimed, rowsAtOnce: Math.max(1, jobs - 1), jobs: 1 },
  ];
}
