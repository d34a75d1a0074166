export interface AcceptedDifference {
  /** The difference has to exist for each of these recorded releases. */
  readonly versions: readonly string[];
  /** These are the lines that the test prints. */
  readonly differences: readonly string[];
  readonly reason: string;
}

export const ACCEPTED_DIFFERENCES: readonly AcceptedDifference[] = [
  {
    versions: ['0.10.2'],
    differences: ['Clock.sinceBootMs: it is new and required'],
    reason:
      'Programs get their clock from openAccess(). A clock of their own still runs: no client calls this.',
  },
];
