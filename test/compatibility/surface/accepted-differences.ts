export interface AcceptedDifference {
  /** The line that the failing test prints. */
  readonly difference: string;
  readonly reason: string;
}

/** Where today's code may differ from a recorded release. An entry that no longer applies fails the tests. */
export const ACCEPTED_DIFFERENCES: readonly AcceptedDifference[] = [
  {
    difference: 'lost: setText body application/x-www-form-urlencoded',
    reason: 'If the form is listed, an Orval client stores every text with quotes. Nodes still take forms.',
  },
  {
    difference: 'lost: shiplog redis --collection-size defaults to 1048576',
    reason: 'The default limit rose to 64 MiB. Every write that the lower limit allowed is still allowed.',
  },
  {
    difference: String.raw`new: values.evict[] requires pattern ^[^,*\s]+=[0-9.]+ ?(B|KiB|MiB|GiB)(,all|,async|,spare=[0-9.]+ ?[a-z]+)*$`,
    reason: 'The pattern gained a suffix, and still matches every value that it matched.',
  },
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
];
