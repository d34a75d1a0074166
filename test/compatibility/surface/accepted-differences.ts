export interface AcceptedDifference {
  /** The line that the failing test prints. */
  readonly difference: string;
  readonly reason: string;
}

/** Where today's code may differ from the recorded release. An entry that no longer applies fails the tests. */
export const ACCEPTED_DIFFERENCES: readonly AcceptedDifference[] = [];
