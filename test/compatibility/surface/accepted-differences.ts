export interface AcceptedDifference {
  /** The line that the failing test prints. */
  readonly difference: string;
  readonly reason: string;
}

/** Where today's code may differ from the recorded release. An entry that no longer applies fails the tests. */
export const ACCEPTED_DIFFERENCES: readonly AcceptedDifference[] = [
  {
    difference: 'lost: option ackDefault defaults to "local"',
    reason:
      'At that level, a crash of the primary lost acknowledged writes. The changelog has the upgrade step.',
  },
  {
    difference: 'lost: values.antiAffinity defaults to "preferred"',
    reason: 'A new install requires separate machines. An upgrade keeps the installed rule.',
  },
  {
    difference: 'lost: values.tls is secretReference',
    reason: 'The value keeps `existingSecret`, and has gained `enabled`.',
  },
  {
    difference: 'new: values.tls requires known members',
    reason: 'It did so as a `secretReference` too.',
  },
  ...'add add-token change-token cluster prefix quota remove renew restore retire-tokens revoke-token rotate-token scope'
    .split(' ')
    .map((flag) => ({
      difference: `lost: shiplog init --${flag}`,
      reason: 'Neither the manual nor the help had this flag without a subcommand, such as `init renew`.',
    })),
];
